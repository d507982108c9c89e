/**
 * Bundles the program into one file, which loads in a third of the time. The bundle has all modules
 * and packages except native ones. Its V8 code cache and the licences are written next to it.
 */
import { createHash } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'
import { build } from 'esbuild'

const NATIVE = ['@node-rs/crc32', 'level', 'lz4-napi', 'snappy']
const ESM_ONLY = ['jose']
const PACKAGE = /^node_modules\/(@[^/]+\/)?[^/]+/
const LICENCE = /^(licen[cs]e|notice)/i
const RULE = `\n${'-'.repeat(80)}\n\n`

const MODULE_URL = `const moduleUrl = require('node:url').pathToFileURL(__filename).href;`
/** The wrapper function that `node/odradek.cts` calls with `require` and the bundle's path. */
const HEAD = `(function (require, __filename) {\n${MODULE_URL}`

/** Writes the bundle to `dist/node` under `root`. The compiler must have run first. */
export async function writeProgram(root: string): Promise<void> {
  const folder = join(root, 'dist/node')
  const { outputFiles, metafile } = await build({
    entryPoints: [join(root, 'dist/cli/main.js')],
    absWorkingDir: root,
    bundle: true,
    write: false,
    metafile: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    external: NATIVE,
    define: { 'import.meta.url': 'moduleUrl' },
    supported: { 'dynamic-import': false }, // a script can't import modules
    legalComments: 'none',
    // This makes the bundle a third smaller. Names are kept for stack traces.
    minifyWhitespace: true,
    lineLimit: 200,
    banner: { js: HEAD },
    footer: { js: '})' },
    logLevel: 'warning',
  })
  const inputs = [...Object.keys(metafile.inputs), ...(await writeDecoder(root))]
  writeFileSync(join(folder, 'program.licences.txt'), licences(root, inputs))
  writeCompiled(folder, outputFiles[0]!.text)
}

/**
 * Bundles the process that decodes records for the HTTP API, and returns its input files. It is
 * separate so that its libraries do not slow down the start of every command.
 */
async function writeDecoder(root: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: ['dist/http/decoder/main.js'],
    absWorkingDir: root,
    outfile: 'dist/node/decoder.cjs',
    bundle: true,
    metafile: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    external: NATIVE,
    define: { 'import.meta.url': 'moduleUrl' },
    banner: { js: MODULE_URL },
    legalComments: 'none',
    minifyWhitespace: true,
    lineLimit: 200,
    logLevel: 'warning',
  })
  return Object.keys(metafile.inputs)
}

/**
 * Bundles `odradek/streams` and its test driver, with shared chunks, so that they load in a third
 * of the time. npm packages stay external.
 */
export async function writeStreams(root: string): Promise<void> {
  const outdir = 'dist/streams/bundle'
  // Chunk names contain a content hash, so old chunks would otherwise accumulate.
  rmSync(join(root, outdir), { recursive: true, force: true })
  await build({
    entryPoints: {
      app: 'dist/streams/app.js',
      'testing/driver': 'dist/streams/testing/driver.js',
      // This must be next to the chunks, because one of them starts the thread by this name.
      'watchdog-thread': 'dist/streams/watchdog/watchdog-thread.js',
    },
    absWorkingDir: root,
    outdir,
    chunkNames: 'part-[hash]',
    bundle: true,
    splitting: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
    legalComments: 'none',
    logLevel: 'warning',
  })
}

/**
 * Bundles `odradek/testing` as CommonJS, for Jest, whose default setup cannot load ES modules.
 * npm packages stay external, except for those that exist only as ES modules.
 */
