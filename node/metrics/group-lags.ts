/**
 * The lag of the groups that this node coordinates. Metric families are collected synchronously, so
 * a scrape first awaits `refresh` and the families then read its results.
 */
import type { Clock } from '../../base/clock.ts'
import type { GroupStats } from '../../kafka/coordinator/group/group-reads.ts'
import type { CommittedPosition, PartitionLag } from '../monitoring/cluster-lags.ts'
import type { ShareLags } from './share-lags.ts'

export interface GroupLagsDeps {
  readonly clock: Clock
  readonly share?: ShareLags
  groups(): Iterable<GroupStats>
  measure(positions: readonly CommittedPosition[]): Promise<readonly PartitionLag[]>
}

interface Measurement extends PartitionLag {
  /** The committed offset at the time of the measurement. */
  readonly offset: number
}

export class GroupLags {
  readonly #deps: GroupLagsDeps
  #measurements = new Map<string, Measurement>()
  #refreshing: Promise<void> | undefined

  constructor(deps: GroupLagsDeps) {
    this.#deps = deps
  }

  /** The partitions of share groups with a known lag, by group. */
  get ofShareGroups(): ShareLags['measured'] {
    return this.#deps.share?.measured ?? new Map()
  }

  /** Measures the lag of every committed offset. Concurrent calls share one measurement. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  /** Unread records, or undefined if no replica of the partition has responded yet. */
  records(group: string, topic: string, index: number, offset: number): number | undefined {
    const found = this.#measurements.get(keyOf(group, topic, index))
    // The group may have committed again since the measurement.
    return found && Math.max(0, found.records + found.blockedRecords - (offset - found.offset))
  }

  /** Age of the oldest unread record: 0 if there is none, undefined if it is not known. */
  ageMs(group: string, topic: string, index: number, offset: number): number | undefined {
    if (this.records(group, topic, index, offset) === 0) return 0
    const found = this.#measurements.get(keyOf(group, topic, index))
    if (found?.records === 0 && found.blockedRecords > 0) return found.blockedMs
    const timestampMs = found?.oldestTimestampMs ?? -1
    return timestampMs < 0 ? undefined : Math.max(0, this.#deps.clock.nowMs() - timestampMs)
  }

  async #refresh(): Promise<void> {
    const keys: string[] = []
    const positions: CommittedPosition[] = []
    for (const { groupId, offsets } of this.#deps.groups()) {
      for (const [topic, partitions] of offsets) {
        for (const [partition, { offset }] of partitions) {
          keys.push(keyOf(groupId, topic, partition))
          positions.push({ topic, partition, offset })
        }
      }
    }
    const [lags] = await Promise.all([this.#deps.measure(positions), this.#deps.share?.refresh()])
    const measurements = new Map<string, Measurement>()
    lags.forEach((lag, at) => {
      const key = keys[at]!
      // An offline partition keeps its last measurement, so that an outage does not lower the lag.
      const measurement = lag.isKnown
        ? { ...lag, offset: positions[at]!.offset }
        : this.#measurements.get(key)
      if (measurement !== undefined) measurements.set(key, measurement)
    })
    this.#measurements = measurements
  }
}

const keyOf = (group: string, topic: string, index: number): string =>
  `${group}\n${topic}\n${index}`
