/** Warns of records that are already older than their topic's retention when they are written. */
import { commandOf } from '../../../base/shell-command.ts'
import type { Cluster } from '../cluster.ts'
import { allows, topicOperations } from './authorized-operations.ts'
import { remoteRequests } from './requests.ts'
import { readConfigs } from './setup.ts'

/** Only a record of at least this age makes it worth reading the topic's settings. */
const OLD_MS = 3_600_000

export class ExpiredRecords {
  readonly #cluster: Cluster
  readonly #warn: (line: string, topic: string) => void
  /** The age at which records expire. It is infinite if they never do, or after the warning. */
  readonly #limitsMs = new Map<string, number>()

  constructor(cluster: Cluster, warn: (line: string, topic: string) => void) {
    this.#cluster = cluster
    this.#warn = warn
  }

  /** Checks the oldest timestamp that has just been written to a topic. Never rejects. */
  async check(topic: string, timestampMs: number): Promise<void> {
    const ageMs = this.#cluster.clock.nowMs() - timestampMs
    if (timestampMs < 0 || ageMs <= (this.#limitsMs.get(topic) ?? OLD_MS)) return
    this.#limitsMs.set(topic, Infinity)
    const retentionMs = await this.#retentionMs(topic).catch(() => Infinity)
    if (ageMs <= retentionMs) {
      this.#limitsMs.set(topic, retentionMs)
      return
    }
    this.#warn(
      `records in ${topic} have timestamps from ${new Date(timestampMs).toISOString()}, which is ` +
        `beyond its retention.ms of ${retentionMs}, so the next retention check can delete them; ` +
        `to keep them, run ` +
        `\`${commandOf('odradek topic alter', [topic], ['--config', 'retention.ms=-1'])}\``,
      topic,
    )
  }

  async #retentionMs(name: string): Promise<number> {
    // A producer need not have this permission, and a denied request would appear in the audit log.
    const operations = await topicOperations(remoteRequests(this.#cluster), [name])
    if (!allows(operations.get(name), 'describeConfigs')) return Infinity
    const configs = await readConfigs(this.#cluster, { topic: name })
    const setting = (key: string) => configs.get(key)?.value ?? ''
    const retentionMs = Number(setting('retention.ms') || -1)
    const isLimited = retentionMs >= 0 && setting('cleanup.policy').includes('delete')
    const isRestamped = setting('message.timestamp.type') === 'LogAppendTime'
    return isLimited && !isRestamped ? retentionMs : Infinity
  }
}
