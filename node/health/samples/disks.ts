import { groupBy } from '../../../base/group-by.ts'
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
  readonly topics: readonly TopicUsage[]
}

export class DiskSamples {
  readonly #node: Pick<NodeView, 'settings' | 'partitions' | 'health'>
  readonly #directories = new Map<string, { usedBytes: Series; topics: readonly TopicUsage[] }>()
  #topicsDueMs = Number.NEGATIVE_INFINITY

  constructor(node: Pick<NodeView, 'settings' | 'partitions' | 'health'>) {
    this.#node = node
    for (const path of [...node.settings.logDirectories, node.settings.metadataDirectory]) {
      this.#directories.set(path, { usedBytes: new Series(DISK_TREND_MS), topics: [] })
    }
  }

  /** Omits the directories whose space is unknown. */
  sample(atMs: number): DiskFacts[] {
    if (atMs >= this.#topicsDueMs) this.#sampleTopics(atMs)
    return [...this.#directories].flatMap(([directory, history]) => {
      const space = this.#node.health.spaces.get(directory)
      if (space === undefined || space.sizeBytes === 0) return []
      history.usedBytes.add(atMs, space.sizeBytes - space.freeBytes)
      return { node: this.#node.settings.nodeId, directory, sizeBytes: space.sizeBytes, ...history }
    })
  }

  #sampleTopics(atMs: number): void {
    this.#topicsDueMs = atMs + MINUTE_MS
    const replicas = [...this.#node.partitions.all()].filter((one) => one.isLogReadable)
    const byDirectory = groupBy(replicas, ({ log }) => log.directory.replace(/\/[^/]*$/, ''))
    for (const [path, directory] of this.#directories) {
      const known = new Map(directory.topics.map(({ topic, sizeBytes }) => [topic, sizeBytes]))
      const byTopic = groupBy(byDirectory.get(path) ?? [], ({ topic }) => topic)
      directory.topics = [...byTopic].map(([topic, some]) => {
        const sizeBytes = known.get(topic) ?? new Series(DISK_TREND_MS)
        const totalBytes = some.reduce((sum, { log }) => sum + log.sizeBytes(), 0)
        sizeBytes.add(atMs, totalBytes)
        const { isDeleted, retentionMs, retentionBytes, segmentMs, segmentBytes } =
          some[0]!.log.config
        const limit = (value: number) => (isDeleted && value >= 0 ? value : Infinity)
        const limits = { retentionMs: limit(retentionMs), retentionBytes: limit(retentionBytes) }
        return { topic, sizeBytes, replicaCount: some.length, segmentMs, segmentBytes, ...limits }
      })
    }
  }
}
