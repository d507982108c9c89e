/**
 * Records a V8 code cache with only the functions that the start of a node runs. V8 deserializes a
 * whole cache before it runs anything, and a cache of all functions is three times as large.
 *
 * V8 adds a function to a cache once it has run, so a child process starts a temporary node on
 * loopback ports. Evaluating the modules without starting a node covers too few functions.
 */
import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire, Module } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { cachedDataVersionTag, setFlagsFromString } from 'node:v8'
import { Script } from 'node:vm'

const THIS_FILE = import.meta.filename
const TIMEOUT_MS = 20_000
const SETTINGS = `node.id=1
listeners=PLAINTEXT://127.0.0.1:0
http.address=127.0.0.1:0
log.dirs=data
`

/** The file name appears in stack traces. */
const scriptOf = (program: string): Script =>
  new Script(Module.wrap(program), { filename: 'program.cjs' })

/**
 * Runs `program` as if it were stored at `path`. Returns undefined if the node does not start, as
 * in a sandbox without sockets.
 */
export async function recordStartCache(program: string, path: string): Promise<Buffer | undefined> {
  using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-build-'))
  const cwd = scratch.path
  writeFileSync(join(cwd, 'program.cjs'), program)
  writeFileSync(join(cwd, 'node.properties'), SETTINGS)
  const child = fork(THIS_FILE, [path], {
    cwd,
    // Other variables could override the settings. V8 accepts a cache only under the same flags.
    env: { NODE_OPTIONS: process.env['NODE_OPTIONS'] },
    stdio: 'ignore',
    timeout: TIMEOUT_MS,
    killSignal: 'SIGKILL',
  })
  // A node reports to its parent when it is ready.
  child.once('message', () => child.send('save', () => {}))
  const [code] = await once(child, 'exit')
  const file = join(cwd, 'program.v8')
  return code === 0 && existsSync(file) ? readFileSync(file) : undefined
}

/** Returns a cache of all functions, from a child process, which has the default V8 flags. */
export function fullCache(program: string): Buffer {
  return execFileSync(process.execPath, [THIS_FILE], { input: program, maxBuffer: Infinity })
}

async function printFullCache(): Promise<void> {
  const program = Buffer.concat(await process.stdin.toArray()).toString('latin1')
  setFlagsFromString('--no-lazy')
  const script = scriptOf(program)
  setFlagsFromString('--lazy') // restore the default: V8 compares flags when it loads the cache
  process.stdout.write(script.createCachedData())
}

function runNode(path: string): void {
  const script = scriptOf(readFileSync('program.cjs', 'latin1'))
  const flags = cachedDataVersionTag()
  process.once('message', () => {
    // V8 would reject the cache if the node has changed one of its flags.
    if (cachedDataVersionTag() !== flags) process.exit(1)
    writeFileSync('program.v8', script.createCachedData())
    process.exit(0)
  })
  process.once('disconnect', () => process.exit(1))
  // A program that ends without becoming ready must not wait for the timeout.
  process.channel?.unref()
  process.argv = [process.execPath, path, 'start', 'node.properties']
  const module = { exports: {} as { main(): void } }
  script.runInThisContext()(module.exports, createRequire(path), module, path, dirname(path))
  module.exports.main()
}

if (process.argv[1] === THIS_FILE) {
  if (process.argv[2] === undefined) await printFullCache()
  else runNode(process.argv[2])
}
