/**
 * Moves sockets, with their TLS, to network threads. The event loop still accepts and connects, so
 * it enforces every limit and makes every decision about a peer. See decision 78.
 */
import type net from 'node:net'
import { MessageChannel, type MessagePort, receiveMessageOnPort, Worker } from 'node:worker_threads'
import { assert } from '../../assert.ts'
import { messageOf } from '../../errors.ts'
import type { NetworkThreadsPort, ThreadLoad } from '../../network.ts'
import { usableCores } from '../cores.ts'
import {
  localSockets,
  type Opening,
  type OpenSocket,
  type SocketHandle,
  type Sockets,
} from '../sockets.ts'
import { affordableThreads } from '../thread-pool.ts'
import {
  ADOPT,
  type Adoption,
  BYTES,
  CAUGHT_UP,
  CLOSED,
  DRAINED,
  END,
  INVALID,
  placeOf,
  SECURED,
  type ThreadData,
  VALID,
  VERIFY,
} from './messages.ts'
import { newRing, RingReader, RingWriter } from './ring.ts'
import { ThreadSocket } from './thread-socket.ts'

const RING_BYTES = 2 * 1024 * 1024
/** Clients fetch up to this much of a partition by default. */
const BLOCK_BYTES = 1024 * 1024
/** A block takes memory only once it has been used, and the same few are used again. */
const BLOCK_COUNT = 32
/** A thread keeps few objects, so a small young generation saves memory and costs little. */
const YOUNG_MEGABYTES = 4
/** With fewer cores, threads take more from the event loop than they save it. */
const CORES_MIN = 4
/** The event loop cannot keep more threads busy. */
const DEFAULT_THREADS_MAX = 3
const ID_MAX = 2 ** 31 - 1

export interface Machine {
  readonly cores: number
  /** The threads that the memory allows. */
  readonly affordable: number
  readonly platform: string
}

/** Returns the number of threads for a value of `num.network.threads`. */
export function threadCountOf(wanted: number | undefined, machine: Machine): number {
  const { cores, affordable, platform } = machine
  if (wanted !== undefined) return Math.min(wanted, cores, affordable)
  if (cores < CORES_MIN || platform === 'win32') return 0
  // The event loop takes the memory of one thread.
  return Math.max(0, Math.min(Math.floor(cores / 2), DEFAULT_THREADS_MAX, affordable - 1))
}

export interface NetworkThreadsOptions {
  /** Calls `runNetworkThread`. */
  readonly script: URL
  /** Called if a thread has ended. Its connections are lost without notice, so stop the process. */
  onFailure(error: Error): void
  readonly machine?: Machine
  readonly ringBytes?: number
}

export class NetworkThreads implements Sockets, NetworkThreadsPort {
  readonly #options: NetworkThreadsOptions
  readonly #machine: Machine
  readonly #threads: NetworkThread[] = []
  #wanted: () => number | undefined = () => 0
  /** The number of threads that took new sockets when that was last asked. */
  #count = 0
  #next = 0
  #nextVerifier = 0
  #blocks: SharedArrayBuffer | undefined
  /** The positions of the blocks that are not lent. */
  readonly #freeBlocks = Array.from({ length: BLOCK_COUNT }, (_, at) => at * BLOCK_BYTES)

  constructor(options: NetworkThreadsOptions) {
    this.#options = options
    this.#machine = options.machine ?? {
      cores: usableCores(),
      affordable: affordableThreads(),
      platform: process.platform,
    }
  }

  limit(wanted: () => number | undefined): void {
    this.#wanted = wanted
    this.#start()
  }

  /** Starts the threads that are missing, and returns how many may take new sockets. */
  #start(): number {
    const count = threadCountOf(this.#wanted(), this.#machine)
    const threads = this.#threads
    while (threads.length < count) {
      this.#blocks ??= new SharedArrayBuffer(BLOCK_COUNT * BLOCK_BYTES)
      threads.push(new NetworkThread(threads.length, this.#blocks, this.#options))
    }
    this.#count = count
    return count
  }

  open(socket: net.Socket, opening: Opening, onOpen: (open: OpenSocket) => void): SocketHandle {
    const count = this.#start()
    const thread = count === 0 ? undefined : this.#threads[this.#next++ % count]
    return thread?.adopt(socket, opening, onOpen) ?? localSockets.open(socket, opening, onOpen)
  }

  get lendableBytes(): number {
    return this.#count > 0 && this.#freeBlocks.length > 0 ? BLOCK_BYTES : 0
  }

  lend(): Buffer {
    return Buffer.from(this.#blocks!, this.#freeBlocks.pop()!, BLOCK_BYTES)
  }

  giveBack(block: Buffer): void {
    this.#freeBlocks.push(block.byteOffset)
  }

  verify(bytes: Buffer): Promise<boolean> {
    return this.#threads[this.#nextVerifier++ % (this.#count || 1)]!.verify(bytes)
  }

  loads(): ThreadLoad[] {
    const lastUsed = this.#threads.findLastIndex(({ sockets }) => sockets.size > 0)
    const count = Math.max(lastUsed + 1, threadCountOf(this.#wanted(), this.#machine))
    return this.#threads.slice(0, count).map(({ worker, sockets }) => {
      const { active, idle } = worker.performance.eventLoopUtilization()
      return { socketCount: sockets.size, activeMs: active, idleMs: idle }
    })
  }

  /** Ends the threads, and with them their connections. */
  async close(): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.close()))
  }
}

