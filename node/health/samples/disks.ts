import { parentOf } from '../../../base/directories.ts'
import { type Steps, walk } from '../../../base/slices.ts'
import type { PartitionLog } from '../../../storage/log/partition-log.ts'
import type { NodeView } from '../../node-view.ts'
import { MINUTE_MS, Series } from './series.ts'

export const DISK_TREND_MS = 30 * MINUTE_MS

/** The replicas of one topic in one directory. Retention limits are infinite if there are none. */
export interface TopicUsage {
  readonly topic: string
  readonly sizeBytes: Series
  readonly replicaCount: number
  readonly retentionMs: number
  readonly retentionBytes: number
  readonly segmentMs: number
  readonly segmentBytes: number
}

export interface DiskFacts {
  readonly node: number
  readonly directory: string
  readonly sizeBytes: number
  readonly usedBytes: Series
  /** Only the topics that have grown. */
  readonly topics: readonly TopicUsage[]
}

export class DiskSamples {
  readonly #node: Pick<NodeView, 'settings' | 'partitions' | 'health'>
  readonly #directories = new Map<string, { usedBytes: Series; topics: TopicUsage[] }>()
  /** By directory and topic. */
  #sizes = new Map<string, Series>()
  #topicsDueMs = Number.NEGATIVE_INFINITY

  constructor(node: Pick<NodeView, 'settings' | 'partitions' | 'health'>) {
    this.#node = node
    for (const path of [...node.settings.logDirectories, node.settings.metadataDirectory]) {
      this.#directories.set(path, { usedBytes: new Series(DISK_TREND_MS), topics: [] })
    }
  }

  /** Omits the directories whose space is unknown. */
  *sample(atMs: number): Steps<DiskFacts[]> {
    if (atMs >= this.#topicsDueMs) yield* this.#sampleTopics(atMs)
    return [...this.#directories].flatMap(([directory, history]) => {
      const space = this.#node.health.spaces.get(directory)
      if (space === undefined || space.sizeBytes === 0) return []
      history.usedBytes.add(atMs, space.sizeBytes - space.freeBytes)
      return { node: this.#node.settings.nodeId, directory, sizeBytes: space.sizeBytes, ...history }
    })
  }

  *#sampleTopics(atMs: number): Steps<void> {
    this.#topicsDueMs = atMs + MINUTE_MS
    const totals = new Map<string, { log: PartitionLog; bytes: number; replicaCount: number }>()
    yield* walk(this.#node.partitions.all(), ({ topic, log, isLogReadable }) => {
      if (!isLogReadable) return
      const key = `${parentOf(log.directory)}/${topic}`
      const { bytes = 0, replicaCount = 0 } = totals.get(key) ?? {}
      totals.set(key, { log, bytes: bytes + log.sizeBytes(), replicaCount: replicaCount + 1 })
    })
    const known = this.#sizes
    this.#sizes = new Map()
    for (const directory of this.#directories.values()) directory.topics = []
    yield* walk(totals, ([key, { log, bytes, replicaCount }]) => {
      const sizeBytes = known.get(key) ?? new Series(DISK_TREND_MS)
      sizeBytes.add(atMs, bytes)
      this.#sizes.set(key, sizeBytes)
      if (!(sizeBytes.increase > 0)) return
      const { isDeleted, retentionMs, retentionBytes, segmentMs, segmentBytes } = log.config
      const limit = (value: number) => (isDeleted && value >= 0 ? value : Infinity)
      const limits = { retentionMs: limit(retentionMs), retentionBytes: limit(retentionBytes) }
      const usage = {
        topic: log.topic,
        sizeBytes,
        replicaCount,
        segmentMs,
        segmentBytes,
        ...limits,
      }
      this.#directories.get(parentOf(key))?.topics.push(usage)
    })
  }
}
