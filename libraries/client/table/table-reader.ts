/** Reads whole compacted topics, for `client.table` and the global tables of streams. */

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
    for (const topic of this.#options.topics) await this.#checkCompacted(topic)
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
    const known = this.fetcher.positions()
    const added: { topic: string; partition: number }[] = []
    for (const topic of this.#options.topics) {
      const { length } = (await this.#cluster.topic(topic)).partitions
      const from = known.filter((one) => one.topic === topic).length
      for (let partition = from; partition < length; partition++) added.push({ topic, partition })
    }
    if (added.length === 0) return
    await this.fetcher.assign([...known, ...added])
  }

  /** The table has no changelog, so a start would not find the rows that retention deletes. */
  async #checkCompacted(topic: string): Promise<void> {
    const policy = await topicSetting(this.#cluster, topic, 'cleanup.policy')
    if (policy === 'compact' || policy === undefined) return
    const flags = ['--config', 'cleanup.policy=compact']
    throw new UserError(
      `${this.#options.what} needs a compacted topic, but ${topic} has cleanup.policy=${policy}. ` +
        'Write any deleted rows again after you run: ' +
        commandOf('npx odradek topic alter', [topic], flags),
      1,
      { code: 'conflict' },
    )
  }
}
