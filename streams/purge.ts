/**
 * Purges processed records from repartition topics. No other application reads these topics, and
 * their retention is unlimited.
 */
import { deleteRecords } from '../kafka/api/21-delete-records.ts'
import type { Cluster } from '../kafka/client/cluster.ts'
import type { Definition } from './definition.ts'
import type { Place } from './partition.ts'

const PURGE_EVERY_MS = 30_000

export class Purge {
  readonly #cluster: Cluster
  readonly #topics: ReadonlySet<string>
  /** The offsets committed since the last purge, keyed by `topic/partition`. */
  readonly #done = new Map<string, Place & { readonly offset: number }>()
  #lastMs: number

  constructor(cluster: Cluster, app: Definition) {
    const sources = app.parts.flatMap((part) => part.sources.map(({ source }) => source!))
    this.#cluster = cluster
    this.#topics = new Set(sources.flatMap(({ isOwn, topic }) => (isOwn ? [topic.name] : [])))
    this.#lastMs = cluster.clock.monotonicMs()
  }

  onCommitted(positions: readonly (Place & { readonly offset: number })[]): void {
    for (const position of positions) {
      if (!this.#topics.has(position.topic)) continue
      this.#done.set(`${position.topic}/${position.partition}`, position)
    }
    const nowMs = this.#cluster.clock.monotonicMs()
    if (this.#done.size === 0 || nowMs - this.#lastMs < PURGE_EVERY_MS) return
    this.#lastMs = nowMs
    const done = [...this.#done.values()]
    this.#done.clear()
    for (const position of done) void this.#delete(position)
  }

  /** Never rejects, because the next purge also covers these records. */
  async #delete({ topic, partition, offset }: Place & { offset: number }): Promise<void> {
    const { timeoutMs } = this.#cluster.options
    try {
      const { leaderId } = await this.#cluster.leader(topic, partition)
      const topics = [{ name: topic, partitions: [{ partitionIndex: partition, offset }] }]
      await this.#cluster.request(leaderId, deleteRecords, { topics, timeoutMs })
    } catch {
      this.#cluster.suspect(topic)
    }
  }
}
