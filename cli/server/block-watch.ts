/**
 * Disconnects the clients of a node whose main thread is blocked in a system call, as in a write to
 * a hung file system. They would otherwise wait for it long after its partitions have moved. Such a
 * thread cannot act, and even SIGKILL does not close its sockets, so another thread watches it.
 *
 * It acts only once another node has given up on this one, which shows as a new connection that is
 * not accepted. New clients are disconnected too until the stall ends, so a client that returns
 * before its partitions have moved cannot get stuck. It needs /proc.
 */
import { Worker } from 'node:worker_threads'
import { BACKLOG } from '../../base/real/network.ts'

export interface BlockWatchOptions {
  /** The port on which the other nodes connect. */
  readonly peerPort: number
  readonly clientPorts: readonly number[]
  /** The event loop must wake up more often than this while it works. */
  readonly blockedMs: number
  /** How much longer a stall must last from now to be a hang. A shorter one is left alone. */
  untilHangMs(): number
  /** Called when the main thread runs again. */
  onDisconnected(count: number): void
  onError(error: Error): void
}

/** The main thread is sampled this many times within `blockedMs`. */
const SAMPLES = 4

/**
 * A thread cannot shut down a socket without taking over its descriptor, so a child process does
 * that with copies of the descriptors. The listeners come first. It runs until its input ends.
 */
const SHUT_DOWN = `
const net = require('node:net')
const [listeners, count] = process.argv.slice(1).map(Number)
const reject = (socket) => socket.destroy()
for (let fd = 3; fd < 3 + count; fd++) {
  try {
    if (fd >= 3 + listeners) new net.Socket({ fd, readable: false }).on('error', () => {}).end()
    else net.createServer(reject).on('error', () => {}).listen({ fd, backlog: ${BACKLOG} })
  } catch {}
}
process.stdin.on('close', () => process.exit()).resume()`

/** The source is text, so that the thread loads neither the program nor a file. */
const WATCH = String.raw`
const { spawn } = require('node:child_process')
const fs = require('node:fs')
const { parentPort, workerData } = require('node:worker_threads')
const { peerPort, clientPorts, blockedMs, limitMs, shutDown } = workerData
const [LISTEN, ESTABLISHED, DESCRIPTORS_PER_CHILD] = ['0A', '01', 10000]
const attempt = (run) => { try { return run() } catch { return '' } }
const read = (path) => attempt(() => fs.readFileSync('/proc/self/' + path, 'latin1'))

function ownSockets() {
  const names = attempt(() => fs.readdirSync('/proc/self/fd')) || []
  const linkOf = (name) => attempt(() => fs.readlinkSync('/proc/self/fd/' + name))
  const fds = new Map(names.map((name) => [linkOf(name), Number(name)]))
  return (read('net/tcp') + read('net/tcp6')).split('\n').flatMap((line) => {
    const [, local, , state, queues, , , , , inode] = line.trim().split(/\s+/)
    const fd = fds.get('socket:[' + inode + ']')
    const second = (pair) => parseInt(pair.split(':')[1], 16)
    return fd === undefined ? [] : { fd, state, port: second(local), waiting: second(queues) }
  })
}

/** Returns the child processes, or undefined if no other node has given up yet. */
function disconnect() {
  const sockets = ownSockets()
  if (!sockets.some((one) => one.state === LISTEN && one.port === peerPort && one.waiting > 0)) {
    return undefined
  }
  const [listeners, clients] = [LISTEN, ESTABLISHED].map((state) =>
    sockets.filter((one) => one.state === state && clientPorts.includes(one.port)),
  )
  const all = [...listeners, ...clients].map(({ fd }) => fd)
  const started = []
  for (let at = 0; at < all.length; at += DESCRIPTORS_PER_CHILD) {
    const fds = all.slice(at, at + DESCRIPTORS_PER_CHILD)
    const options = { cwd: '/', env: {}, stdio: ['pipe', 'ignore', 'ignore', ...fds] }
    const words = ['-e', shutDown, String(at === 0 ? listeners.length : 0), String(fds.length)]
    attempt(() => started.push(spawn(process.execPath, words, options).on('error', () => {})))
  }
  parentPort.postMessage(clients.length)
  return started
}

const intervalMs = blockedMs / ${SAMPLES}
let [last, count, children] = ['', 0, undefined]
setInterval(() => {
  const status = read('task/' + process.pid + '/status')
  // A thread that sleeps, and has not been switched to since the last sample, is in the same call.
  const switches = /^State:\s+[DS]/m.test(status) ? String(status.match(/ctxt_switches.*/g)) : ''
  count = switches !== '' && switches === last ? count + 1 : 0
  last = switches
  if (count * intervalMs >= Atomics.load(limitMs, 0)) children ??= disconnect()
  else {
    for (const child of children ?? []) child.stdin?.destroy()
    children = undefined
  }
}, intervalMs)`

/** Returns a function that ends the watch. */
export function watchForBlocking(options: BlockWatchOptions): () => void {
  if (process.platform !== 'linux') return () => {}
  const { onDisconnected, onError, untilHangMs, ...data } = options
  const limitMs = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const publish = () => Atomics.store(limitMs, 0, Math.max(data.blockedMs, untilHangMs()))
  publish()
  const timer = setInterval(publish, data.blockedMs / SAMPLES).unref()
  const worker = new Worker(WATCH, {
    eval: true,
    execArgv: [],
    workerData: { ...data, limitMs, shutDown: SHUT_DOWN },
  })
  worker.on('message', onDisconnected).on('error', onError).unref()
  return () => {
    clearInterval(timer)
    void worker.terminate()
  }
}
