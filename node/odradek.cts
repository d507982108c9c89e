#!/usr/bin/env node
/**
 * The entry point of the `odradek` command: sets the size of libuv's thread pool, then starts the
 * program. The fsyncs of many partitions run concurrently on that pool, and the default of four
 * threads is too few. The size must be set here, because Node reads ES modules on the pool, so it
 * may already be fixed when `cli/main.ts` runs.
 *
 * The program is a single bundle with a V8 code cache next to it (`tools/release/program.ts`).
 * Loading its modules individually takes three times as long, and is done only in the repository,
 * if they are newer than the bundle. The npm package does not contain them.
 */
const { readdirSync, readFileSync, statSync } = require('node:fs') as typeof import('node:fs')
const { createRequire, Module } = require('node:module') as typeof import('node:module')
const { join } = require('node:path') as typeof import('node:path')
const { Script } = require('node:vm') as typeof import('node:vm')
const { crc32 } = require('node:zlib') as typeof import('node:zlib')

const PROGRAM = join(__dirname, 'program.cjs')
const COMPILED = join(__dirname, 'program.v8')
/** Length of the digest at the end of the bundle. */
const SUM_LENGTH = 64
const CRC_BYTES = 4

process.env['UV_THREADPOOL_SIZE'] ??= '16'
if (isNewest()) run()
else import('../cli/main.js')

/** False if the bundle is missing, or the compiler has run since it was built. */
function isNewest(): boolean {
  const writtenMs = writtenAtMs(PROGRAM)
  const dist = join(__dirname, '..')
  const folders = readdirSync(dist, { withFileTypes: true }).filter((entry) => entry.isDirectory())
  const builds = folders.map(({ name }) => writtenAtMs(join(dist, name, '.tsbuildinfo')))
  return writtenMs > 0 && builds.every((builtMs) => builtMs <= writtenMs)
}

function writtenAtMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function run(): void {
  const source = readFileSync(PROGRAM, 'latin1') // fast, and the bundle is pure ASCII
  const cachedData = compiled(source.slice(-SUM_LENGTH))
  const options = { filename: 'program.cjs', ...(cachedData && { cachedData }) }
  const load = new Script(Module.wrap(source), options).runInThisContext()
  if (cachedData !== undefined) release(cachedData)
  const program = { exports: {} as { main(): void } }
  load(program.exports, createRequire(PROGRAM), program, PROGRAM, __dirname)
  program.exports.main()
}

/**
 * Moves a buffer's memory to a new object, which the next minor garbage collection frees. The cache
 * would otherwise stay in memory until a major one, and an idle node has none for a long time.
 */
function release({ buffer }: Buffer): void {
  // A small buffer may be part of Node's shared pool.
  if (buffer.byteLength <= Buffer.poolSize) return
  structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })
}

/**
 * Returns the V8 code cache for the bundle with this digest. V8 itself checks the source length,
 * its own version and its flags, and recompiles on a mismatch, but it does not check the platform.
 * Nor does it check the contents, and would execute a corrupt cache. The file holds the cache, its
 * CRC-32 and the mark.
 */
function compiled(sum: string): Buffer | undefined {
  const mark = `${sum} ${process.version} ${process.platform} ${process.arch}`
  try {
    const bytes = readFileSync(COMPILED)
    const isOfProgram = bytes.toString('latin1', bytes.length - mark.length) === mark
    if (!isOfProgram) return undefined
    const cache = bytes.subarray(0, -mark.length - CRC_BYTES)
    return crc32(cache) === bytes.readUInt32BE(cache.length) ? cache : undefined
  } catch {
    return undefined
  }
}
