/**
 * Elects leaders for partitions where no replica is known to be complete. The controller asks
 * brokers for their log ends and, as in Raft, picks the highest leader epoch and then the longest
 * log. There are two such states:
 *
 * - `UNVERIFIED` follows a forced recovery (forced-quorum.ts). The metadata may be older than the
 *   partition data, so its replica lists cannot be trusted and every broker is asked. The best log
 *   may be on a broker that is not a listed replica, which then leads until the others are in sync.
 * - `UNCOMPARED` means that every replica that should be complete is missing records, because disks
 *   were corrupted or restored from old copies. Only the replicas are asked.
 *
 * Invariant: no leader is elected until every broker that was asked has responded, unless an
 * operator forces an election. The work is derived from the image, and a new controller asks again.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import { commandOf } from '../../../base/shell-command.ts'
import type { Decision, Decisions, View } from '../controller/decision.ts'
import {
  isActive,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
} from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { ClusterRules } from './cluster-rules.ts'
import { CHANGES_PER_BATCH } from './leadership.ts'
import {
  changePartition,
  isLeaderUnknown,
  type PartitionRules,
  RECOVERED,
  RECOVERING,
  UNVERIFIED,
} from './partition-change.ts'
import { revival } from './replica-facts.ts'

/** The state of a partition's log on one broker. */
export interface StoredEnd {
  /** UNREADABLE: the log cannot be opened at present. MISSING: it existed but is gone. */
  readonly state: 'NONE' | 'UNREADABLE' | 'MISSING' | 'STORED' | 'LEADING'
  /** Leader epoch of the last readable record, or -1 if there is none. */
  readonly epoch: number
  readonly endOffset: number
  readonly isCorrupt?: boolean
}

export interface EpochEndQuery {
  readonly topicId: string
  readonly partition: number
  /** -1 asks for the log end offset. */
  readonly epoch: number
}

/** Resolves with one result per entry of `places`, or undefined if the node does not respond. */
export type AskLogEnds = (
  nodeId: number,
  places: readonly EpochEndQuery[],
) => Promise<readonly StoredEnd[] | undefined>

export interface RecoveredPartitionsDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly decisions: Decisions
  image(): MetadataImage
  readonly ask: AskLogEnds
}

const POLL_AGAIN_MS = 500
const WARNING_INTERVAL_MS = 30_000
/**
 * How long elections wait after a previously unseen broker registers. More brokers may follow,
 * because the recovered metadata may not list all of them.
 */
const GATHER_MS = 10_000

interface BrokerReport {
  /** The broker epoch at the time of the response. */
  readonly epoch: number
  readonly ends: Map<string, StoredEnd>
  /** True if some logs were unreadable or missing, so the broker must be asked again. */
  readonly isPartial: boolean
}

export class RecoveredPartitions {
  readonly #deps: RecoveredPartitionsDeps
  readonly #reports = new Map<number, BrokerReport>()
  /** True if some partition may be in the `UNVERIFIED` or `UNCOMPARED` state. */
  #isPending = false
  #querying: Promise<void> | undefined
  #nextQueryMs = Number.NEGATIVE_INFINITY
  #nextWarningMs = Number.NEGATIVE_INFINITY
  readonly #seenIds = new Set<number>()
  #gatheredMs = Number.NEGATIVE_INFINITY

  constructor(deps: RecoveredPartitionsDeps) {
    this.#deps = deps
  }

  /**
   * Called when this node becomes the controller, and whenever a partition may have become
   * `UNVERIFIED` or `UNCOMPARED`.
   */
  begin(): void {
    this.#isPending = true
  }

