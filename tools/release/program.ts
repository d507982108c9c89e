/**
 * Bundles the program into one file, which loads in a third of the time. The bundle has all modules
 * and packages except native ones. Its V8 code cache and the licences are written next to it.
 */

import { createHash } from 'node:crypto'
import { chmodSync, copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { crc32 } from 'node:zlib'
import { build, type Plugin } from 'esbuild'
import { COMMON_JS, LIBZSTD_INPUT, lazyEntries } from './esbuild-options.ts'
import { REAL_TIMERS } from './real-timers.ts'
import { runbooksPage } from './runbooks-page.ts'
import { fullCache, recordStartCache } from './start-cache.ts'

const NATIVE = ['level', 'lz4-napi', 'snappy']
const PACKAGE = /^(.*\/)?node_modules\/(@[^/]+\/)?[^/]+/
const LICENCE = /^(licen[cs]e|notice)/i
const RULE = `\n${'-'.repeat(80)}\n\n`

/**
 * Bundles that are separate, so that they do not slow down the start of every command: the process
 * that decodes records for the HTTP API, the threads, and the providers for IAM roles.
 */
const CHUNKS = {
  'worker-thread': 'cli/server/worker-thread.ts',
  'network-thread': 'cli/server/network-thread.ts',
  decoder: 'http/decoder/main.ts',
  aws: 'base/real/aws-providers.ts',
}
const LOAD_AWS_CHUNK: Plugin = {
  name: 'load-aws-chunk',
  setup(bundler) {
    bundler.onResolve({ filter: /\/aws-providers\.ts$/ }, () => ({
      path: './aws.cjs',
      external: true,
    }))
  },
}
/** The commands that also get a smaller bundle. Each is in a file of its name. */
const EVERYDAY = [
  ...['topic', 'produce', 'consume', 'group', 'sql', 'schema', 'queue', 'streams', 'transaction'],
  ...['acl', 'role', 'user', 'quota', 'node', 'partition', 'top'],
]
/** `cli/program.ts` loads only the command that is named, so the others can be left out. */
const ONLY_EVERYDAY: Plugin = {
  name: 'only-everyday',
  setup(bundler) {
    bundler.onResolve({ filter: /\.ts$/ }, ({ path, importer, kind }) => {
      const isCommand = /cli.program\.ts$/.test(importer) && kind !== 'import-statement'
      return isCommand && !EVERYDAY.includes(basename(path, '.ts')) ? { external: true } : undefined
    })
  },
}
/** This makes a bundle a third smaller. Names are kept for stack traces. */
const MINIFIED = { ...COMMON_JS, minifyWhitespace: true }
const BANNER = { js: COMMON_JS.banner.js + REAL_TIMERS }

/**
 * Writes the bundle to `dist/node` under `root`. The bundle exports `main()`, which runs the
 * command line, and `testing()`, which returns `odradek/testing`.
 */
export async function writeProgram(root: string): Promise<void> {
  const folder = join(root, 'dist/node')
  const entries = { main: 'cli/main.ts', testing: 'testing/start-cluster.ts' }
  const { outputFiles, metafile } = await build({
    ...MINIFIED,
    stdin: lazyEntries(root, entries),
    absWorkingDir: root,
    write: false,
    metafile: true,
    external: NATIVE,
    banner: BANNER,
    plugins: [LOAD_AWS_CHUNK],
  })
  const inputs = [...Object.keys(metafile.inputs), ...(await writeChunks(root)), LIBZSTD_INPUT]
  writeFileSync(join(folder, 'program.licences.txt'), licences(root, inputs))
  await writeEveryday(root)
  await writeEntryPoint(root)
  if ((await writeCompiled(folder, outputFiles[0]!.text)) === 'all') {
    process.stderr.write('The build could not start a node, so it wrote a larger code cache.\n')
  }
}

async function writeEntryPoint(root: string): Promise<void> {
  const outfile = join(root, 'dist/node/odradek.cjs')
  // An outdated Node.js must be able to parse the file, which tells the user to upgrade.
  await build({ entryPoints: [join(root, 'node/odradek.cts')], outfile, target: 'es2020' })
  // Container images run this file directly.
  chmodSync(outfile, 0o755)
}

async function writeEveryday(root: string): Promise<void> {
  const { outputFiles } = await build({
    ...MINIFIED,
    stdin: lazyEntries(root, { main: 'cli/main.ts' }),
    absWorkingDir: root,
    write: false,
    external: NATIVE,
    plugins: [LOAD_AWS_CHUNK, ONLY_EVERYDAY],
  })
  writeFileSync(join(root, 'dist/node/commands.cjs'), withDigest(outputFiles[0]!.text).program)
  writeFileSync(join(root, 'dist/node/commands.txt'), EVERYDAY.join('\n'))
}

/** Returns the input files. */
async function writeChunks(root: string): Promise<string[]> {
  const { metafile } = await build({
    ...MINIFIED,
    entryPoints: CHUNKS,
    absWorkingDir: root,
    outdir: 'dist/node',
    outExtension: { '.js': '.cjs' },
    banner: BANNER,
    metafile: true,
    external: NATIVE,
  })
  return Object.keys(metafile.inputs)
}

/** Bundles the web console into the folder that `http/server/console-assets.ts` serves. */
export async function writeConsole(
  root: string,
  outdir = join(root, 'dist/node/console'),
): Promise<void> {
  const { metafile } = await build({
    entryPoints: [
      { in: 'http/console/main.tsx', out: 'app' },
      { in: 'http/console/styles/app.css', out: 'app' },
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
  // On Windows, the `cpSync` of Node 22 ends the process if a path has an accent.
  const files = join(root, 'http/console/static')
  for (const name of readdirSync(files)) copyFileSync(join(files, name), join(outdir, name))
  const runbooks = readFileSync(join(root, 'docs/operate/runbooks.md'), 'utf8')
  writeFileSync(join(outdir, 'runbooks.html'), runbooksPage(runbooks))
}

/**
 * Writes the bundle and its code cache, and returns which functions the cache has.
 * `node/odradek.cts` matches the two by their digest.
 */
export async function writeCompiled(folder: string, code: string): Promise<'start' | 'all'> {
  const { sum, program } = withDigest(code)
  const mark = `${sum} ${process.version} ${process.platform} ${process.arch}`
  const recorded = await recordStartCache(program, join(folder, 'program.cjs'))
  const cache = recorded ?? fullCache(program)
  const crc = Buffer.alloc(4)
  crc.writeUInt32BE(crc32(cache))
  writeFileSync(join(folder, 'program.v8'), Buffer.concat([cache, crc, Buffer.from(mark)]))
  writeFileSync(join(folder, 'program.cjs'), program)
  return recorded === undefined ? 'all' : 'start'
}

export function withDigest(code: string): { sum: string; program: string } {
  const sum = createHash('sha256').update(code).digest('hex')
  return { sum, program: `${inAscii(code)}//${sum}` }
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

/** Returns `name@version` of each package that the built bundles contain. */
export function bundledPackages(root: string): string[] {
  return ['dist/node/program.licences.txt', 'dist/node/console/licences.txt']
    .flatMap((path) => readFileSync(join(root, path), 'utf8').split(RULE))
    .map((text) => text.slice(0, text.indexOf(':')).replace(' ', '@'))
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
