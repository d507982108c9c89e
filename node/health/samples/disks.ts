/** Samples the free space of this node's directories, and the size of the topics in each. */

import type { Disk } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import { groupBy } from '../../../base/group-by.ts'
import type { NodeView } from '../../node-view.ts'
import { DISK_TREND_MS, type DiskFacts, type TopicUsage } from '../rules/disk-filling.ts'
import { MINUTE_MS, Series } from './series.ts'

interface Directory {
  sizeBytes: number
  readonly usedBytes: Series
  topics: readonly TopicUsage[]
  /** Set while a measurement is in flight, so that a hung disk occupies only one thread. */
  isMeasuring: boolean
}

export class DiskSamples {
  readonly #node: Pick<NodeView, 'settings' | 'partitions'>
  readonly #disk: Disk
  readonly #directories = new Map<string, Directory>()
  #topicsDueMs = Number.NEGATIVE_INFINITY

  constructor(node: Pick<NodeView, 'settings' | 'partitions'>, disk: Disk) {
    this.#node = node
    this.#disk = disk
    for (const path of [...node.settings.logDirectories, node.settings.metadataDirectory]) {
      const usedBytes = new Series(DISK_TREND_MS)
      this.#directories.set(path, { sizeBytes: 0, usedBytes, topics: [], isMeasuring: false })
    }
  }

  sample(atMs: number): void {
    for (const [path, directory] of this.#directories) void this.#measure(path, directory, atMs)
    if (atMs < this.#topicsDueMs) return
    this.#topicsDueMs = atMs + MINUTE_MS
    this.#sampleTopics(atMs)
  }

  /** Omits the directories whose space is unknown. */
  disks(): DiskFacts[] {
    const node = this.#node.settings.nodeId
    return [...this.#directories]
      .filter(([, { sizeBytes }]) => sizeBytes > 0)
      .map(([directory, samples]) => ({ node, directory, ...samples }))
  }

  async #measure(path: string, directory: Directory, atMs: number): Promise<void> {
    if (directory.isMeasuring) return
    directory.isMeasuring = true
    try {
      const { sizeBytes, freeBytes } = await this.#disk.space(path)
      directory.sizeBytes = sizeBytes
      directory.usedBytes.add(atMs, sizeBytes - freeBytes)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      directory.sizeBytes = 0
    } finally {
      directory.isMeasuring = false
    }
  }

  #sampleTopics(atMs: number): void {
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
