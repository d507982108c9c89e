/**
 * Sends the records of `produce`, and keeps count so that a failure can say how far it got. Lines
 * are queued while one group of them is in flight, so a slow pipe gets low latency and a fast one
 * gets large batches.
 *
 * Invariant: no line is sent before all earlier groups have been acknowledged.
 */
import type { Clock } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import { MESSAGE_TOO_LARGE } from '../../base/wire/errors.ts'
import { ClientError, KafkaError } from '../../libraries/client/errors.ts'
import { type OutgoingRecord, type Producer, sizeOf } from '../../libraries/client/producer.ts'
import { exitCodeOf } from '../client/session.ts'

/** A compressed record of this size may be rejected even though a larger one was accepted. */
const LARGE_BYTES = 512 * 1024
/** The size of a group grows within these limits, while the brokers respond quickly. */
const GROUP_BYTES = { least: 64 * 1024, most: 2 * 1024 * 1024 }
/** A quota allows a burst of ten seconds, so faster growth could be throttled past the timeout. */
const GROWTH = 1.3
/** A slower group halves the size, so that a slow network or a quota does not cause a timeout. */
const QUICK_MS = 250
/** Counted for each line, so that empty lines fill a group too. */
const LINE_BYTES = 32

export class LineSender {
  /** The number of acknowledged records. */
  sent = 0
  /** Whether records are in flight. */
  isWaiting = false
  readonly #producer: Producer
  readonly #topic: string
  readonly #clock: Clock
  readonly #failure = Promise.withResolvers<never>()
  /** The queued lines. */
  readonly #records: OutgoingRecord[] = []
  readonly #numbers: number[] = []
  #queuedBytes = 0
  #groupBytes = GROUP_BYTES.least
  #acceptedBytes = -1
  /** Set while groups are being sent, and for good after a failure. */
  #sending: Promise<void> | undefined
  #hasFailed = false
  #onRoom = () => {}

  /** `producer` must have the option `stopsAtFailure`. */
  constructor(producer: Producer, topic: string, clock: Clock) {
    this.#producer = producer
    this.#topic = topic
    this.#clock = clock
    this.failed.catch(() => {})
  }

  get summary(): string {
    return `sent ${this.sent} ${this.sent === 1 ? 'record' : 'records'} to ${this.#topic}`
  }

  /** Rejects with UserError as soon as a line has failed. */
  get failed(): Promise<never> {
    return this.#failure.promise
  }

  /** Queues a line until the next call of `ready` or `finish`. */
  add(number: number, record: OutgoingRecord): void {
    this.#records.push(record)
    this.#numbers.push(number)
    this.#queuedBytes += sizeOf(record) + LINE_BYTES
  }

  /** Starts sending the queued lines, and resolves when more fit. Throws UserError. */
  async ready(): Promise<void> {
    this.#start()
    while (this.#queuedBytes >= this.#groupBytes && !this.#hasFailed) {
      await new Promise<void>((resolve) => {
        this.#onRoom = resolve
      })
    }
    if (this.#hasFailed) await this.failed
  }

  /** Resolves when all lines have been acknowledged. Throws UserError. */
  async finish(): Promise<void> {
    this.#start()
    await this.#sending
    if (this.#hasFailed) await this.failed
  }

  /** Throws KafkaError or ClientError. */
  async send(records: readonly OutgoingRecord[]): Promise<void> {
    this.isWaiting = true
    try {
      await this.#producer.write(this.#topic, records)
      this.sent += records.length
    } finally {
      this.isWaiting = false
    }
  }

  #start(): void {
    if (this.#records.length > 0) this.#sending ??= this.#sendGroups()
  }

  async #sendGroups(): Promise<void> {
    try {
      while (this.#records.length > 0) {
        const startMs = this.#clock.monotonicMs()
        const { records, numbers, isFull } = this.#takeGroup()
        this.#onRoom()
        await this.#sendGroup(records, numbers)
        const firstBytes = Math.min(sizeOf(records[0]!), LARGE_BYTES)
        this.#acceptedBytes = Math.max(this.#acceptedBytes, firstBytes)
        const isQuick = this.#clock.monotonicMs() - startMs < QUICK_MS
        if (!isQuick) this.#groupBytes = Math.max(this.#groupBytes / 2, GROUP_BYTES.least)
        else if (isFull) this.#groupBytes = Math.min(this.#groupBytes * GROWTH, GROUP_BYTES.most)
      }
      this.#sending = undefined
    } catch (error) {
      this.#hasFailed = true
      this.#failure.reject(error)
      this.#onRoom()
    }
  }

  /**
   * A record goes alone if it is larger than any that was accepted before. If the broker rejects it
   * as too large, all earlier lines have been sent and no later one has.
   */
  #takeGroup() {
    let [count, bytes] = [0, 0]
    for (const record of this.#records) {
      const recordBytes = sizeOf(record)
      const isAlone = recordBytes > this.#acceptedBytes
      if (isAlone && count > 0) break
      count++
      bytes += recordBytes + LINE_BYTES
      if (isAlone || bytes >= this.#groupBytes) break
    }
    this.#queuedBytes -= bytes
    const [records, numbers] = [this.#records.splice(0, count), this.#numbers.splice(0, count)]
    return { records, numbers, isFull: bytes >= this.#groupBytes }
  }

  async #sendGroup(records: readonly OutgoingRecord[], numbers: readonly number[]): Promise<void> {
    try {
      await this.send(records)
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof ClientError)) throw error
      const isTooLarge = error instanceof KafkaError && error.code === MESSAGE_TOO_LARGE
      let message = `lines ${numbers[0]} to ${numbers.at(-1)} may not have been written`
      if (records.length === 1) {
        message = isTooLarge
          ? `line ${numbers[0]} has ${sizeOf(records[0]!)} bytes, too many for max.message.bytes`
          : `line ${numbers[0]} was not acknowledged`
      }
      const text = `${error.message}; ${message}; ${this.summary} before that`
      throw new UserError(text, exitCodeOf(error), { cause: error })
    }
  }
}
