/**
 * The remedy `await-copy`, for a log that cannot be opened without dropping bytes that it cannot
 * read. Such a log has no known end offset, so it neither leads nor takes part in a comparison.
 *
 * 1. The node checks that other replicas reach past every committed record that the bytes may hold.
 * 2. It tells the controller to stop relying on this replica, so that another one can be elected.
 * 3. Once their copies are also intact, it opens the log without the bytes. Its readable records
 *    are then available to the others.
 *
 * Meanwhile the log store keeps trying to open the whole log, since a read error can be temporary.
 *
 * Invariant: the bytes are dropped only in step 3, or after an operator has forced the
 * election of this replica.
 */

import { Backoff } from '../../base/backoff.ts'
import type { Timer } from '../../base/clock.ts'
import { forEachConcurrently } from '../../base/concurrency.ts'
import { isActive, type PartitionImage, topicById } from '../../kafka/metadata/image/image.ts'
import { isCounted } from '../../kafka/metadata/partitions/partition-change.ts'
import { isOffline } from '../../kafka/metadata/partitions/replica-facts.ts'
import type { UnreadablePart } from '../../storage/log/files/unreadable.ts'
import type { CorruptRange } from '../../storage/log/partition-log.ts'
import { type LogEnd, NEWEST_EPOCH, provesUncommitted } from './log-ends.ts'
import type { ReplicaContext } from './replica-context.ts'
import type { ReplicaFailures } from './replica-failures.ts'

const CHECK_MS = 250
const CHECKS_IN_FLIGHT_MAX = 32
/** The backoff after the log has failed to open again. */
const REOPEN_MS = 1000
const REOPEN_MAX_MS = 60_000

export interface UnreadableLogsDeps extends ReplicaContext {
  readonly failures: Pick<ReplicaFailures, 'report'>
  /** The ranges that the operator has given up with `skip-corrupt`. */
  skippedRanges(topicId: string, index: number): readonly CorruptRange[]
}

interface Waiting {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly backoff: Backoff
  dueMs: number
  /** The broker epoch in which the metadata has shown this replica as offline. */
  offlineEpoch: number | undefined
}

/** How well other replicas cover an unreadable part. */
type Cover = 'none' | 'has holes' | 'intact'

