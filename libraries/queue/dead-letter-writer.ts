/**
 * Finishes jobs that have failed for good. The worker writes dead letters itself, even where the
 * broker could, because an acknowledgement cannot tell the broker the error message.
 *
 * Invariant: with a dead-letter topic, a job is finished only after its dead letter is written, or
 * by a rejection that makes the broker write it.
 */
import { RepeatedLine } from '../../base/repeated-line.ts'
import type { Cluster } from '../client/cluster.ts'
import { deadLettersOf, sendDeadLetter } from '../client/dead-letters.ts'
import type { Log } from '../client/observe/log.ts'
import type { Delivery, Outcome } from '../client/share/locks.ts'
import { messageOf } from './error-messages.ts'
import { type Connection, JobProducer } from './job-producer.ts'
import type { GroupPlan } from './options.ts'
import { type BrokerSupport, prepareDeadLetters } from './setup.ts'

export const MESSAGE_LENGTH_MAX = 1000
const RETRY_MS = 1000

export class DeadLetterWriter {
  readonly #cluster: Cluster
  readonly #log: Log
  readonly #plan: GroupPlan
  readonly #support: BrokerSupport
  readonly #producer: JobProducer | undefined
  readonly #failureLine = new RepeatedLine()

  constructor(deps: Connection & { log: Log }, plan: GroupPlan, support: BrokerSupport) {
    const { cluster, log } = deps
    this.#cluster = cluster
    this.#log = log
    this.#plan = plan
    this.#support = support
    const { deadLetter } = plan
    if (deadLetter === undefined) return
    const create = () => prepareDeadLetters(cluster, plan, support)
    this.#producer = new JobProducer(deps, deadLetter, { createTopic: create })
  }

  close(): void {
    this.#producer?.close()
  }

  /** Returns the acknowledgement that finishes the job, or undefined if its lock was lost. */
  async finish({ record, lock }: Delivery, reason: string): Promise<Outcome | undefined> {
    const { topic, partition, offset } = record
    const { group, deadLetter, attempts } = this.#plan
    const attempt = Math.min(lock.deliveryCount, attempts)
    const fields = { queue: topic, partition, offset, attempt }
    const message = reason.slice(0, MESSAGE_LENGTH_MAX)
    const text = `job ${topic}-${partition}@${offset} failed on attempt ${attempt} (${message})`
    const producer = this.#producer
    if (producer === undefined) {
      this.#log(`${text}; it is not retried, and the worker has no deadLetter topic`, {
        event: 'queue.job_discarded',
        ...fields,
      })
      return 'reject'
    }
    const failure = { record, position: record, group, deliveryCount: attempt, thrown: message }
    while (!lock.isLost) {
      try {
        // Retention could delete the job of a letter without a copy. Only Odradek can keep the job
        // instead without holding up its partition.
        if (this.#support.hasDeadLetters) await producer.send(deadLettersOf(failure)[0]!)
        else await sendDeadLetter(failure, (letter) => producer.send(letter))
        this.#log(`${text}; it was sent to ${deadLetter}`, {
          event: 'queue.dead_lettered',
          ...fields,
          deadLetterTopic: deadLetter,
        })
        // A rejection would make the broker write a second dead letter.
        return this.#support.mayWriteDeadLetters ? 'fail' : 'reject'
      } catch (error) {
        if (lock.isLost) break
        this.#logFailure(text, error, fields)
        if (this.#support.hasDeadLetters) return 'reject'
        await this.#cluster.pause(RETRY_MS)
      }
    }
    return undefined
  }

  #logFailure(text: string, error: unknown, fields: object): void {
    const { deadLetter } = this.#plan
    const next = this.#support.hasDeadLetters ? 'leaving that to the broker' : 'retrying'
    this.#failureLine.write(this.#cluster.clock, () => {
      this.#log(`${text}, and cannot be written to ${deadLetter}: ${messageOf(error)}; ${next}`, {
        event: 'queue.dead_letter_failed',
        ...fields,
        deadLetterTopic: deadLetter,
      })
    })
  }
}
