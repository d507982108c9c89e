/**
 * A queue of messages from one thread to another, in shared memory. A message is a kind, the ID of
 * a socket, and a payload in one piece. The writer publishes its messages in batches, and each side
 * wakes the other only if that sleeps.
 *
 * Copy with `Buffer.copy`, because `TypedArray.set` is many times slower on shared memory.
 *
 * Invariant: the reader gets every message that was not discarded once, in the order of `put`.
 * Adjacent messages of the kind `JOINED` for one socket may arrive as one.
 */
import { assert } from '../../assert.ts'

/** The kind of the messages that carry a stream of bytes. Other kinds are greater. */
export const JOINED = 0
/** The rest of the ring is unused, and the next message is at its start. */
const WRAP = -1
/** A header has the kind, the ID and the payload's length. Messages are aligned to its size. */
const HEADER_BYTES = 16
/** The indexes of the control words, which are on separate cache lines. */
const [HEAD, READER_SLEEPS, TAIL, WRITER_SLEEPS] = [0, 16, 32, 48]
const CONTROL_BYTES = 256
const NOTHING = Buffer.alloc(0)
const { copy } = Buffer.prototype as Buffer

const padded = (bytes: number): number => (bytes + HEADER_BYTES - 1) & -HEADER_BYTES

/** `sizeBytes` is a power of two. Positions count bytes modulo 2^32, and start at `position`. */
export function newRing(sizeBytes: number, position = 0): SharedArrayBuffer {
  const memory = new SharedArrayBuffer(CONTROL_BYTES + sizeBytes)
  const control = new Int32Array(memory)
  control[HEAD] = position
  control[TAIL] = position
  return memory
}

class Ring {
  protected readonly control: Int32Array
  protected readonly words: Int32Array
  protected readonly bytes: Buffer
  protected readonly sizeBytes: number
  /** The other side learns of this much progress without waiting for the end of a batch. */
  protected readonly stepBytes: number

  constructor(memory: SharedArrayBuffer) {
    this.control = new Int32Array(memory, 0, CONTROL_BYTES / 4)
    this.words = new Int32Array(memory, CONTROL_BYTES)
    this.bytes = Buffer.from(memory, CONTROL_BYTES)
    this.sizeBytes = this.bytes.length
    this.stepBytes = this.sizeBytes / 4
  }

  /** Calls `proceed` in a later turn, once the word at `index` may differ from `seen`. */
  protected sleep(flag: number, index: number, seen: number, proceed: () => void): void {
    Atomics.store(this.control, flag, 1)
    const wait = Atomics.waitAsync(this.control, index, seen)
    if (wait.async) void wait.value.then(proceed)
    else setImmediate(proceed)
  }

  /**
   * A late `notify` may wake a sleeper that has already seen the value. That one sets its flag
   * again before it sleeps, so no wake-up is lost.
   */
  protected announce(flag: number, index: number, value: number): void {
    Atomics.store(this.control, index, value)
    if (Atomics.exchange(this.control, flag, 0) === 1) Atomics.notify(this.control, index)
  }
}

interface Waiting {
  readonly kind: number
  readonly id: number
  readonly payload: Uint8Array
  readonly onCopied: (() => void) | undefined
}

export class RingWriter extends Ring {
  readonly payloadBytesMax = this.sizeBytes / 4
  /** Called when all messages that had to wait have been written. */
  onRoom: () => void = () => {}
  readonly #later: (task: () => void) => void
  #waiting: Waiting[] = []
  #head = Atomics.load(this.control, HEAD)
  #published = this.#head
  #tail = this.#head
  /** The place of the last message while it is unpublished and may grow, or -1. */
  #open = -1
  #isScheduled = false

  /** `later` schedules the end of a batch. */
  constructor(memory: SharedArrayBuffer, later: (task: () => void) => void) {
    super(memory)
    this.#later = later
  }

  /** True while messages wait for room, which `onRoom` ends. */
  get isFull(): boolean {
    return this.#waiting.length > 0
  }

