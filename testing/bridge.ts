/**
 * Proxies a real TCP port to a listener inside a simulation. Each real connection is paired with a
 * simulated one, and closes when that one does.
 */
import type { Connection, ConnectionHandler, Listener, Network } from '../base/network.ts'

export interface BridgeDeps {
  readonly real: Pick<Network, 'listen'>
  /** The real port, or 0 for a free one. */
  readonly port: number
  /** The network of a simulated host outside the cluster. */
  readonly inside: Network
  /** The address of the simulated listener. */
  readonly target: { readonly host: string; readonly port: number }
}

const HOST = '127.0.0.1'
const CONNECT_TIMEOUT_MS = 5000
/** Backpressure: reading pauses when more than this is queued for the slower side. */
const QUEUED_BYTES_MAX = 1024 * 1024

export class Bridge {
  readonly #deps: BridgeDeps
  readonly #pipes = new Set<Pipe>()
  #listener: Listener | undefined
  #port: number

  constructor(deps: BridgeDeps) {
    this.#deps = deps
    this.#port = deps.port
  }

  /** Stays the same after the first `open`. */
  get port(): number {
    return this.#port
  }

  async open(): Promise<void> {
    this.#listener = await this.#deps.real.listen({ host: HOST, port: this.#port }, (outside) => {
      const pipe = new Pipe(this.#deps, outside, () => this.#pipes.delete(pipe))
      this.#pipes.add(pipe)
      return pipe.outer
    })
    this.#port = this.#listener.port
  }

  /** Refuses new connections and breaks the open ones. */
  async close(): Promise<void> {
    for (const pipe of [...this.#pipes]) pipe.break()
    await this.#listener?.close()
    this.#listener = undefined
  }
}

class Pipe {
  /** The handler of the real connection. */
  readonly outer: ConnectionHandler
  readonly #outside: Connection
  readonly #onEnd: () => void
  #inside: Connection | undefined
  /** Data received before the simulated connection was established. */
  #early: Buffer[] = []
  #isOver = false

  constructor(deps: BridgeDeps, outside: Connection, onEnd: () => void) {
    this.#outside = outside
    this.#onEnd = onEnd
    this.outer = {
      onBytes: (slab, start, end) => this.#fromOutside(Buffer.from(slab.subarray(start, end))),
      onDrain: () => this.#inside?.resume(),
      onClose: () => this.#end(),
    }
    const { host, port } = deps.target
    const options = { host, port, timeoutMs: CONNECT_TIMEOUT_MS }
    deps.inside.connect(options, (inside) => this.#connected(inside)).catch(() => this.break())
  }

  break(): void {
    this.#outside.destroy()
    this.#end()
  }

  #connected(inside: Connection): ConnectionHandler {
    this.#inside = inside
    if (this.#isOver) inside.destroy()
    else if (this.#early.length > 0) inside.write(this.#early.splice(0))
    return {
      onBytes: (slab, start, end) => this.#fromInside(Buffer.from(slab.subarray(start, end))),
      onDrain: () => this.#outside.resume(),
      onClose: (error) => {
        if (error === undefined) this.#outside.end()
        else this.#outside.destroy()
        this.#onEnd()
      },
    }
  }

  #fromOutside(bytes: Buffer): void {
    if (this.#inside === undefined) this.#early.push(bytes)
    else {
      this.#inside.write([bytes])
      if (this.#inside.queuedBytes() > QUEUED_BYTES_MAX) this.#outside.pause()
    }
  }

  #fromInside(bytes: Buffer): void {
    this.#outside.write([bytes])
    if (this.#outside.queuedBytes() > QUEUED_BYTES_MAX) this.#inside?.pause()
  }

  #end(): void {
    if (this.#isOver) return
    this.#isOver = true
    this.#inside?.destroy()
    this.#onEnd()
  }
}
