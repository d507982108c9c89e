#!/usr/bin/env node
/**
 * The entry point of the `odradek` command: sets the size of libuv's thread pool, then starts the
 * program. The fsyncs of many partitions run concurrently on that pool, and the default of four
 * threads is too few. The size must be set here, because Node reads ES modules on the pool, so it
 * may already be fixed when `cli/main.ts` runs.
 *
 * The program is a single bundle, and the everyday commands are in a smaller one too
 * (`tools/release/program.ts`). The npm package does not contain the V8 code cache that the build
 * writes, so each command keeps one for its user.
 */
const fs = require('node:fs') as typeof import('node:fs')
const { createRequire, Module } = require('node:module') as typeof import('node:module')
const { dirname, isAbsolute, join } = require('node:path') as typeof import('node:path')
const { Script } = require('node:vm') as typeof import('node:vm')
const { crc32 } = require('node:zlib') as typeof import('node:zlib')

const COMPILED = join(__dirname, 'program.v8')
/** Lists the commands that are in `commands.cjs`. */
const COMMAND_NAMES = join(__dirname, 'commands.txt')
/** The first arguments that have a cache of their own. A node writes only to its data. */
const CACHED = /^(?!start$)-{0,2}[a-zA-Z]+$/
const WRITABLE_BY_OTHERS = 0o022
const STICKY = 0o1000
/** Length of the digest at the end of the bundle. */
const SUM_LENGTH = 64
const CRC_BYTES = 4
/** The lowest major and minor version of Node.js. npm only warns about an older one. */
const NODE_NEEDED: string[] = require('../../package.json').engines.node.match(/\d+/g)

process.env['UV_THREADPOOL_SIZE'] ??= '16'
if (isNodeTooOld()) {
  const needed = `Node.js ${NODE_NEEDED.join('.')} or newer`
  process.stderr.write(`odradek: ${needed} is required, but this is ${process.versions.node}\n`)
  process.exitCode = 1
} else run()

function isNodeTooOld(): boolean {
  const [major, minor] = process.versions.node.split('.').map(Number)
  const [majorNeeded, minorNeeded] = NODE_NEEDED.map(Number)
  return (major! - majorNeeded! || minor! - minorNeeded!) < 0
}

function run(): void {
  const command = process.argv[2] ?? ''
  const isEveryday = command !== '' && String(read(COMMAND_NAMES)).split('\n').includes(command)
  const filename = isEveryday ? 'commands.cjs' : 'program.cjs'
  const path = join(__dirname, filename)
  const source = fs.readFileSync(path, 'latin1') // fast, and the bundle is pure ASCII
  const mark = `${source.slice(-SUM_LENGTH)} ${process.version} ${process.platform} ${process.arch}`
  const built = isEveryday ? undefined : cacheIn(COMPILED, mark)
  const ownPath = built === undefined ? userCachePath(command) : undefined
  const cachedData = ownPath !== undefined && isPrivate(ownPath) ? cacheIn(ownPath, mark) : built
  const script = new Script(Module.wrap(source), { filename, ...(cachedData && { cachedData }) })
  if (cachedData !== undefined) release(cachedData)
  if (ownPath !== undefined && script.cachedDataRejected !== false) saveAtExit(script, ownPath, mark)
  const program = { exports: {} as { main(): void } }
  script.runInThisContext()(program.exports, createRequire(path), program, path, __dirname)
  program.exports.main()
}

/**
 * Does what `base/free-buffer.ts` does, which cannot be imported before the bundle. The cache would
 * otherwise stay in memory until a major garbage collection, and an idle node rarely has one.
 */
function release({ buffer, length }: Buffer): void {
  // A smaller buffer may be a part of Node's shared pool.
  if (length > Buffer.poolSize) structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })
}

/** Returns no bytes if the file is unreadable. */
function read(path: string): Buffer {
  try {
    return fs.readFileSync(path)
  } catch {
    return Buffer.alloc(0)
  }
}

/**
 * Returns the V8 code cache in a file, if it has this mark. V8 itself checks the source length, its
 * own version and its flags, and recompiles on a mismatch, but it does not check the platform. Nor
 * does it check the contents, and would execute a corrupt cache. The file holds the cache, its
 * CRC-32 and the mark.
 */
function cacheIn(path: string, mark: string): Buffer | undefined {
  const file = read(path)
  const cacheBytes = file.length - mark.length - CRC_BYTES
  if (cacheBytes < 0 || file.toString('latin1', cacheBytes + CRC_BYTES) !== mark) return undefined
  const cache = file.subarray(0, cacheBytes)
  return crc32(cache) === file.readUInt32BE(cacheBytes) ? cache : undefined
}

/** Returns where this user keeps the cache of a command, or undefined if no place is safe. */
function userCachePath(command: string): string | undefined {
  const { XDG_CACHE_HOME, HOME = '', NODE_DISABLE_COMPILE_CACHE } = process.env
  const base = XDG_CACHE_HOME || join(HOME, '.cache')
  // Windows has no user IDs, and its permissions cannot be checked.
  const isPossible = process.geteuid !== undefined && isAbsolute(base)
  if (!isPossible || !CACHED.test(command) || NODE_DISABLE_COMPILE_CACHE) return undefined
  try {
    const folder = privateFolder(join(base, 'odradek'), 2)
    return folder !== undefined && isPrivate(folder) ? join(folder, `${command}.v8`) : undefined
  } catch {
    return undefined
  }
}

/**
 * Returns the real path of a folder if no other user can replace it, and creates up to `levels` of
 * it. Under sudo, the home directory can be that of another user, and nothing is created there.
 */
function privateFolder(path: string, levels: number): string | undefined {
  if (!fs.existsSync(path)) {
    if (levels === 0 || privateFolder(dirname(path), levels - 1) === undefined) return undefined
    fs.mkdirSync(path, 0o700)
  }
  const real = fs.realpathSync.native(path)
  for (let folder = real; isPrivate(folder, STICKY); folder = dirname(folder)) {
    if (folder === dirname(folder)) return real
  }
  return undefined
}

/** Whether only this user and root can write here. In a sticky folder, others can only add files. */
function isPrivate(path: string, excusingMode = 0): boolean {
  try {
    const stats = fs.lstatSync(path)
    const isOwn = stats.uid === process.geteuid!() || stats.uid === 0
    const isShared = (stats.mode & WRITABLE_BY_OTHERS) !== 0 && (stats.mode & excusingMode) === 0
    return isOwn && !isShared && (stats.isFile() || stats.isDirectory())
  } catch {
    return false
  }
}

/** V8 caches the functions that have run, so a command that has failed would leave out too many. */
function saveAtExit(script: InstanceType<typeof Script>, path: string, mark: string): void {
  if (process.argv.slice(3).some((word) => word === '-h' || word === '--help')) return
  const { cachedDataVersionTag } = require('node:v8') as typeof import('node:v8')
  const flags = cachedDataVersionTag()
  process.once('exit', (code) => {
    // V8 would reject the cache if the command has changed one of its flags.
    if (code !== 0 || cachedDataVersionTag() !== flags) return
    try {
      // A reader rejects a file that is still incomplete, by its mark and its CRC.
      fs.rmSync(path, { force: true })
      const file = fs.openSync(path, 'wx', 0o600)
      const cache = script.createCachedData()
      const crc = Buffer.alloc(CRC_BYTES)
      crc.writeUInt32BE(crc32(cache))
      fs.writeFileSync(file, Buffer.concat([cache, crc, Buffer.from(mark)]))
    } catch {
      // The disk is full or read-only, and the next run compiles the bundle again.
    }
  })
}
