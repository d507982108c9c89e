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
/** The compiler writes one file here for each part of the source. */
const BUILDS = join(__dirname, '../.tsbuildinfo')
/** Length of the digest at the end of the bundle. */
const SUM_LENGTH = 64
const CRC_BYTES = 4
/** The version in the `engines` of package.json, of which npm only warns. */
const NODE_NEEDED = [26, 1] as const

process.env['UV_THREADPOOL_SIZE'] ??= '16'
if (isNodeTooOld()) {
  const needed = `Node.js ${NODE_NEEDED.join('.')} or newer`
  process.stderr.write(`odradek: ${needed} is required, but this is ${process.versions.node}\n`)
  process.exitCode = 1
} else if (isNewest()) run()
else import('../cli/main.js')

function isNodeTooOld(): boolean {
  const [major, minor] = process.versions.node.split('.').map(Number)
  return (major! - NODE_NEEDED[0] || minor! - NODE_NEEDED[1]) < 0
}

/** False if the bundle is missing, or the compiler has run since it was built. */
function isNewest(): boolean {
  const writtenMs = writtenAtMs(PROGRAM)
  const builds = writtenAtMs(BUILDS) > 0 ? readdirSync(BUILDS) : []
  return writtenMs > 0 && builds.every((name) => writtenAtMs(join(BUILDS, name)) <= writtenMs)
}

function writtenAtMs(path: string): number {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0
}

function run(): void {
  const source = readFileSync(PROGRAM, 'latin1') // fast, and the bundle is pure ASCII
  const file = readCompiled()
  const cachedData = cacheIn(file, source.slice(-SUM_LENGTH))
  const options = { filename: 'program.cjs', ...(cachedData && { cachedData }) }
  const load = new Script(Module.wrap(source), options).runInThisContext()
  release(file)
  const program = { exports: {} as { main(): void } }
  load(program.exports, createRequire(PROGRAM), program, PROGRAM, __dirname)
  program.exports.main()
}

/**
 * Does what `base/free-buffer.ts` does, which cannot be imported before the bundle. The cache would
 * otherwise stay in memory until a major garbage collection, and an idle node rarely has one.
 */
function release({ buffer, length }: Buffer): void {
  const ownsMemory = length > 0 && length === buffer.byteLength
  if (ownsMemory) structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })
}

/** Returns the file with the code cache, or no bytes if it is unreadable. */
function readCompiled(): Buffer {
  try {
    return readFileSync(COMPILED)
  } catch {
    return Buffer.alloc(0)
  }
}

/**
 * Returns the V8 code cache for the bundle with this digest. V8 itself checks the source length,
 * its own version and its flags, and recompiles on a mismatch, but it does not check the platform.
 * Nor does it check the contents, and would execute a corrupt cache. The file holds the cache, its
 * CRC-32 and the mark.
 */
function cacheIn(file: Buffer, sum: string): Buffer | undefined {
  const mark = `${sum} ${process.version} ${process.platform} ${process.arch}`
  const cacheBytes = file.length - mark.length - CRC_BYTES
  if (cacheBytes < 0 || file.toString('latin1', cacheBytes + CRC_BYTES) !== mark) return undefined
  const cache = file.subarray(0, cacheBytes)
  return crc32(cache) === file.readUInt32BE(cacheBytes) ? cache : undefined
}
