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
import { shutDownSockets } from './block-watch-child.ts'
import { type ThreadData, watchMainThread } from './block-watch-thread.ts'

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

/** Returns a function that ends the watch. */
export function watchForBlocking(options: BlockWatchOptions): () => void {
  if (process.platform !== 'linux') return () => {}
  const { onDisconnected, onError, untilHangMs, blockedMs, ...ports } = options
  const limitMs = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))
  const publish = () => Atomics.store(limitMs, 0, Math.max(blockedMs, untilHangMs()))
  publish()
  const intervalMs = blockedMs / SAMPLES
  const timer = setInterval(publish, intervalMs).unref()
  // Both programs start from text, because reading a file could hang as well.
  const childSource = String(shutDownSockets)
  const workerData: ThreadData = { ...ports, backlog: BACKLOG, intervalMs, limitMs, childSource }
  const worker = new Worker(`(${watchMainThread})()`, { eval: true, execArgv: [], workerData })
  worker.on('message', onDisconnected).on('error', onError).unref()
  return () => {
    clearInterval(timer)
    void worker.terminate()
  }
}
