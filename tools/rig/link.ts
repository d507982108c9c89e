/**
 * A TCP proxy with fault injection, placed in front of one listener. It links two nodes, or clients
 * and a node. Without faults it forwards every byte in order, and propagates a close or reset from
 * either side.
 */
import { connect, createServer, type Server, type Socket } from 'node:net'

export interface LinkFaults {
  /** Latency added to each chunk, in both directions. */
  delayMs: number
  /** Maximum additional random latency for each chunk. Order is preserved. */
  jitterMs: number
  /** Blocks traffic to the listener. The data arrives later, as after TCP retransmission. */
  isStalledForth: boolean
  /** Blocks traffic from the listener. */
  isStalledBack: boolean
  /** Refuses new connections and resets existing ones. */
  isRefused: boolean
  /** Bandwidth limit, or 0 for none. */
  bytesPerSecond: number
  /** Probability of flipping one bit in a chunk sent to the listener. */
  corruptChance: number
}

const NO_FAULTS: LinkFaults = {
  delayMs: 0,
  jitterMs: 0,
  isStalledForth: false,
  isStalledBack: false,
  isRefused: false,
  bytesPerSecond: 0,
  corruptChance: 0,
}
const HOST = '127.0.0.1'
/** Sockets may be half open, because one side may close while the other is still sending. */
const SOCKET = { allowHalfOpen: true, noDelay: true }
/** Maximum bytes recorded per connection for `replay`. */
const KEPT_BYTES_MAX = 1024 * 1024
const REPLAY_MS = 1000

export class Link {
  readonly target: number
  #faults: LinkFaults = NO_FAULTS
  readonly #server: Server
  readonly #pipes = new Set<Pipe>()
  #port = 0

