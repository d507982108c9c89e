/**
 * The program in one file, which loads in a third of the time: all modules and packages but those
 * that bring native code. Beside it what V8 makes of it, and the licences of the packages.
 */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'
import { build } from 'esbuild'

const NATIVE = ['@node-rs/crc32', 'level', 'lz4-napi', 'snappy']
const PACKAGE = /^node_modules\/(@[^/]+\/)?[^/]+/
const LICENCE = /^(licen[cs]e|notice)/i
const RULE = `\n${'-'.repeat(80)}\n\n`

/** What `node/odradek.cts` calls, with `require` and the path of the file. */
const HEAD = `(function (require, __filename) {
const moduleUrl = require('node:url').pathToFileURL(__filename).href;`

/** Writes into `dist/node` of the repository at `root`, which the compiler has filled. */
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
    // A third smaller; names stay, for traces.
    minifyWhitespace: true,
    lineLimit: 200,
    banner: { js: HEAD },
    footer: { js: '})' },
    logLevel: 'warning',
  })
  writeFileSync(join(folder, 'program.licences.txt'), licences(root, Object.keys(metafile.inputs)))
  writeCompiled(folder, outputFiles[0]!.text)
}

/**
 * `odradek/streams` and its test driver, with what both need beside them: they load in a third of
 * the time of their modules. Packages stay what they are.
 */
export async function writeStreams(root: string): Promise<void> {
  const outdir = 'dist/streams/bundle'
  // Names of parts tell what is in them: old ones would stay.
  rmSync(join(root, outdir), { recursive: true, force: true })
  await build({
    entryPoints: {
      app: 'dist/streams/app.js',
      'testing/driver': 'dist/streams/testing/driver.js',
      // Beside the parts: one of them starts it by this name.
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

/** The compiled modules that these load, themselves included: paths below `root`. */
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

/** `node/odradek.cts` reads both, and finds by the digest whether they belong together. */
export function writeCompiled(folder: string, code: string): void {
  const sum = createHash('sha256').update(code).digest('hex')
  const program = `${inAscii(code)}//${sum}`
  const mark = `${sum} ${process.version} ${process.platform} ${process.arch}`
  writeFileSync(join(folder, 'program.v8'), Buffer.concat([compiled(program), Buffer.from(mark)]))
  writeFileSync(join(folder, 'program.cjs'), program)
}

/**
 * The program is read as Latin-1. esbuild escapes other letters in strings, but not in regular
 * expressions: there they would be misread, and V8 would refuse what it has made of the program.
 */
function inAscii(code: string): string {
  return code.replace(/[\u0080-\uffff]/g, (letter) => {
    return `\\u${letter.charCodeAt(0).toString(16).padStart(4, '0')}`
  })
}

/** All functions, not only those that run when the program is loaded. */
function compiled(program: string): Buffer {
  setFlagsFromString('--no-lazy')
  const script = new Script(program, { filename: 'program.cjs' }) // which its traces say
  setFlagsFromString('--lazy') // as it is where this is read: V8 compares its flags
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