  /** If the ring is full, this keeps a reference to the payload until there is room. */
  put(kind: number, id: number, payload: Uint8Array = NOTHING, onCopied?: () => void): void {
    if (this.tryPut(kind, id, payload, 0, payload.length)) onCopied?.()
    else if (this.#waiting.push({ kind, id, payload, onCopied }) === 1) this.#awaitRoom()
  }

  /** Copies `source[start, end)` into the ring, or returns false if it would have to wait. */
  tryPut(kind: number, id: number, source: Uint8Array, start: number, end: number): boolean {
    assert(end - start <= this.payloadBytesMax, 'a payload fits into the ring')
    return !this.isFull && this.#write(kind, id, source, start, end)
  }

  /** Drops all of a socket's waiting messages that have a payload, whose memory may be reused. */
  discard(id: number): void {
    for (const [at, one] of this.#waiting.entries()) {
      if (one.id === id && one.payload.length > 0)
        this.#waiting[at] = { ...one, kind: JOINED, payload: NOTHING }
    }
  }

  #write(kind: number, id: number, source: Uint8Array, start: number, end: number): boolean {
    if (kind === JOINED && (start === end || this.#join(id, source, start, end))) return true
    const { words, sizeBytes } = this
    let at = this.#head & (sizeBytes - 1)
    const messageBytes = HEADER_BYTES + padded(end - start)
    const skippedBytes = at + messageBytes > sizeBytes ? sizeBytes - at : 0
    if (!this.#hasRoom(skippedBytes + messageBytes)) return false
    if (skippedBytes > 0) {
      words[at >> 2] = WRAP
      at = 0
    }
    words[at >> 2] = kind
    words[(at >> 2) + 1] = id
    words[(at >> 2) + 2] = end - start
    if (end > start) copy.call(source, this.bytes, at + HEADER_BYTES, start, end)
    this.#open = kind === JOINED ? at : -1
    this.#advance(skippedBytes + messageBytes)
    return true
  }

  #join(id: number, source: Uint8Array, start: number, end: number): boolean {
    const { words } = this
    const open = this.#open
    if (open < 0 || words[(open >> 2) + 1] !== id) return false
    const hadBytes = words[(open >> 2) + 2]!
    const length = hadBytes + end - start
    const addedBytes = padded(length) - padded(hadBytes)
    const fits = length <= this.payloadBytesMax && open + HEADER_BYTES + length <= this.sizeBytes
    if (!fits || !this.#hasRoom(addedBytes)) return false
    copy.call(source, this.bytes, open + HEADER_BYTES + hadBytes, start, end)
    words[(open >> 2) + 2] = length
    this.#advance(addedBytes)
    return true
  }

  #hasRoom(bytes: number): boolean {
    if (((this.#head - this.#tail) | 0) + bytes <= this.sizeBytes) return true
    this.#tail = Atomics.load(this.control, TAIL)
    return ((this.#head - this.#tail) | 0) + bytes <= this.sizeBytes
  }

  #advance(bytes: number): void {
    this.#head = (this.#head + bytes) | 0
    if (((this.#head - this.#published) | 0) >= this.stepBytes) this.#publish()
    else if (!this.#isScheduled) {
      this.#isScheduled = true
      this.#later(this.#endBatch)
    }
  }

  readonly #endBatch = (): void => {
    this.#isScheduled = false
    this.#publish()
  }

  #publish(): void {
    this.#open = -1
    if (this.#published === this.#head) return
    this.#published = this.#head
    this.announce(READER_SLEEPS, HEAD, this.#head)
  }

  #awaitRoom(): void {
    this.#publish()
    this.sleep(WRITER_SLEEPS, TAIL, this.#tail, this.#writeWaiting)
  }

  readonly #writeWaiting = (): void => {
    let count = 0
    for (const { kind, id, payload, onCopied } of this.#waiting) {
      if (!this.#write(kind, id, payload, 0, payload.length)) break
      onCopied?.()
      count++
    }
    this.#waiting = this.#waiting.slice(count)
    if (this.#waiting.length === 0) this.onRoom()
    else this.#awaitRoom()
  }
}

/** The payload is `bytes[start, end)`, and is valid only during the call. */
export type OnMessage = (
  kind: number,
  id: number,
  bytes: Buffer,
  start: number,
  end: number,
) => void

export class RingReader extends Ring {
  readonly #onMessage: OnMessage
  readonly #onBatch: () => void
  #tail = Atomics.load(this.control, TAIL)

  /** Reads at most the ring's size in a turn, and calls `onBatch` after that. */
  constructor(memory: SharedArrayBuffer, onMessage: OnMessage, onBatch: () => void = () => {}) {
    super(memory)
    this.#onMessage = onMessage
    this.#onBatch = onBatch
    this.sleep(READER_SLEEPS, HEAD, this.#tail, this.#read)
  }

  readonly #read = (): void => {
    const { words, sizeBytes } = this
    const head = Atomics.load(this.control, HEAD)
    let tail = this.#tail
    while (tail !== head) {
      const at = tail & (sizeBytes - 1)
      const kind = words[at >> 2]!
      const start = at + HEADER_BYTES
      const end = kind === WRAP ? sizeBytes : start + words[(at >> 2) + 2]!
      if (kind !== WRAP) this.#onMessage(kind, words[(at >> 2) + 1]!, this.bytes, start, end)
      tail = (tail + padded(end - at)) | 0
      if (tail !== head && ((tail - this.#tail) | 0) < this.stepBytes) continue
      this.#tail = tail
      this.announce(WRITER_SLEEPS, TAIL, tail)
    }
    this.#onBatch()
    this.sleep(READER_SLEEPS, HEAD, head, this.#read)
  }
}
