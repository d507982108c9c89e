/**
 * Handles the report that a starting broker sends before it is unfenced: the directory of each
 * replica, and which replicas have lost records. Only differences from the image are reported.
 *
 * - `cut`: the log was truncated at a torn write, or has corrupt records. It probably has all
 *   acknowledged records, so it remains a last resort.
 * - `short`: the log ends before an offset known to be committed, or predates the broker's last
 *   run. A complete replica leads if there is one, otherwise the longest does
 *   (recovered-partitions.ts).
 * - `missing`: the log is gone. If no other replica is complete, it stays offline until the log
 *   returns, and its broker reports it at every start. An operator can restart it empty with an
 *   unclean ElectLeaders request.
 */
import { NONE, STALE_BROKER_EPOCH } from '../../../base/wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { type PartitionImage, topicById } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { ClusterRules, LOST_DIRECTORY } from './cluster-rules.ts'
import { afterCorruption } from './failed-replicas.ts'
import {
  changePartition,
  isCounted,
  isLastWithAll,
  type PartitionRules,
  type PartitionTarget,
  UNCOMPARED,
} from './partition-change.ts'
import type { ReplicaReport, ReplicaState } from './replica-apis.ts'

type Change = RecordOf<'PartitionChangeRecord'> | undefined

/** Limit on replicas per report, so that the records fit in one metadata batch. */
export const REPORT_REPLICAS_MAX = 2_000

/** Responds with an error code. Ignores replicas that the image does not assign to the broker. */
export function decideReplicaReport(view: View, report: ReplicaReport): Decision<number> {
  const { image } = view
  const { brokerId } = report
  if (image.brokers.get(brokerId)?.epoch !== report.brokerEpoch) {
    return { records: [], result: STALE_BROKER_EPOCH }
  }
  const rules = new ClusterRules(image, view.settings)
  const records: MetadataRecord[] = []
  const seen = new Set<string>()
  for (const { topicId, partitionIndexes, state, directoryId } of report.groups) {
    const topic = topicById(image, topicId)
    if (topic === undefined) continue
    for (const index of partitionIndexes) {
      const partition = topic.partitions[index]
      const key = `${topicId}/${index}`
      if (partition?.replicas.includes(brokerId) !== true || seen.has(key)) continue
      seen.add(key)
      const replica = new ReportedReplica(topicId, partition, brokerId, rules.of(topic.name))
      const record = replica.changeAs(state, directoryId)
      if (record !== undefined) records.push(record)
    }
  }
  return { records, result: NONE }
}

class ReportedReplica {
  readonly #topicId: string
  readonly #partition: PartitionImage
  readonly #id: number
  readonly #rules: PartitionRules

  constructor(topicId: string, partition: PartitionImage, id: number, rules: PartitionRules) {
    this.#topicId = topicId
    this.#partition = partition
    this.#id = id
    this.#rules = rules
  }

  /**
   * Returns the partition change for a reported state. `directoryId` is the log directory that
   * holds, or last held, the replica, and is empty if unknown.
   */
  changeAs(state: ReplicaState, directoryId: string): Change {
    if (state === 'missing') return this.#whenMissing(directoryId)
    const location = directoryId === '' ? undefined : new Map([[this.#id, directoryId]])
    const place = { ...(location && { directories: location }) }
    if (state === 'whole') return this.#change(place)
    if (state === 'short') return this.#whenShort(place)
    const change = afterCorruption(this.#topicId, this.#partition, this.#id, this.#rules)
    return change ?? this.#change(place)
  }

  #whenShort(place: PartitionTarget): Change {
    const lost = new Set([this.#id])
    if (this.#isCounted && !this.#isLast) return this.#change({ ...place, lost })
    const { isDurable, isUncleanAllowed } = this.#rules
    if (!this.#isCounted || this.#partition.replicas.length === 1) return this.#change(place)
    // The log that the metadata relies on is in a missing directory, so wait for it.
    if (!this.#isHere) return undefined
    if (!isDurable || isUncleanAllowed) return this.#change(place)
    return this.#change({ ...place, lost, leaderRecoveryState: UNCOMPARED })
  }

  #whenMissing(directoryId: string): Change {
    const fresh = new Map([[this.#id, this.#rules.directoryOf(this.#id)]])
    if (!this.#isCounted) return this.#isHere ? undefined : this.#change({ directories: fresh })
    if (!this.#isLast || this.#rules.isUncleanAllowed) {
      return this.#change({ lost: new Set([this.#id]), directories: fresh })
    }
    if (!this.#isHere) return undefined
    const gone = directoryId === '' ? LOST_DIRECTORY : directoryId
    return this.#change({ directories: new Map([[this.#id, gone]]) })
  }

  #change(target: PartitionTarget): Change {
    return changePartition(this.#topicId, this.#partition, target, this.#rules)
  }

  get #isCounted(): boolean {
    return isCounted(this.#partition, this.#id)
  }

  get #isLast(): boolean {
    return isLastWithAll(this.#partition, this.#id)
  }

  /** True if the broker has the directory that the image assigns to the replica. */
  get #isHere(): boolean {
    return this.#rules.isKept(this.#partition, this.#id)
  }
}