  private constructor(target: number) {
    this.target = target
    this.#server = createServer({ ...SOCKET, pauseOnConnect: true }, (socket) =>
      this.#accept(socket),
    )
  }

  /** Opens a proxy to the local port `target`. It listens on `port`, or on a free port. */
  static async open(target: number, port = 0): Promise<Link> {
    const link = new Link(target)
    await new Promise<void>((resolve, reject) => {
      link.#server.once('error', reject)
      link.#server.listen(port, HOST, resolve)
    })
    const address = link.#server.address()
    if (address === null || typeof address === 'string')
      throw new Error('the proxy has no TCP port')
    link.#port = address.port
    return link
  }

  get port(): number {
    return this.#port
  }

  get faults(): LinkFaults {
    return this.#faults
  }

  set(faults: Partial<LinkFaults>): void {
    this.#faults = { ...this.#faults, ...faults }
    if (this.#faults.isRefused) this.reset()
    for (const pipe of this.#pipes) pipe.update()
  }

  heal(): void {
    this.#faults = NO_FAULTS
    for (const pipe of this.#pipes) pipe.update()
  }

  /** Resets all connections. Data in flight may or may not have arrived. */
  reset(): void {
    for (const pipe of this.#pipes) pipe.reset()
  }

  /** Resends all data of the newest connection on a new connection. Returns the byte count. */
  async replay(): Promise<number> {
    const bytes = [...this.#pipes].at(-1)?.kept() ?? Buffer.alloc(0)
    if (bytes.length === 0) return 0
    const socket = connect({ port: this.target, host: HOST })
    socket.on('error', () => undefined)
    socket.on('data', () => undefined)
    socket.write(bytes)
    await new Promise((resolve) => setTimeout(resolve, REPLAY_MS))
    socket.destroy()
    return bytes.length
  }

  async close(): Promise<void> {
    for (const pipe of this.#pipes) pipe.reset()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  #accept(socket: Socket): void {
    if (this.#faults.isRefused) {
      socket.resetAndDestroy()
      return
    }
    const pipe = new Pipe(this, socket, () => this.#pipes.delete(pipe))
    this.#pipes.add(pipe)
  }
}

class Pipe {
  readonly #near: Socket
  readonly #far: Socket
  readonly #forth: Direction
  readonly #back: Direction
  #kept: Buffer[] = []
  #keptBytes = 0

  constructor(link: Link, near: Socket, onEnd: () => void) {
    this.#near = near
    this.#far = connect({ ...SOCKET, port: link.target, host: HOST })
    this.#forth = new Direction(near, this.#far, () => ({
      ...link.faults,
      isStalled: link.faults.isStalledForth,
    }))
    this.#back = new Direction(this.#far, near, () => ({
      ...link.faults,
      corruptChance: 0,
      isStalled: link.faults.isStalledBack,
    }))
    this.#forth.onChunk = (chunk) => this.#keep(chunk)
    let open = 2
    const closed = () => {
      open--
      if (open === 0) onEnd()
    }
    for (const [socket, other, direction] of [
      [near, this.#far, this.#forth],
      [this.#far, near, this.#back],
    ] as const) {
      socket.on('error', () => reset(other))
      socket.on('end', () => direction.end())
      socket.on('close', (hadError) => {
        direction.stop()
        if (hadError || !direction.hasEnded) other.destroy()
        closed()
      })
    }
    this.update()
  }

  update(): void {
    this.#forth.update()
    this.#back.update()
  }

  reset(): void {
    reset(this.#near)
    reset(this.#far)
  }

  /** Returns all bytes sent so far, or none if they exceeded the recording limit. */
  kept(): Buffer {
    return this.#keptBytes > KEPT_BYTES_MAX ? Buffer.alloc(0) : Buffer.concat(this.#kept)
  }

  #keep(chunk: Buffer): void {
    this.#keptBytes += chunk.length
    if (this.#keptBytes > KEPT_BYTES_MAX) this.#kept = []
    else this.#kept.push(Buffer.from(chunk))
  }
}

/** Node cannot reset a socket that is shutting down, and would leave it open. */
function reset(socket: Socket): void {
  if (socket.writableEnded && !socket.writableFinished) socket.destroy()
  else socket.resetAndDestroy()
}

type DirectionFaults = Omit<LinkFaults, 'isStalledForth' | 'isStalledBack'> & { isStalled: boolean }

/** One direction of a connection. Forwards chunks in order, each at its due time. */
class Direction {
  hasEnded = false
  onChunk: (chunk: Buffer) => void = () => {}
  readonly #from: Socket
  readonly #to: Socket
  readonly #faults: () => DirectionFaults
  readonly #queue: { readonly chunk: Buffer | undefined; readonly dueMs: number }[] = []
  /** Due time of the last queued chunk. Later chunks must not overtake it. */
  #lastDueMs = 0
  #timer: NodeJS.Timeout | undefined
  #isOver = false

  constructor(from: Socket, to: Socket, faults: () => DirectionFaults) {
    this.#from = from
    this.#to = to
    this.#faults = faults
    from.on('data', (chunk: Buffer) => this.#take(chunk))
    to.on('drain', () => this.update())
  }

  /** Called when the faults change or the destination drains. */
  update(): void {
    if (this.#isOver) return
    const { isStalled } = this.#faults()
    if (isStalled || this.#to.writableNeedDrain) this.#from.pause()
    else if (this.#from.isPaused()) this.#from.resume()
    this.#send()
  }

  end(): void {
    this.hasEnded = true
    this.#queue.push({ chunk: undefined, dueMs: this.#lastDueMs })
    this.#send()
  }

  stop(): void {
    if (this.hasEnded && this.#queue.length > 0) return // still deliver the queued data
    this.#isOver = true
    clearTimeout(this.#timer)
  }

  #take(chunk: Buffer): void {
    this.onChunk(chunk)
    const { delayMs, jitterMs, bytesPerSecond, corruptChance } = this.#faults()
    const nowMs = performance.now()
    const sendingMs = bytesPerSecond === 0 ? 0 : (chunk.length / bytesPerSecond) * 1000
    const earliestMs = nowMs + delayMs + Math.random() * jitterMs
    const dueMs = Math.max(earliestMs, this.#lastDueMs) + sendingMs
    this.#lastDueMs = dueMs
    if (corruptChance > 0 && Math.random() < corruptChance) {
      const at = Math.floor(Math.random() * chunk.length)
      chunk[at] = chunk[at]! ^ (1 << Math.floor(Math.random() * 8))
    }
    this.#queue.push({ chunk, dueMs })
    // Apply backpressure when more than a second of data is queued.
    if (bytesPerSecond > 0 && dueMs > nowMs + delayMs + 1000) this.#from.pause()
    this.#send()
  }

  #send(): void {
    clearTimeout(this.#timer)
    const { isStalled } = this.#faults()
    if (isStalled || this.#isOver) return
    while (this.#queue.length > 0) {
      const { chunk, dueMs } = this.#queue[0]!
      const waitMs = dueMs - performance.now()
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#send(), waitMs)
        return
      }
      this.#queue.shift()
      if (chunk === undefined) this.#to.end()
      else this.#to.write(chunk)
    }
    if (!this.#to.writableNeedDrain && this.#from.isPaused()) this.#from.resume()
  }
}
