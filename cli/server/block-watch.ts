/**
 * Disconnects the clients of a node whose main thread is blocked in a system call, as in a write to
 * a hung file system. They would otherwise wait for it long after its partitions have moved. Such a
 * thread cannot act, and even SIGKILL does not close its sockets, so another thread watches it.
 *
 * It acts only once another node has given up on this one, which shows as a new connection that is
 * not accepted. It acts once for each stall, so a mistake costs a reconnection. It needs /proc.
 */
import { Worker } from 'node:worker_threads'

export interface BlockWatchOptions {
  /** The port on which the other nodes connect. */
  readonly peerPort: number
  readonly clientPorts: readonly number[]
  /** The event loop must wake up more often than this while it works. */
  readonly blockedMs: number
  /** Called when the main thread runs again. */
  onDisconnected(count: number): void
  onError(error: Error): void
}

/**
 * A thread cannot shut down a socket without taking over its descriptor, so a child process does
 * that with copies of the descriptors.
 */
const SHUT_DOWN = `
for (let fd = 3; fd < 3 + Number(process.argv[1]); fd++) {
  try {
    new (require('node:net').Socket)({ fd, readable: false }).on('error', () => {}).end()
  } catch {}
}
setTimeout(() => process.exit(), 1000).unref()`

/** The source is text, so that the thread loads neither the program nor a file. */
const WATCH = String.raw`
const { spawn } = require('node:child_process')
const fs = require('node:fs')
const { parentPort, workerData } = require('node:worker_threads')
const { peerPort, clientPorts, blockedMs, shutDown } = workerData
const [SAMPLES, LISTEN, ESTABLISHED, DESCRIPTORS_PER_CHILD] = [4, '0A', '01', 10000]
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

function disconnect() {
  const sockets = ownSockets()
  if (!sockets.some((one) => one.state === LISTEN && one.port === peerPort && one.waiting > 0)) {
    return false
  }
  const isClient = (one) => one.state === ESTABLISHED && clientPorts.includes(one.port)
  const clients = sockets.filter(isClient)
  for (let at = 0; at < clients.length; at += DESCRIPTORS_PER_CHILD) {
    const fds = clients.slice(at, at + DESCRIPTORS_PER_CHILD).map(({ fd }) => fd)
    const options = { cwd: '/', env: {}, stdio: ['ignore', 'ignore', 'ignore', ...fds] }
    const words = ['-e', shutDown, String(fds.length)]
    attempt(() => spawn(process.execPath, words, options).on('error', () => {}))
  }
  parentPort.postMessage(clients.length)
  return true
}

let [last, count, isDone] = ['', 0, false]
setInterval(() => {
  const status = read('task/' + process.pid + '/status')
  // A thread that sleeps, and has not been switched to since the last sample, is in the same call.
  const switches = /^State:\s+[DS]/m.test(status) ? String(status.match(/ctxt_switches.*/g)) : ''
  count = switches !== '' && switches === last ? count + 1 : 0
  last = switches
  isDone = count >= SAMPLES && (isDone || disconnect())
}, blockedMs / SAMPLES)`

/** Returns a function that ends the watch. */
export function watchForBlocking(options: BlockWatchOptions): () => void {
  if (process.platform !== 'linux') return () => {}
  const { onDisconnected, onError, ...data } = options
  const worker = new Worker(WATCH, {
    eval: true,
    execArgv: [],
    workerData: { ...data, shutDown: SHUT_DOWN },
  })
  worker.on('message', onDisconnected).on('error', onError).unref()
  return () => void worker.terminate()
}