export async function writeTesting(root: string): Promise<void> {
  const { dependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  await build({
    entryPoints: ['dist/node/testing/cluster.js'],
    absWorkingDir: root,
    outfile: 'dist/node/testing.cjs', // next to the program, so that relative paths are the same
    bundle: true,
    platform: 'node',
    format: 'cjs',
    target: 'node20',
    external: [...NATIVE, ...Object.keys(dependencies).filter((name) => !ESM_ONLY.includes(name))],
    define: { 'import.meta.url': 'moduleUrl' },
    supported: { 'dynamic-import': false },
    legalComments: 'none',
    minifyWhitespace: true,
    lineLimit: 200,
    banner: { js: `'use strict';\n${MODULE_URL}` },
    logLevel: 'warning',
  })
  const source = `'./testing/cluster.js' with { 'resolution-mode': 'import' }`
  const types = [
    `import type * as testing from ${source}`,
    `export type * from ${source}`,
    'export declare const startCluster: typeof testing.startCluster',
  ]
  writeFileSync(join(root, 'dist/node/testing.d.cts'), `${types.join('\n')}\n`)
}

/** Bundles the web console into the folder that `http/console-assets.ts` serves. */
export async function writeConsole(
  root: string,
  outdir = join(root, 'dist/node/console'),
): Promise<void> {
  const { metafile } = await build({
    entryPoints: [
      { in: 'console/main.tsx', out: 'app' },
      { in: 'console/styles/app.css', out: 'app' },
    ],
    absWorkingDir: root,
    outdir,
    bundle: true,
    minify: true,
    metafile: true,
    format: 'esm',
    target: ['chrome123', 'firefox124', 'safari17.5'],
    legalComments: 'none',
    logLevel: 'warning',
  })
  writeFileSync(join(outdir, 'licences.txt'), licences(root, Object.keys(metafile.inputs)))
  cpSync(join(root, 'console/static'), outdir, { recursive: true })
}

/** Bundles `odradek/queue` into one file. npm packages stay external. */
export async function writeQueue(root: string): Promise<void> {
  await build({
    entryPoints: ['dist/queue/queue.js'],
    absWorkingDir: root,
    outfile: 'dist/queue/bundle/queue.js',
    bundle: true,
    platform: 'node',
    format: 'esm',
    target: 'node20',
    packages: 'external',
    legalComments: 'none',
    logLevel: 'warning',
  })
}

/** Returns the entries and all compiled modules that they load, as paths relative to `root`. */
export async function modulesOf(root: string, entries: readonly string[]): Promise<Set<string>> {
  const { metafile } = await build({
    entryPoints: [...entries],
    absWorkingDir: root,
    outdir: 'dist',
    bundle: true,
    write: false,
    metafile: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    logLevel: 'warning',
  })
  return new Set(Object.keys(metafile.inputs))
}

/** Writes the bundle and its code cache. `node/odradek.cts` matches the two by their digest. */
export function writeCompiled(folder: string, code: string): void {
  const sum = createHash('sha256').update(code).digest('hex')
  const program = `${inAscii(code)}//${sum}`
  const mark = `${sum} ${process.version} ${process.platform} ${process.arch}`
  const cache = compiled(program)
  const crc = Buffer.alloc(4)
  crc.writeUInt32BE(crc32(cache))
  writeFileSync(join(folder, 'program.v8'), Buffer.concat([cache, crc, Buffer.from(mark)]))
  writeFileSync(join(folder, 'program.cjs'), program)
}

/**
 * Escapes non-ASCII characters, because the bundle is read as Latin-1. esbuild escapes them in
 * strings but not in regular expressions, where they would be misread and V8 would reject the code
 * cache.
 */
function inAscii(code: string): string {
  return code.replace(/[\u0080-\uffff]/g, (letter) => {
    return `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`
  })
}

/** Returns a code cache for all functions, not only those that run at load time. */
function compiled(program: string): Buffer {
  setFlagsFromString('--no-lazy')
  const script = new Script(program, { filename: 'program.cjs' }) // shown in stack traces
  setFlagsFromString('--lazy') // restore the default: V8 compares flags when it loads the cache
  return script.createCachedData()
}

function licences(root: string, files: readonly string[]): string {
  const folders = new Set(files.flatMap((file) => PACKAGE.exec(file)?.[0] ?? []))
  const texts = [...folders].sort().map((folder) => {
    const read = (name: string) => readFileSync(join(root, folder, name), 'utf8')
    const { name, version, license } = JSON.parse(read('package.json'))
    const found = readdirSync(join(root, folder)).filter((one) => LICENCE.test(one))
    return `${[`${name} ${version}: ${license}`, ...found.map(read)].join('\n\n').trim()}\n`
  })
  return texts.join(RULE)
}