  /**
   * Queries the brokers and elects leaders where possible. The active controller must call this
   * frequently. Rejects if a decision fails.
   */
  async check(): Promise<void> {
    if (!this.#isPending) return
    const nowMs = this.#deps.clock.monotonicMs()
    if (this.#querying !== undefined || nowMs < this.#nextQueryMs) return
    this.#nextQueryMs = nowMs + POLL_AGAIN_MS
    if (unverified(this.#deps.image()).next().done === true) {
      this.#isPending = false
      this.#reports.clear()
      this.#seenIds.clear()
      return
    }
    for (const id of this.#deps.image().brokers.keys()) {
      if (!this.#seenIds.has(id)) this.#gatheredMs = nowMs + GATHER_MS
      this.#seenIds.add(id)
    }
    await this.#query()
    await this.#elect()
    this.#warnIfWaiting()
  }

  /** Queries all active brokers that have not fully responded yet. */
  #query(): Promise<void> {
    this.#querying ??= this.#ask().finally(() => {
      this.#querying = undefined
    })
    return this.#querying
  }

  async #ask(): Promise<void> {
    const image = this.#deps.image()
    const places = [...unverified(image)].map(({ topic, partition }) => {
      return { topicId: topic.id, partition: partition.index, epoch: -1 }
    })
    if (places.length === 0) return
    const askOne = async (id: number, epoch: number) => {
      const ends = await this.#deps.ask(id, places)
      if (ends === undefined) return
      const byKey = new Map(places.map((place, at) => [keyOf(place), ends[at]!]))
      const isPartial = ends.some(({ state }) => state === 'UNREADABLE' || state === 'MISSING')
      this.#reports.set(id, { epoch, ends: byKey, isPartial })
    }
    const isAsked = ({ id }: { id: number }) => {
      const hasReported = places.every((place) => this.#hasReported(image, id, keyOf(place)))
      return isActive(image, id) && (!hasReported || this.#reports.get(id)?.isPartial === true)
    }
    const brokers = [...image.brokers.values()].filter(isAsked)
    await Promise.all(brokers.map(({ id, epoch }) => askOne(id, epoch)))
  }

  /** Returns true if the broker has responded for this partition in its current broker epoch. */
  #hasReported(image: MetadataImage, id: number, key: string): boolean {
    const known = this.#reports.get(id)
    return (
      known !== undefined && known.epoch === image.brokers.get(id)?.epoch && known.ends.has(key)
    )
  }

  /** Returns the brokers that block the election: they must still respond, or come back online. */
  #silentIds(image: MetadataImage, topic: TopicImage, partition: PartitionImage): number[] {
    const { leaderRecoveryState, replicas, index } = partition
    const key = keyOf({ topicId: topic.id, partition: index })
    const asked = [...image.brokers.keys()].filter((id) => {
      return leaderRecoveryState === UNVERIFIED || replicas.includes(id)
    })
    const silent = asked.filter((id) => !this.#hasReported(image, id, key))
    return silent.length > 0 ? silent : this.#offlineIds(image, key, asked)
  }

  /** Returns the brokers that responded with newer records than any active one, then went down. */
  #offlineIds(image: MetadataImage, key: string, asked: readonly number[]): number[] {
    const here = asked.filter((id) => isActive(image, id)).map((id) => this.#endOf(id, key))
    return asked.filter((id) => {
      return !isActive(image, id) && here.every((end) => isNewer(this.#endOf(id, key), end))
    })
  }

  #endOf(id: number, key: string): StoredEnd {
    return this.#reports.get(id)?.ends.get(key) ?? NOTHING
  }

  #warnIfWaiting(): void {
    const { clock, logger } = this.#deps
    const nowMs = clock.monotonicMs()
    const image = this.#deps.image()
    const silent = new Set<number>()
    const unreadable = new Set<number>()
    for (const { topic, partition } of unverified(image)) {
      for (const id of this.#silentIds(image, topic, partition)) silent.add(id)
      for (const id of this.#unreadableIds(topic, partition)) unreadable.add(id)
    }
    if (silent.size + unreadable.size === 0 || nowMs < this.#nextWarningMs) return
    this.#nextWarningMs = nowMs + WARNING_INTERVAL_MS
    const message =
      'Partitions have no leader until all brokers that may hold them have reported their logs'
    logger.warn(message, {
      event: 'controller.election_waiting',
      reason:
        'no replica is known to be complete after a metadata recovery or a restore from ' +
        'backup. Start the listed nodes, repair disks with unreadable logs, and replace lost ' +
        'disks with empty ones. To continue without these nodes, run: ' +
        commandOf('odradek partition elect --unclean --lost', [[...silent, ...unreadable].join()]),
      nodes: inOrder(silent),
      ...(unreadable.size > 0 && { cannotRead: inOrder(unreadable) }),
    })
  }

  async #elect(): Promise<void> {
    const { decisions, logger } = this.#deps
    for (;;) {
      const elected = await decisions.add((view) => this.#decide(view), true)
      if (elected.length === 0) return
      logger.info('Elected leaders by comparing the logs on the brokers', {
        event: 'controller.elected_by_log_end',
        partitions: elected.length,
        leaders: [...new Set(elected.map(({ leader }) => leader))].join(', '),
      })
      // The responses for these partitions are now obsolete.
      for (const { ends } of this.#reports.values()) for (const { key } of elected) ends.delete(key)
      if (elected.length < CHANGES_PER_BATCH) return
    }
  }

  #decide(view: View): Decision<{ readonly key: string; readonly leader: number }[]> {
    const records: MetadataRecord[] = []
    const elected: { readonly key: string; readonly leader: number }[] = []
    const rules = new ClusterRules(view.image, view.settings)
    for (const { topic, partition } of unverified(view.image)) {
      // Mutation test: elect-before-reports
      if (!this.#isKnown(view.image, topic, partition)) continue
      const record = this.#change(topic, partition, rules.of(topic.name), RECOVERED)
      if (record === undefined) continue
      records.push(record)
      const key = keyOf({ topicId: topic.id, partition: partition.index })
      elected.push({ key, leader: record.leader })
      if (records.length >= CHANGES_PER_BATCH) break
    }
    return { records, result: elected }
  }

  /** Returns true once every broker that may hold the partition has reported its log. */
  #isKnown(image: MetadataImage, topic: TopicImage, partition: PartitionImage): boolean {
    const isGathering =
      partition.leaderRecoveryState === UNVERIFIED &&
      this.#deps.clock.monotonicMs() < this.#gatheredMs
    if (isGathering || this.#silentIds(image, topic, partition).length > 0) return false
    return this.#unreadableIds(topic, partition).length === 0
  }

  /**
   * Returns the brokers whose log of the partition is unreadable. If no broker has any records,
   * also returns those whose log is missing.
   */
  #unreadableIds({ id: topicId }: TopicImage, { index }: PartitionImage): number[] {
    const key = keyOf({ topicId, partition: index })
    const ends = [...this.#reports].map(([id, report]) => ({ id, end: report.ends.get(key) }))
    const hasRecords = ends.some(({ end }) => end !== undefined && end.epoch >= 0)
    return ends
      .filter(({ end }) => {
        return end?.state === 'UNREADABLE' || (end?.state === 'MISSING' && !hasRecords)
      })
      .map(({ id }) => id)
  }

  /** Queries the brokers once more before an operator forces an unclean election. */
  async prepare(): Promise<void> {
    if (this.#isPending) await this.#query()
  }

  /** Elects the best available replica, or returns undefined if none. Call `prepare` first. */
  elected(
    topic: TopicImage,
    partition: PartitionImage,
    rules: PartitionRules,
  ): RecordOf<'PartitionChangeRecord'> | undefined {
    return this.#change(topic, partition, rules, RECOVERING)
  }

  #change(
    { id: topicId }: TopicImage,
    partition: PartitionImage,
    rules: PartitionRules,
    leaderRecoveryState: number,
  ): RecordOf<'PartitionChangeRecord'> | undefined {
    const { replicas, index } = partition
    const key = keyOf({ topicId, partition: index })
    const leader = this.#newest(key, partition, rules)
    if (leader === undefined) return undefined
    const target = {
      isr: [leader],
      leaderRecoveryState,
      ...(replicas.includes(leader) ? revival(partition, leader, rules) : { source: leader }),
    }
    return changePartition(topicId, partition, target, rules)
  }

  /** Returns the active broker with the newest records. Ties go to the preferred replica. */
  #newest(key: string, partition: PartitionImage, rules: PartitionRules): number | undefined {
    const { replicas, leaderRecoveryState } = partition
    const isAnybody = leaderRecoveryState === UNVERIFIED
    const others = [...this.#reports.keys()]
      .filter((id) => isAnybody && !replicas.includes(id))
      .sort((one, other) => one - other)
    const here = [...replicas, ...others].filter((id) => {
      // A log with an unreadable end is offline, and blocks every election that is not forced.
      const { state, epoch } = this.#endOf(id, key)
      if (state === 'UNREADABLE' && epoch >= 0) return isActive(this.#deps.image(), id)
      return this.#reports.has(id) && rules.isActive(partition, id)
    })
    let best = here.find((id) => replicas.includes(id))
    for (const id of here) {
      if (isNewer(this.#endOf(id, key), best === undefined ? NOTHING : this.#endOf(best, key)))
        best = id
    }
    return best
  }
}

const NOTHING: StoredEnd = { state: 'NONE', epoch: -1, endOffset: 0 }

/** Compares two logs as Raft does. */
export function isNewer(one: StoredEnd, other: StoredEnd): boolean {
  if (one.epoch !== other.epoch) return one.epoch > other.epoch
  return one.endOffset > other.endOffset
}

function* unverified(
  image: MetadataImage,
): Generator<{ topic: TopicImage; partition: PartitionImage }> {
  for (const topic of image.topics.values()) {
    for (const partition of topic.partitions) {
      if (isLeaderUnknown(partition.leaderRecoveryState)) yield { topic, partition }
    }
  }
}

const inOrder = (ids: ReadonlySet<number>) => [...ids].sort((one, other) => one - other).join(', ')

const keyOf = ({ topicId, partition }: Pick<EpochEndQuery, 'topicId' | 'partition'>) =>
  `${topicId}/${partition}`
