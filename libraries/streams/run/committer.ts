/**
 * Commits output records, consumer offsets and checkpoints: in one transaction for exactly-once, or
 * in that order for at-least-once.
 */

import { UserError } from '../../../base/errors.ts'
import {
  FENCED_INSTANCE_ID,
  ILLEGAL_GENERATION,
  INVALID_PRODUCER_EPOCH,
  INVALID_PRODUCER_ID_MAPPING,
  INVALID_TXN_STATE,
  PRODUCER_FENCED,
  REBALANCE_IN_PROGRESS,
  TRANSACTION_ABORTABLE,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_PRODUCER_ID,
} from '../../../base/wire/errors.ts'
import { KafkaError } from '../../client/errors.ts'
import type { GroupMember } from '../../client/group-member.ts'
import { Producer } from '../../client/producer.ts'
import { isTransient } from '../../client/retry.ts'
import { TransactionalProducer } from '../../client/transactional-producer.ts'
import { unwritable } from '../error-messages.ts'
import { changelogOf } from '../graph/definition.ts'
import { metadataOf } from '../offset-metadata.ts'
import type { Outcome, Output, Position } from '../partition.ts'
import type { Checkpoints } from '../release/checkpoints.ts'
import type { RunContext } from './run-context.ts'

export interface Committer {
  open(): Promise<void>
  /**
   * Records this instance as the owner of newly assigned partitions, so that a successor can fence
   * it. Returns false during a rebalance.
   */
  claim(positions: readonly Position[]): Promise<boolean>
  /**
   * Commits records and offsets. Fills `ends`, keyed by `topic/partition`, with the offset after
   * the last record written. Errors have messages meant for the user.
   */
  commit(
    outputs: readonly Output[],
    positions: readonly Position[],
    ends: Map<string, number>,
  ): Promise<Outcome>
}

const DELIVERY_TIMEOUT_MS = 300_000
/** Bounds how long the open transaction of a crashed instance can block its successor. */
const TRANSACTION_TIMEOUT_MS = 10_000
/** The timeout doubles whenever a commit exceeds it. A broker allows 15 minutes by default. */
const TRANSACTION_TIMEOUT_MS_MAX = 320_000

/** How long to wait for the member to learn of a new generation, and how often to check. */
const GENERATION_WAIT_MS = 500
const GENERATION_POLL_MS = 5

/** Errors that a new transaction can overcome: a rebalance, fencing, or a request to abort. */
const REBALANCE_OR_FENCING_ERRORS: ReadonlySet<number> = new Set([
  FENCED_INSTANCE_ID,
  ILLEGAL_GENERATION,
  INVALID_PRODUCER_EPOCH,
  INVALID_PRODUCER_ID_MAPPING,
  INVALID_TXN_STATE,
  PRODUCER_FENCED,
  REBALANCE_IN_PROGRESS,
  TRANSACTION_ABORTABLE,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_PRODUCER_ID,
])

async function sendAll(
  sender: Producer | TransactionalProducer,
  outputs: readonly Output[],
  ends: Map<string, number>,
): Promise<void> {
  const byTopic = Map.groupBy(outputs, ({ topic }) => topic)
  const sent = await Promise.allSettled(
    [...byTopic].map(async ([topic, own]) => {
      const records = own.map(({ record }) => record)
      try {
        for (const [partition, end] of await sender.write(topic, records)) {
          const place = `${topic}/${partition}`
          ends.set(place, Math.max(end, ends.get(place) ?? 0))
        }
      } catch (error) {
        throw unwritable(topic, error)
      }
    }),
  )
  for (const one of sent) if (one.status === 'rejected') throw one.reason
}

function withMetadata(positions: readonly Position[], transactionalId: string) {
  return positions.map((position) => {
    const { topic, partition, offset } = position
    return { topic, partition, offset, epoch: -1, metadata: metadataOf(transactionalId, position) }
  })
}

/**
 * A crash can interrupt a commit anywhere. A store records that a result has been emitted or a
 * timer has fired, so it is written only after everything downstream of it. A handler's state can
 * record that a timer is set, so timers are written before the state and deleted after it. The
 * same holds for the records and rows that are kept for a later lane.
 */
export class AtLeastOnce implements Committer {
  readonly #producer: Producer
  readonly #member: GroupMember
  readonly #checkpoints: Checkpoints
  /** The changelog topics, including the backups of tables, downstream ones first. */
  readonly #changelogs: readonly string[]
  readonly #timerChangelogs: ReadonlySet<string>

  constructor({ cluster, app: { name, flow }, checkpoints }: RunContext, member: GroupMember) {
    this.#changelogs = flow.stores.map((one) => changelogOf(name, one.name)).reverse()
    const timers = flow.nodes.filter(({ kind, pending }) => kind === 'timers' || pending)
    this.#timerChangelogs = new Set(timers.map(({ store }) => store!.changelog))
    this.#producer = new Producer(cluster, { deliveryTimeoutMs: DELIVERY_TIMEOUT_MS })
    this.#member = member
    this.#checkpoints = checkpoints
  }

  async open(): Promise<void> {}

  claim(positions: readonly Position[]): Promise<boolean> {
    return this.#member.commit(withMetadata(positions, ''))
  }

