/** The esbuild options that the bundles for Node.js have in common. */
import { readFileSync } from 'node:fs'
import { brotliCompressSync } from 'node:zlib'
import type { BuildOptions, StdinOptions } from 'esbuild'
import { libzstdBinary } from '../../base/wire/batch/libzstd-binary.ts'

/** A file of the package whose binary every bundle contains, for the list of licences. */
export const LIBZSTD_INPUT = 'node_modules/zstddec/package.json'
const LIBZSTD = brotliCompressSync(libzstdBinary()).toString('base64')

const FOR_NODE = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  legalComments: 'none',
  logLevel: 'warning',
  lineLimit: 200,
  define: { 'import.meta.libzstd': JSON.stringify(LIBZSTD) },
} as const satisfies BuildOptions

const { dependencies, optionalDependencies } = JSON.parse(
  readFileSync(new URL('../../package.json', import.meta.url), 'utf8'),
)
/**
 * The libraries import the packages that are installed with them. They contain `@exodus/bytes`,
 * because Jest cannot `require` an ES module.
 */
export const INSTALLED = Object.keys({ ...dependencies, ...optionalDependencies }).filter(
  (name) => name !== '@exodus/bytes',
)

/** Applications pass the libraries through bundlers and runtimes that may not parse `using`. */
export const PORTABLE_SYNTAX = { using: false }

export const ES_MODULES = {
  ...FOR_NODE,
  format: 'esm',
  external: INSTALLED,
  supported: PORTABLE_SYNTAX,
} as const satisfies BuildOptions

export const COMMON_JS = {
  ...FOR_NODE,
  format: 'cjs',
  define: { ...FOR_NODE.define, 'import.meta.url': 'moduleUrl' },
  banner: { js: `const moduleUrl = require('node:url').pathToFileURL(__filename).href;` },
  // Neither a `vm.Script` nor a module under Jest's default setup can call `import()`.
  supported: { 'dynamic-import': false },
} as const satisfies BuildOptions

/**
 * Returns the entry point of a CommonJS bundle that exports one function for each of `entries`. The
 * function evaluates that module, whose path is relative to `root`, and returns its exports.
 */
export function lazyEntries(root: string, entries: Readonly<Record<string, string>>): StdinOptions {
  const lines = Object.entries(entries).map(([name, path]) => {
    return `exports.${name} = () => require('./${path}')`
  })
  return { contents: lines.join('\n'), resolveDir: root }
}
