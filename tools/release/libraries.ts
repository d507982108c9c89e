/**
 * Writes the files that the `exports` of package.json name: the code and the types. The code is not
 * minified, because Node prints the line that has thrown an uncaught error.
 */
import { execFileSync } from 'node:child_process'
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { build } from 'esbuild'
import {
  COMMON_JS,
  ES_MODULES,
  INSTALLED,
  lazyEntries,
  PORTABLE_SYNTAX,
} from './esbuild-options.ts'

const CLIENT = 'libraries/client/client.ts'
const STREAMS = 'libraries/streams/app.ts'
const DRIVER = 'libraries/streams/testing/driver.ts'
const QUEUE = 'libraries/queue/queue.ts'
const SCHEMAS = 'libraries/schemas/schemas.ts'
const THREAD = 'libraries/client/keep-alive/thread.ts'
const TESTING = 'testing/start-cluster.ts'
const LIBRARIES = {
  client: CLIENT,
  streams: STREAMS,
  driver: DRIVER,
  queue: QUEUE,
  schemas: SCHEMAS,
}
/**
 * Small modules that most libraries use. Each set of users would get a chunk of its own, and every
 * file adds a millisecond to an import. They share one chunk if all entry points import them.
 */
const SHARED = [
  'base/bytes.ts',
  'libraries/client/options/duration.ts',
  'libraries/client/topics/codec.ts',
  'libraries/client/topics/topic.ts',
]
const FOLDER = 'dist/libraries'
/** A temporary folder, which keeps these declarations apart from those of `tsc -b`. */
const DECLARATIONS = 'dist/.declarations'
/** Matches the relative specifier of an import, a re-export or an import type in a declaration. */
const IMPORTED = /(?:from |import\(|import )['"](\.[^'"]*)\.[jt]s['"]/g

export async function writeLibraries(root: string): Promise<void> {
  const define = { 'import.meta.keepAliveThread': JSON.stringify(await threadCode(root)) }
  await writeEsModules(root, define)
  await writeCommonJs(root, define)
  await writeTesting(root)
}

/** Returns the compressed script of the keep-alive thread, which needs no file and no package. */
async function threadCode(root: string): Promise<string> {
  const { outputFiles } = await build({
    ...COMMON_JS,
    entryPoints: [THREAD],
    absWorkingDir: root,
    write: false,
    minify: true,
    supported: { ...COMMON_JS.supported, ...PORTABLE_SYNTAX },
    // The thread reads no records.
    define: { ...COMMON_JS.define, 'import.meta.libzstd': '""' },
    banner: { js: `'use strict';const moduleUrl = process.execPath;` },
  })
  return brotliCompressSync(outputFiles[0]!.contents).toString('base64')
}

/** Bundles the libraries, so that they load faster. They share their classes and codecs. */
async function writeEsModules(root: string, define: Record<string, string>): Promise<void> {
  // Chunk names contain a content hash, so old chunks would otherwise accumulate.
  rmSync(join(root, FOLDER), { recursive: true, force: true })
  await build({
    ...ES_MODULES,
    entryPoints: LIBRARIES,
    define: { ...ES_MODULES.define, ...define },
    absWorkingDir: root,
    outdir: FOLDER,
    chunkNames: 'part-[hash]',
    splitting: true,
    inject: SHARED,
  })
}

/**
 * Bundles the same libraries into one CommonJS file, for loaders such as Jest's that cannot
 * `require` an ES module. Node itself can, and selects the ES modules through the `module-sync`
 * condition, as bundlers do through `module`. A program that mixes `import` and `require` thus gets
 * one copy of each class.
 */
async function writeCommonJs(root: string, define: Record<string, string>): Promise<void> {
  await build({
    ...COMMON_JS,
    stdin: lazyEntries(root, LIBRARIES),
    absWorkingDir: root,
    define: { ...COMMON_JS.define, ...define },
    outfile: `${FOLDER}/libraries.cjs`,
    external: INSTALLED,
    supported: { ...COMMON_JS.supported, ...PORTABLE_SYNTAX },
    banner: { js: `'use strict';${COMMON_JS.banner.js}` },
  })
  for (const name of Object.keys(LIBRARIES)) {
    const line = `module.exports = require('./libraries.cjs').${name}()\n`
    writeFileSync(join(root, FOLDER, `${name}.cjs`), line)
  }
}

/** Writes `odradek/testing`, which takes the broker from the program's bundle. */
async function writeTesting(root: string): Promise<void> {
  const { metafile } = await build({
    entryPoints: [TESTING],
    absWorkingDir: root,
    format: 'esm',
    write: false,
    metafile: true,
  })
  const names = Object.values(metafile.outputs).flatMap(({ exports }) => exports)
  const folder = join(root, 'dist/node')
  writeFileSync(
    join(folder, 'testing.cjs'),
    `module.exports = require('./program.cjs').testing()\n`,
  )
  const lines = [
    ['import testing', 'from', `'./testing.cjs'`].join(' '),
    `export const { ${names.join(', ')} } = testing`,
  ]
  writeFileSync(join(folder, 'testing.mjs'), `${lines.join('\n')}\n`)
}

/**
 * Copies the declarations that the libraries refer to into `dist/types`. They are marked as
 * CommonJS, which both kinds of module can import, and each library gets a `.d.mts` file as well.
 */
export function writeTypes(root: string): void {
  const folder = join(root, 'dist/types')
  rmSync(folder, { recursive: true, force: true })
  const entries = [...Object.values(LIBRARIES), TESTING].map((path) => path.slice(0, -'.ts'.length))
  emitDeclarations(root, entries)
  const modules = new Set(entries.map((entry) => join(entry)))
  for (const module of modules) {
    const source = join(root, DECLARATIONS, `${module}.d.ts`)
    mkdirSync(dirname(join(folder, module)), { recursive: true })
    copyFileSync(source, join(folder, `${module}.d.ts`))
    for (const [, path] of readFileSync(source, 'utf8').matchAll(IMPORTED)) {
      modules.add(join(dirname(module), path!))
    }
  }
  for (const entry of entries) {
    const line = ['export *', 'from', `'./${basename(entry)}.js'`].join(' ')
    writeFileSync(join(folder, `${entry}.d.mts`), `${line}\n`)
  }
  rmSync(join(root, DECLARATIONS), { recursive: true })
  writeFileSync(join(folder, 'package.json'), '{ "type": "commonjs" }\n')
}

/** Emits the declarations of these modules and of all that they import, without checking types. */
function emitDeclarations(root: string, modules: readonly string[]): void {
  const folder = join(root, DECLARATIONS)
  const project = {
    extends: join(root, 'tsconfig.base.json'),
    compilerOptions: {
      rootDir: root,
      outDir: '.',
      composite: false,
      noCheck: true,
    },
    files: modules.map((module) => join(root, `${module}.ts`)),
  }
  mkdirSync(folder, { recursive: true })
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(project))
  const tsc = join(root, 'node_modules/typescript/bin/tsc')
  execFileSync(process.execPath, [tsc, '-p', folder], { stdio: ['ignore', 2, 2] })
}
