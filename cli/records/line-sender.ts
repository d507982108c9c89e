/** Sends the records of `produce`, and keeps count so that a failure can say how far it got. */
import { UserError } from '../../base/errors.ts'
import { MESSAGE_TOO_LARGE } from '../../base/wire/errors.ts'
import { ClientError, KafkaError } from '../../libraries/client/errors.ts'
import { type Producer, type ProducerRecord, sizeOf } from '../../libraries/client/producer.ts'
import { exitCodeOf } from '../client/session.ts'

export interface Line {
  readonly number: number
  readonly record: ProducerRecord
}

/** A compressed record of this size may be rejected even though a larger one was accepted. */
const LARGE_BYTES = 512 * 1024

export class LineSender {
  /** The number of acknowledged records. */
  sent = 0
  /** Whether records are in flight. */
  isWaiting = false
  readonly #producer: Producer
  readonly #topic: string
  #acceptedBytes = -1

  constructor(producer: Producer, topic: string) {
    this.#producer = producer
    this.#topic = topic
  }

  get summary(): string {
    return `sent ${this.sent} ${this.sent === 1 ? 'record' : 'records'} to ${this.#topic}`
  }

  /**
   * Sends a record alone if it is larger than any that was accepted before. If the broker rejects
   * it as too large, all earlier lines have been sent and no later one has. Throws UserError.
   */
  async sendLines(lines: readonly Line[]): Promise<void> {
    let start = 0
    for (const [at, line] of lines.entries()) {
      const bytes = sizeOf(line.record)
      if (bytes <= this.#acceptedBytes) continue
      await this.#sendTogether(lines.slice(start, at))
      await this.#sendTogether([line])
      this.#acceptedBytes = Math.min(bytes, LARGE_BYTES)
      start = at + 1
    }
    await this.#sendTogether(lines.slice(start))
  }

  /** Throws KafkaError or ClientError. */
  async send(records: readonly ProducerRecord[]): Promise<void> {
    this.isWaiting = true
    try {
      await this.#producer.write(this.#topic, records)
      this.sent += records.length
    } finally {
      this.isWaiting = false
    }
  }

  async #sendTogether(lines: readonly Line[]): Promise<void> {
    const [first] = lines
    if (first === undefined) return
    try {
      await this.send(lines.map(({ record }) => record))
    } catch (error) {
      if (!(error instanceof KafkaError || error instanceof ClientError)) throw error
      const isTooLarge = error instanceof KafkaError && error.code === MESSAGE_TOO_LARGE
      let message = `lines ${first.number} to ${lines.at(-1)!.number} may not have been written`
      if (lines.length === 1) {
        message = isTooLarge
          ? `line ${first.number} has ${sizeOf(first.record)} bytes, too many for max.message.bytes`
          : `line ${first.number} was not acknowledged`
      }
      const text = `${error.message}; ${message}; ${this.summary} before that`
      throw new UserError(text, exitCodeOf(error), { cause: error })
    }
  }
}
