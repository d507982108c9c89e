/** One end of a simulated stream of messages between nodes. */
import { RpcError, type RpcStream, type RpcStreamHandler } from '../rpc.ts'
import { RPC_WINDOW_BYTES } from '../size-limits.ts'
import {
  type Blocking,
  type Links,
  type Machine,
  type ProcessEnd,
  type SimProcess,
  Wire,
} from './machine.ts'
import type { Scheduler } from './scheduler.ts'

const WINDOW_BYTES = 1024 * 1024
/** The keepalive timeout after which an unresponsive peer is detected. */
export const SILENCE_US = 900_000

const UNREACHED: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }

export interface StreamDeps {
  readonly scheduler: Scheduler
  readonly links: Links
  /** Every open stream end in the simulation. */
  readonly ends: Set<StreamEnd>
}

/** Returns what the firewall now does to a connection. */
export type Verdict = () => Blocking['open' | 'attempt']

export class StreamEnd implements RpcStream {
  readonly remote: string
  readonly #deps: StreamDeps
  readonly #process: SimProcess
  readonly #to: Machine
  readonly #verdict: Verdict
  readonly #wire: Wire
  readonly #owner: Set<StreamEnd>
  readonly #forget: () => void
  #handler: RpcStreamHandler = UNREACHED
  #peer: StreamEnd | undefined
  #windowUsed = 0
  #needsDrain = false
  #isEndSent = false
  #isClosed = false

  /** `owner` is the set of the server or peer that holds this end while it is open. */
  constructor(
    deps: StreamDeps,
    process: SimProcess,
    to: { readonly machine: Machine; readonly remote: string; readonly verdict: Verdict },
    owner: Set<StreamEnd>,
  ) {
    this.#deps = deps
    this.#process = process
    this.#to = to.machine
    this.remote = to.remote
    this.#verdict = to.verdict
    this.#owner = owner
    this.#wire = new Wire(
      deps,
      { from: process.machine, to: to.machine },
      {
        label: 'rpc',
        windowBytes: RPC_WINDOW_BYTES,
        giveUpUs: SILENCE_US,
        onGiveUp: () => this.close(this.#unavailable()),
        isBlocked: () => to.verdict() === 'stalled',
      },
    )
    this.#forget = process.atEnd((how) => this.#processEnded(how))
    deps.ends.add(this)
    owner.add(this)
  }

  attach(handler: RpcStreamHandler): void {
    this.#handler = handler
  }

  join(peer: StreamEnd): void {
    this.#peer = peer
  }

  /** Runs `arrive` on the remote machine, after everything sent earlier has arrived. */
  transmit(arrive: () => void): void {
    this.#wire.send(arrive)
  }

  send(message: Uint8Array): boolean {
    if (this.#isClosed || this.#isEndSent) return false
    this.#windowUsed += message.length
    if (this.#deps.links.drawLoss()) {
      this.#wire.send(() => this.#peer?.close(this.#unavailable()))
      this.close(this.#unavailable())
      return false
    }
    this.#wire.send(() => this.#peer?.arrive(message), message.length)
    if (this.#windowUsed < WINDOW_BYTES) return true
    this.#needsDrain = true
    return false
  }

  end(): void {
    if (this.#isClosed || this.#isEndSent) return
    this.#isEndSent = true
    this.#wire.send(() => this.#peer?.arriveEnd())
  }

  cancel(): void {
    this.breakOff(new RpcError('cancelled', this.remote))
  }

  /** Fails the stream at both ends. */
  breakOff(error: RpcError): void {
    if (this.#isClosed) return
    this.#wire.send(() => this.#peer?.close(error))
    this.close(error)
  }

  /** The bytes that were sent but have not reached the other end. */
  get unsentBytes(): number {
    return this.#windowUsed
  }

  /** Returns true if this end belongs to `process` and is still open. */
  isOf(process: SimProcess): boolean {
    return this.#process === process && !this.#isClosed
  }

  /** Copies the bytes only on arrival, to catch senders that modify a message after sending it. */
  arrive(message: Uint8Array): void {
    this.#process.run(() => {
      this.#peer?.left(message.length)
      if (this.#isClosed) return
      this.#deps.scheduler.note('rpc bytes', message.length)
      this.#handler.onMessage(Buffer.from(message))
    })
  }

  /** Releases window space when a message from this end has been delivered. */
  left(sizeBytes: number): void {
    this.#windowUsed -= sizeBytes
    if (!this.#needsDrain || this.#windowUsed > WINDOW_BYTES / 2) return
    this.#needsDrain = false
    this.#later('rpc drain', () => {
      if (!this.#isClosed) this.#handler.onDrain()
    })
  }

  arriveEnd(): void {
    this.#process.run(() => {
      if (this.#isClosed) return
      this.end()
      this.close(undefined)
    })
  }

  breakIfReset(): void {
    if (this.#verdict() === 'reset') this.close(this.#unavailable())
  }

  breakIfSilent(): void {
    const { links } = this.#deps
    const own = this.#process.machine
    const isSilent =
      this.#wire.isStalled ||
      links.isCut(this.#to.name, own.name) ||
      (this.#peer !== undefined && !this.#peer.#answers)
    // A peer that was only frozen finds its stream reset when it resumes.
    if (isSilent) this.breakOff(this.#unavailable())
  }

  get #answers(): boolean {
    return this.#process.isAlive && !this.#process.isFrozen
  }

  /** Closes this end without notifying the peer. */
  close(error: RpcError | undefined): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#deps.ends.delete(this)
    this.#owner.delete(this)
    this.#forget()
    this.#later('rpc close', () => this.#handler.onClose(error))
  }

  #processEnded(how: ProcessEnd): void {
    if (this.#isClosed) return
    if (how === 'power') this.#wire.drop()
    else this.#wire.send(() => this.#peer?.close(this.#unavailable()))
    this.close(undefined)
  }

  #unavailable(): RpcError {
    return new RpcError('unavailable', this.remote)
  }

  #later(label: string, run: () => void): void {
    this.#deps.scheduler.after(0, label, () => this.#process.run(run))
  }
}
