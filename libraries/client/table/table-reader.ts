/** Reads all partitions of topics, for tables, feeds and the global tables of streams. */

import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { topicSetting } from '../admin/topic-setting.ts'
import type { Cluster } from '../cluster.ts'
import { type ConsumedRecord, Fetcher, type FetcherOptions } from '../fetcher.ts'

const POLL_MS = 200

export interface TableReaderOptions extends Omit<FetcherOptions, 'startAt' | 'isolation'> {
  readonly topics: readonly string[]
  /** The subject of error messages, such as 'a global table'. */
  readonly what: string
  /** How long the rows must be retained, or Infinity. Undefined for a caller without a TTL. */
  readonly ttlMs?: number
  /** Skips the records before this time. The topics then need not be compacted. */
  readonly sinceMs?: number
  /** Called after each poll, also without records. */
  readonly apply: (records: readonly ConsumedRecord[]) => Promise<void>
}

export class TableReader {
  readonly fetcher: Fetcher
  readonly #cluster: Cluster
  readonly #options: TableReaderOptions

  constructor(cluster: Cluster, options: TableReaderOptions) {
    this.#cluster = cluster
    this.#options = options
    this.fetcher = new Fetcher(cluster, {
      ...options,
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
    })
  }

  /**
   * Reads the rows that the topics have now, up to the end offsets that `lookup` finds. Throws
   * UserError, KafkaError or ClientError.
   */
  async catchUp(lookup = this.fetcher): Promise<void> {
    await this.#assign()
    const { topics, sinceMs } = this.#options
    if (sinceMs === undefined) for (const topic of topics) await this.#checkCompacted(topic)
    const ends = await Promise.all(
      this.fetcher.positions().map((one) => lookup.offset(one.topic, one.partition, 'latest')),
    )
    while (this.fetcher.positions().some(({ offset }, at) => offset < ends[at]!)) {
      await this.#read()
    }
  }

  /** Waits briefly for changes and applies them. Returns false if there were none. */
  async poll(): Promise<boolean> {
    await this.#assign()
    return this.#read()
  }

  async #read(): Promise<boolean> {
    const records = await this.fetcher.poll()
    await this.#options.apply(records)
    return records.length > 0
  }

  /** Adds the partitions that are not being read yet. */
  async #assign(): Promise<void> {
    const { topics, sinceMs } = this.#options
    const known = this.fetcher.positions()
    const added: { topic: string; partition: number; offset: number | undefined }[] = []
    for (const topic of topics) {
      const { length } = (await this.#cluster.topic(topic)).partitions
      const from = known.filter((one) => one.topic === topic).length
      // A partition that is added later is read whole, whatever its timestamps are.
      const starts = from > 0 || sinceMs === undefined ? [] : await this.#since(topic, length)
      for (let partition = from; partition < length; partition++)
        added.push({ topic, partition, offset: starts[partition] })
    }
    if (added.length === 0) return
    await this.fetcher.assign([...known, ...added])
  }

  async #since(topic: string, count: number): Promise<number[]> {
    const partitions = Array.from({ length: count }, (_, partition) => partition)
    // In this order, a record that arrives between the lookups is not skipped.
    const ends = await this.fetcher.offsets(topic, partitions, 'latest')
    const found = await this.fetcher.offsets(topic, partitions, this.#options.sinceMs!)
    return found.map((offset, at) => (offset === -1 ? ends[at]! : Math.min(offset, ends[at]!)))
  }

  /** The table has no changelog, so a start would not find the rows that retention deletes. */
  async #checkCompacted(topic: string): Promise<void> {
    const { what, ttlMs } = this.#options
    const policy = await topicSetting(this.#cluster, topic, 'cleanup.policy')
    if (policy === 'compact' || policy === undefined) return
    const conflict = (text: string, ...settings: string[]) => {
      const flags = settings.flatMap((setting) => ['--config', setting])
      const command = commandOf('npx odradek topic alter', [topic], flags)
      const remedy = `Write any deleted rows again after you run: ${command}`
      return new UserError(`${text}. ${remedy}`, 1, { code: 'conflict' })
    }
    if (!policy.includes('compact') || (ttlMs ?? Infinity) === Infinity) {
      const or = policy.includes('compact') && ttlMs !== undefined ? ' or the option ttl' : ''
      const text = `${what} needs a compacted topic${or}, but ${topic} has cleanup.policy=${policy}`
      throw conflict(text, 'cleanup.policy=compact')
    }
    for (const [setting, needed] of [
      ['retention.ms', ttlMs!],
      ['retention.bytes', -1],
    ] as const) {
      const limit = Number((await topicSetting(this.#cluster, topic, setting)) ?? -1)
      if (limit < 0 || (needed > 0 && limit >= needed)) continue
      const text = `${topic} has ${setting}=${limit}, which can delete rows before their ttl ends`
      throw conflict(text, `${setting}=${needed}`)
    }
  }
}