  async commit(
    outputs: readonly Output[],
    positions: readonly Position[],
    ends: Map<string, number>,
  ): Promise<Outcome> {
    const { lossCount } = this.#member
    const changes = new Map(this.#changelogs.map((topic) => [topic, [] as Output[]]))
    const results: Output[] = []
    const timers: Output[] = []
    for (const output of outputs) {
      if (output.isOrdered) results.push(output)
      else if (output.record.value !== null && this.#timerChangelogs.has(output.topic)) {
        timers.push(output)
      } else (changes.get(output.topic) ?? results).push(output)
    }
    await sendAll(this.#producer, results, ends)
    await sendAll(this.#producer, timers, ends)
    for (const ofStore of changes.values()) {
      // Tombstones come last, so that a session is not deleted before its successor is written.
      ofStore.sort((a, b) => Number(a.record.value === null) - Number(b.record.value === null))
      await sendAll(this.#producer, ofStore, ends)
    }
    if (!(await this.#member.commit(withMetadata(positions, ''), lossCount))) return 'refused'
    const checkpoints = this.#checkpoints.outputsOf(positions, '', outputs.length > 0)
    await sendAll(this.#producer, checkpoints, ends)
    return 'committed'
  }
}

export class ExactlyOnce implements Committer {
  readonly #run: RunContext
  readonly #member: GroupMember
  readonly #transactionalId: string
  #timeoutMs = TRANSACTION_TIMEOUT_MS
  #producer: TransactionalProducer

  /** `transactionalId` must be unique to this instance. */
  constructor(run: RunContext, member: GroupMember, transactionalId: string) {
    this.#run = run
    this.#member = member
    this.#transactionalId = transactionalId
    this.#producer = this.#makeProducer()
  }

  open(): Promise<void> {
    return this.#producer.open()
  }

  /**
   * Stores the transactional ID as offset metadata, so that a successor can fence this instance.
   */
  claim(positions: readonly Position[]): Promise<boolean> {
    return this.#member.commit(withMetadata(positions, this.#transactionalId))
  }

  async commit(
    outputs: readonly Output[],
    positions: readonly Position[],
    ends: Map<string, number>,
  ): Promise<Outcome> {
    const { lossCount } = this.#member
    const checkpoints = this.#run.checkpoints.outputsOf(
      positions,
      this.#transactionalId,
      outputs.length > 0,
    )
    if (outputs.length + checkpoints.length === 0) {
      return (await this.claim(positions)) ? 'committed' : 'refused'
    }
    const startedMs = this.#run.cluster.clock.monotonicMs()
    let mayHaveCommitted = false
    try {
      this.#producer.begin()
      await sendAll(this.#producer, outputs.concat(checkpoints), ends)
      await this.#sendOffsets(positions, lossCount)
      mayHaveCommitted = true
      await this.#producer.commit()
      return 'committed'
    } catch (error) {
      // A transaction that timed out while a handler blocked is retried without rerunning it.
      const tookMs = this.#run.cluster.clock.monotonicMs() - startedMs
      const isAborted = (await this.#abort()) || !mayHaveCommitted
      const isPassing = error instanceof KafkaError && REBALANCE_OR_FENCING_ERRORS.has(error.code)
      if (!isPassing && !isTransient(error)) throw error
      if (isPassing && tookMs >= this.#timeoutMs) await this.#extendTimeout(tookMs, error)
      return isAborted ? 'postponed' : 'undone'
    }
  }

  /** The same commit would time out again, so allow it more time, up to a limit. */
  async #extendTimeout(tookMs: number, cause: unknown): Promise<void> {
    const text =
      `a commit of ${this.#run.app.name} took ${Math.round(tookMs / 1000)} s, which exceeds its ` +
      `transaction timeout of ${this.#timeoutMs / 1000} s`
    if (this.#timeoutMs >= TRANSACTION_TIMEOUT_MS_MAX) {
      throw new UserError(`${text}; check the brokers and the network, and restart`, 1, {
        code: 'timeout',
        cause,
      })
    }
    this.#timeoutMs *= 2
    this.#run.options.log(`${text}; retrying with a timeout of ${this.#timeoutMs / 1000} s`, {
      event: 'streams.commit_timed_out',
      durationMs: Math.round(tookMs),
      timeoutMs: this.#timeoutMs,
    })
    this.#producer = this.#makeProducer()
    await this.#producer.open()
  }

  async #sendOffsets(positions: readonly Position[], lossCount: number): Promise<void> {
    const offsets = withMetadata(positions, this.#transactionalId)
    for (;;) {
      const { memberId, generation } = this.#member.identity
      const member = { group: this.#run.app.name, memberId, generation }
      if (lossCount !== this.#member.lossCount) {
        throw new KafkaError(
          ILLEGAL_GENERATION,
          'cannot commit offsets, because this instance has dropped out of the group',
        )
      }
      try {
        return await this.#producer.sendOffsets(member, offsets)
      } catch (error) {
        const isLate = error instanceof KafkaError && error.code === ILLEGAL_GENERATION
        if (!isLate || !(await this.#awaitNextGeneration(generation))) throw error
      }
    }
  }

  /** Waits briefly for a new generation, which the member learns of just after a rebalance. */
  async #awaitNextGeneration(generation: number): Promise<boolean> {
    const untilMs = this.#run.cluster.clock.monotonicMs() + GENERATION_WAIT_MS
    while (this.#member.identity.generation === generation) {
      if (this.#run.cluster.isClosed || this.#run.cluster.clock.monotonicMs() > untilMs)
        return false
      await this.#run.cluster.pause(GENERATION_POLL_MS)
    }
    return true
  }

  /** Aborts the transaction. Returns false if it may have been committed instead. */
  async #abort(): Promise<boolean> {
    try {
      await this.#producer.abort()
      return true
    } catch {
      // We are fenced or the coordinator is unreachable. A new producer ends the transaction.
      this.#producer = this.#makeProducer()
      await this.#producer.open()
      return false
    }
  }

  #makeProducer(): TransactionalProducer {
    return new TransactionalProducer(this.#run.cluster, {
      transactionalId: this.#transactionalId,
      transactionTimeoutMs: this.#timeoutMs,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    })
  }
}
