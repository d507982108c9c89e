/** Reads all partitions of the topics of global tables, outside the consumer group. */

import { UserError } from '../../base/errors.ts'
import { commandOf } from '../../base/shell-command.ts'
import { Fetcher } from '../client/fetcher.ts'
import { QUIET_MS, type RunContext } from './run-context.ts'
import { topicSetting } from './topic-setting.ts'
import { TopicIds } from './topic-watch.ts'

const POLL_MS = 200

export class GlobalReader {
  readonly #run: RunContext
  readonly #consumer: Fetcher
  readonly #ids: TopicIds

  constructor(run: RunContext) {
    this.#run = run
    this.#ids = new TopicIds(run.cluster, run.tasks.globals.topics)
    this.#consumer = new Fetcher(run.cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      retryTimeoutMs: QUIET_MS,
      lane: 'global',
    })
  }

  /** Reads the rows that the topics have now. Throws UserError, KafkaError or ClientError. */
  async catchUp(): Promise<void> {
    await this.#assign()
    for (const topic of this.#run.tasks.globals.topics) await this.#checkCompacted(topic)
    const ends = await Promise.all(
      this.#consumer.positions().map(({ topic, partition }) => {
        return this.#consumer.offset(topic, partition, 'latest')
      }),
    )
    while (this.#consumer.positions().some(({ offset }, at) => offset < ends[at]!)) {
      await this.#read()
    }
  }

  /** Waits briefly for changes and applies them. Returns false if there were none. */
  async poll(): Promise<boolean> {
    await this.#assign()
    return this.#read()
  }

  async #read(): Promise<boolean> {
    const records = await this.#consumer.poll()
    for (const topic of this.#ids.takeRecreated()) await this.#run.tasks.globals.clear(topic)
    await this.#run.tasks.globals.apply(records)
    return records.length > 0
  }

  /** Adds the partitions that are not being read yet. */
  async #assign(): Promise<void> {
    const known = this.#consumer.positions()
    const added: { topic: string; partition: number }[] = []
    for (const topic of this.#run.tasks.globals.topics) {
      const { length } = (await this.#run.cluster.topic(topic)).partitions
      const from = known.filter((one) => one.topic === topic).length
      for (let partition = from; partition < length; partition++) added.push({ topic, partition })
    }
    if (added.length === 0) return
    await this.#consumer.assign([...known, ...added])
  }

  /** A global table has no changelog, so a start would not find the rows that retention deletes. */
  async #checkCompacted(topic: string): Promise<void> {
    const policy = await topicSetting(this.#run.cluster, topic, 'cleanup.policy')
    if (policy === 'compact') return
    let reason = `has cleanup.policy=${policy}`
    if (policy == null) {
      const own = this.#consumer.positions().filter((one) => one.topic === topic)
      const starts = own.map((one) => this.#consumer.offset(topic, one.partition, 'earliest'))
      if ((await Promise.all(starts)).every((offset) => offset === 0)) return
      reason = 'has lost records, and its policy cannot be read without the DescribeConfigs ACL'
    }
    const flags = ['--config', 'cleanup.policy=compact']
    throw new UserError(
      `a global table needs a compacted topic, but ${topic} ${reason}. Write any deleted rows ` +
        `again after you run: ${commandOf('npx odradek topic alter', [topic], flags)}`,
      1,
      { code: 'conflict' },
    )
  }
}
