/**
 * Writes log lines without waiting for their reader. While a pipe is full or a terminal is stopped,
 * the lines wait in a bounded buffer. Further ones are dropped, and counted.
 */
import { constants, fstatSync, openSync, write, writeSync } from 'node:fs'
import { isatty } from 'node:tty'

const STANDARD_ERROR = 2
const BUFFER_BYTES_MAX = 4 * 1024 * 1024
/** Lines are joined into writes of about this length. */
const CHUNK_LENGTH = 16 * 1024
const RETRY_MS = 10
/** How long an exiting process waits for the reader. */
const FLUSH_MS = 1000

export class LogOutput {
  /** Called with the number of dropped lines, once the reader has caught up. */
  onDropped: (count: number) => void = () => {}
  readonly #fd: number
  readonly #bytesMax: number
  readonly #chunks: string[] = []
  /** The part of a chunk that the reader has not accepted, until the next attempt. */
  #rest: Buffer | undefined
  /** Includes the write in flight. */
  #sizeBytes = 0
  #droppedCount = 0
  #writingSinceMs: number | undefined

  constructor(fd: number, bytesMax = BUFFER_BYTES_MAX) {
    this.#fd = fd
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#sizeBytes === 0
  }

  /** Whether a write blocks a thread of the pool, as that to a file on a hung mount does. */
  get isHung(): boolean {
    return performance.now() - (this.#writingSinceMs ?? Infinity) > FLUSH_MS
  }

  /** Audit lines may use twice the buffer, so that other lines do not displace them. */
  write(line: string): void {
    const isFull = this.#sizeBytes >= this.#bytesMax
    if (isFull && (this.#sizeBytes >= 2 * this.#bytesMax || !line.includes('"audit":'))) {
      this.#droppedCount++
      return
    }
    const wasEmpty = this.isEmpty
    this.#sizeBytes += Buffer.byteLength(line)
    const fits = (this.#chunks.at(-1)?.length ?? Infinity) + line.length <= CHUNK_LENGTH
    this.#chunks.push(fits ? this.#chunks.pop() + line : line)
    // The last lines before an exit are left to `flush`, which knows when they have been written.
    if (wasEmpty) process.nextTick(() => this.#writeNext())
  }

  /** Writes the remaining lines synchronously. Only a process that is ending may call this. */
  flush(): void {
    if (this.isEmpty || this.isHung) return
    const deadlineMs = performance.now() + FLUSH_MS
    const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS)
    // The write in flight should come first, and its callback can no longer run.
    pause()
    for (let bytes = this.#take(); bytes !== undefined; bytes = this.#take()) {
      while (bytes.length > 0) {
        try {
          bytes = bytes.subarray(writeSync(this.#fd, bytes))
        } catch (error) {
          if (!isBusy(error) || performance.now() > deadlineMs) return
          pause()
        }
      }
    }
  }

  #take(): Buffer | undefined {
    const next = this.#rest ?? this.#chunks.shift()
    this.#rest = undefined
    return typeof next === 'string' ? Buffer.from(next) : next
  }

  #writeNext(): void {
    const bytes = this.#take()
    if (bytes === undefined) return
    this.#writingSinceMs = performance.now()
    write(this.#fd, bytes, (error, writtenBytes) => {
      this.#writingSinceMs = undefined
      // A closed pipe or a full disk loses these lines.
      const isLost = error !== null && !isBusy(error)
      if (isLost) this.#droppedCount += bytes.toString().split('\n').length - 1
      const doneBytes = isLost ? bytes.length : writtenBytes
      this.#sizeBytes -= doneBytes
      if (doneBytes < bytes.length) {
        this.#rest = bytes.subarray(doneBytes)
        setTimeout(() => this.#writeNext(), RETRY_MS).unref()
      } else if (!this.isEmpty) this.#writeNext()
      else if (!isLost && this.#droppedCount > 0) {
        const count = this.#droppedCount
        this.#droppedCount = 0
        this.onDropped(count)
      }
    })
  }
}

const isBusy = (error: unknown): boolean =>
  ['EAGAIN', 'EBUSY'].includes((error as NodeJS.ErrnoException).code ?? '')

let standard: LogOutput | undefined

/** Returns the output to standard error, which all loggers of the process share. */
export function standardLogOutput(): LogOutput {
  if (standard === undefined) process.once('exit', () => standard?.flush())
  standard ??= new LogOutput(nonBlockingStandardError())
  return standard
}

/**
 * A blocked write would keep the process from exiting. Node makes a pipe or a socket non-blocking
 * when `process.stderr` is first used, but not a terminal, and any process that shares the
 * descriptor can undo that. On Linux, a pipe or a terminal can be opened again instead.
 */
function nonBlockingStandardError(): number {
  if (isatty(STANDARD_ERROR) || fstatSync(STANDARD_ERROR, { bigint: true }).isFIFO()) {
    const { O_WRONLY, O_NONBLOCK, O_NOCTTY } = constants
    try {
      return openSync(`/proc/self/fd/${STANDARD_ERROR}`, O_WRONLY | O_NONBLOCK | O_NOCTTY)
    } catch {
      // This system has no /proc, or the pipe belongs to another user.
    }
  }
  return process.stderr.fd
}