export class UnreadableLogs {
  readonly #deps: UnreadableLogsDeps
  readonly #waiting = new Map<string, Waiting>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(deps: UnreadableLogsDeps) {
    this.#deps = deps
  }

  /**
   * Called for a log that has failed to open, whenever its partition changes. Returns true if an
   * operator has elected the replica, whose failure must then not be reported again.
   */
  onFailed(topic: string, topicId: string, index: number): boolean {
    const key = `${topicId}/${index}`
    const backoff = new Backoff(REOPEN_MS, REOPEN_MAX_MS)
    const fresh = { topic, topicId, index, backoff, dueMs: 0, offlineEpoch: undefined }
    const log = this.#waiting.get(key) ?? fresh
    if (!this.#isRetried(log)) return false
    this.#waiting.set(key, log)
    this.#schedule()
    return this.#partOf(log) !== undefined && this.#isForced(log)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  #schedule(): void {
    if (this.#isClosed || this.#waiting.size === 0) return
    this.#timer ??= this.#deps.clock.after(CHECK_MS, async () => {
      await forEachConcurrently([...this.#waiting], CHECKS_IN_FLIGHT_MAX, async ([key, log]) => {
        const part = this.#partOf(log)
        if (part !== undefined) await this.#check(log, part)
        else if (!this.#isRetried(log)) this.#waiting.delete(key)
      })
      this.#timer = undefined
      this.#schedule()
    })
  }

  /** Returns undefined if the replica is no longer assigned to this node. */
  #imageOf({ topicId, index }: Waiting): PartitionImage | undefined {
    const image = topicById(this.#deps.image(), topicId)?.partitions[index]
    return !this.#isClosed && image?.replicas.includes(this.#deps.nodeId) ? image : undefined
  }

  #partOf(log: Waiting): UnreadablePart | undefined {
    if (this.#imageOf(log) === undefined) return undefined
    return this.#deps.store.doubtsOf(log.topic, log.index).find((one) => one.kind === 'unreadable')
  }

  /** Whether the store will try to open the log again. Any attempt may find it unreadable. */
  #isRetried(log: Waiting): boolean {
    if (this.#imageOf(log) === undefined) return false
    return this.#partOf(log) !== undefined || this.#deps.store.isAwaited(log.topic, log.index)
  }

  /** Only an operator can elect a replica that has been offline since its broker registered. */
  #isForced(log: Waiting): boolean {
    const { nodeId } = this.#deps
    const image = this.#imageOf(log)
    const brokerEpoch = this.#deps.brokerEpoch()
    if (image === undefined || brokerEpoch < 0) return false
    if (isOffline(image, nodeId)) log.offlineEpoch = brokerEpoch
    return !isOffline(image, nodeId) && image.leader === nodeId && log.offlineEpoch === brokerEpoch
  }

  async #check(log: Waiting, part: UnreadablePart): Promise<void> {
    const { clock, logger, store } = this.#deps
    if (this.#deps.brokerEpoch() < 0 || clock.monotonicMs() < log.dueMs) return
    const isForced = this.#isForced(log)
    if (!isForced) {
      // After a shortage, the last in-sync replica is still online.
      if (log.offlineEpoch !== this.#deps.brokerEpoch()) await this.#report(log, 'storage')
      const cover = await this.#cover(log, part)
      if (cover === 'none' || !(await this.#stepAside(log)) || cover === 'has holes') return
    }
    const { topic, index: partition } = log
    const { fromOffset, bytes } = part
    if (!(await store.openWithout(topic, partition, fromOffset))) {
      log.dueMs = clock.monotonicMs() + log.backoff.next()
      // The forced election has failed, and the replica has to go offline again.
      if (isForced) await this.#report(log, 'storage')
    } else if (bytes > 0 && this.#imageOf(log) !== undefined) {
      const message = isForced
        ? 'Dropped the unreadable end of a log after an unclean election'
        : 'Dropped the unreadable end of a log, which now continues as the other replicas do'
      const fields = { topic, partition, fromOffset, bytes }
      logger.warn(message, { event: 'replica.unreadable_dropped', ...fields })
    }
  }

  /** Returns true once the controller no longer relies on this replica. */
  async #stepAside(log: Waiting): Promise<boolean> {
    const isAside = () => {
      const image = this.#imageOf(log)
      return image !== undefined && !isCounted(image, this.#deps.nodeId)
    }
    if (!isAside()) await this.#report(log, 'dropping')
    return isAside()
  }

  async #report(log: Waiting, reason: 'storage' | 'dropping'): Promise<void> {
    const leaderEpoch = this.#imageOf(log)?.leaderEpoch
    if (leaderEpoch !== undefined) await this.#deps.failures.report({ ...log, leaderEpoch }, reason)
  }

  /**
   * Reads the eligible replicas' copies from the first unreadable offset on. They cover the
   * unreadable part if they are at least as large, or reach the end of the committed records.
   */
  async #cover(log: Waiting, part: UnreadablePart): Promise<Cover> {
    const eligible = await this.#eligibleReplicas(log)
    const range = { topicId: log.topicId, partition: log.index, isVerifyOnly: false }
    const toOffset = Number.MAX_SAFE_INTEGER
    let { fromOffset } = part
    let cover: Cover = 'intact'
    for (let bytes = 0; bytes === 0 || bytes < part.bytes;) {
      const before = fromOffset
      const ended: LogEnd[] = []
      let holeEnd = toOffset
      for (const [nodeId, end] of eligible) {
        if (this.#isClosed) return 'none'
        const copy = await this.#deps.readRange(nodeId, { ...range, fromOffset, toOffset })
        if (copy.state === 'ABSENT') ended.push(end)
        if (copy.state === 'CORRUPT') holeEnd = Math.min(holeEnd, copy.nextOffset)
        if (copy.state !== 'INTACT' && copy.state !== 'DELETED') continue
        bytes += copy.records.length
        fromOffset = copy.nextOffset
        break
      }
      if (fromOffset > before) continue
      if (provesUncommitted(ended)) break
      if (holeEnd === toOffset || holeEnd <= before) return 'none'
      const skipped = this.#deps.skippedRanges(log.topicId, log.index)
      const isSkipped = skipped.some((one) => one.fromOffset <= before && one.toOffset >= holeEnd)
      if (!isSkipped) cover = 'has holes'
      fromOffset = holeEnd
    }
    return cover
  }

  /** The replicas that should have every committed record, by node ID. */
  async #eligibleReplicas(log: Waiting): Promise<Map<number, LogEnd>> {
    const question = { topicId: log.topicId, partition: log.index, epoch: NEWEST_EPOCH }
    const eligible = new Map<number, LogEnd>()
    for (const nodeId of this.#imageOf(log)?.replicas ?? []) {
      if (nodeId === this.#deps.nodeId || !isActive(this.#deps.image(), nodeId)) continue
      const [end] = (await this.#deps.askLogEnds(nodeId, [question])) ?? []
      if (end === undefined || end.leaderEpoch !== this.#imageOf(log)?.leaderEpoch) continue
      if (end.isEligible) eligible.set(nodeId, end)
    }
    return eligible
  }
}