/** Node keeps the handle of a socket in this undocumented field. */
interface WithHandle {
  _handle?: { readonly fd: number; close(): void } | null
}

class NetworkThread {
  readonly worker: Worker
  readonly sockets = new Map<number, ThreadSocket>()
  readonly #ring: RingWriter
  readonly #port: MessagePort
  readonly #blocks: SharedArrayBuffer
  /** The thread responds in order. */
  readonly #verdicts: ((isValid: boolean) => void)[] = []
  #lastId = 0

  constructor(index: number, blocks: SharedArrayBuffer, options: NetworkThreadsOptions) {
    const { script, onFailure, ringBytes = RING_BYTES } = options
    const { port1, port2: port } = new MessageChannel()
    const data: ThreadData = {
      toThread: newRing(ringBytes),
      toLoop: newRing(ringBytes),
      port,
      blocks,
    }
    this.#port = port1
    this.#blocks = blocks
    // All responses of a turn are written in one callback, and leave as soon as that returns.
    this.#ring = new RingWriter(data.toThread, process.nextTick)
    new RingReader(data.toLoop, this.#onMessage)
    this.worker = new Worker(script, {
      name: `network-${index}`,
      execArgv: [],
      workerData: data,
      transferList: [port],
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MEGABYTES },
    })
    let cause: unknown = 'it has exited'
    this.worker.on('error', (error) => {
      cause = error
    })
    this.worker.on('exit', () => {
      onFailure(new Error(`network thread ${index} failed: ${messageOf(cause)}`, { cause }))
    })
    this.worker.unref()
  }

  /** Returns undefined, and leaves the socket as it was, if Node cannot transfer it. */
  adopt(
    socket: net.Socket,
    opening: Opening,
    onOpen: (open: OpenSocket) => void,
  ): SocketHandle | undefined {
    // On Windows, a read may be in progress while the event loop runs.
    if (socket.bytesRead > 0 && process.platform === 'win32') return undefined
    do this.#lastId = (this.#lastId % ID_MAX) + 1
    while (this.sockets.has(this.#lastId))
    const id = this.#lastId
    const moved = new ThreadSocket(this.#ring, this.#blocks, id, onOpen)
    const buffered = takeBuffered(socket)
    const adoption: Adoption = { socket, buffered, opening, counters: moved.counters }
    const { _handle: handle } = socket as WithHandle
    try {
      this.#port.postMessage(adoption, [socket as never])
    } catch {
      if (buffered !== undefined) socket.unshift(buffered)
      return undefined
    }
    // Node duplicates the descriptor. If there is none to spare, it destroys the socket, sends
    // nothing and reports nothing, and the original stays open.
    if (handle && handle.fd >= 0) {
      handle.close()
      return socket
    }
    this.#ring.put(ADOPT, id)
    if (this.sockets.set(id, moved).size === 1) this.worker.ref()
    if (opening.tls === undefined) moved.onOpen(undefined)
    return moved
  }

  verify(bytes: Buffer): Promise<boolean> {
    assert(bytes.buffer === this.#blocks, 'the bytes are in a shared block')
    this.#ring.put(VERIFY, 0, placeOf(bytes))
    return new Promise((resolve) => this.#verdicts.push(resolve))
  }

  async close(): Promise<void> {
    await this.worker.removeAllListeners().terminate()
    for (const socket of this.sockets.values()) socket.onClosed(undefined)
    this.sockets.clear()
  }

  readonly #onMessage = (kind: number, id: number, bytes: Buffer, start: number, end: number) => {
    const socket = this.sockets.get(id)
    if (kind === VALID || kind === INVALID) this.#verdicts.shift()!(kind === VALID)
    else if (socket === undefined) return
    else if (kind === BYTES) socket.onBytes(bytes, start, end)
    else if (kind === DRAINED) socket.onDrained()
    else if (kind === CAUGHT_UP) socket.onCaughtUp()
    else if (kind === END) socket.onEnd()
    else if (kind === SECURED) socket.onOpen(receiveMessageOnPort(this.#port)!.message)
    else if (kind === CLOSED) {
      this.sockets.delete(id)
      if (this.sockets.size === 0) this.worker.unref()
      socket.onClosed(receiveMessageOnPort(this.#port)!.message)
    }
  }
}

/**
 * Node does not transfer a socket that has been read, because the bytes that it has buffered would
 * be lost. The port between nodes must read a preface, so this takes those bytes along, and then
 * presents the socket as unread.
 */
function takeBuffered(socket: net.Socket): Buffer | undefined {
  if (socket.bytesRead === 0) return undefined
  Object.defineProperty(socket, 'bytesRead', { value: 0 })
  const chunks: Buffer[] = []
  while (socket.readableLength > 0) chunks.push(socket.read())
  return chunks.length === 0 ? undefined : Buffer.concat(chunks)
}
