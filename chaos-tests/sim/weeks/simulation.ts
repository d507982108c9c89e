/**
 * Takes a cluster with default settings through weeks, and compares what its groups receive with
 * what was sent. The comparison is exact: no record may be lost, skipped, repeated or reordered.
 *
 * Each day, producers that may have been idle for days send bursts, some with old timestamps, while
 * a node fails. Partitions are added, and groups pause. At night all nodes are suspended, because
 * simulating their heartbeats would take minutes for each day.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import type { NewRecord } from '../../../base/wire/batch/records.ts'
import { adminOf } from '../../../libraries/client/admin/admin.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { growCopy } from '../../../libraries/client/admin/topics.ts'
import type { Admin } from '../../../libraries/client/admin/types.ts'
import { Operated } from '../scenarios/operated-cluster.ts'
import { catchUp, readToEnd } from './group-reader.ts'
import { PipeliningProducer } from './pipelining-producer.ts'

const MINUTE_MS = 60_000
const DAY_MS = 1440 * MINUTE_MS
/** Retention and a segment last for a week each, and the daily checks can add a few days. */
const ERASED_AFTER_DAYS = 18
/** Longer than the interval of every periodic check. */
const LONG_DAY_MS = 11 * MINUTE_MS
const PRODUCERS = 3

interface Entry {
  readonly key: string
  /** Null is a tombstone. */
  readonly value: string | null
}

interface Sent extends Entry {
  readonly day: number
}

interface Topic {
  readonly name: string
  readonly configs: Readonly<Record<string, string>>
  readonly pauseDaysMax: number
  partitions: number
  readonly sent: Sent[][]
  /** What its group has received, by partition. */
  readonly received: Entry[][]
  pausedToDay: number
}

function topicOf(name: string, configs: Topic['configs'], pauseDaysMax: number): Topic {
  return { name, configs, pauseDaysMax, partitions: 1, sent: [[]], received: [[]], pausedToDay: 0 }
}

const entryOf = (record: { key: unknown; value: unknown }): Entry => ({
  key: String(record.key),
  value: record.value === null ? null : String(record.value),
})

function tableOf(records: readonly Entry[]): Map<string, string> {
  const table = new Map<string, string>()
  for (const { key, value } of records) {
    if (value === null) table.delete(key)
    else table.set(key, value)
  }
  return table
}

class Weeks {
  readonly #all: Operated
  readonly #random: SimRandom
  readonly #producers: PipeliningProducer[] = []
  readonly #events = topicOf('events', {}, 6)
  readonly #ledger = topicOf('ledger', { 'retention.ms': '-1' }, 15)
  readonly #table = topicOf('table', { 'cleanup.policy': 'compact' }, 6)
  readonly #topics = [this.#events, this.#ledger, this.#table]
  #day = 0
  #count = 0

  constructor(all: Operated, random: SimRandom) {
    this.#all = all
    this.#random = random
  }

  async play(days: number): Promise<void> {
    const all = this.#all
    await this.#administer((admin) =>
      admin.createTopics(this.#topics.map(({ name, configs }) => ({ name, configs }))),
    )
    while (this.#producers.length < PRODUCERS) {
      this.#producers.push(new PipeliningProducer(await all.newProducerId()))
    }
    for (const topic of this.#topics) await this.#read(topic)
    for (; this.#day < days; this.#day++) {
      const isLast = this.#day === days - 1
      await all.runFor(isLast || this.#random.chance(0.15) ? LONG_DAY_MS : 5000)
      await this.#untilHealthy()
      for (const topic of this.#topics) await this.#growAndWrite(topic)
      await this.#untilHealthy()
      for (const topic of this.#topics) {
        if (isLast || this.#day >= topic.pausedToDay) await this.#read(topic)
      }
      await this.#checkRetention()
      for (const { host } of all.cluster.nodes) host.freeze()
      await all.runFor(DAY_MS)
      for (const { host } of all.cluster.nodes) host.thaw()
    }
  }

  #administer(run: (admin: Admin) => Promise<unknown>): Promise<unknown> {
    return this.#all.withClient((client) => run(adminOf(client, this.#random)))
  }

  #untilHealthy(): Promise<void> {
    const all = this.#all
    return all.until('all replicas are in sync', () => {
      const topics = [...(all.image?.topics.values() ?? [])]
      const partitions = topics.flatMap((topic) => topic.partitions)
      const isInSync = partitions.every(({ isr, replicas }) => isr.length === replicas.length)
      return topics.length > 0 && isInSync && all.cluster.nodes.every(({ running }) => running)
    })
  }

  async #growAndWrite(topic: Topic): Promise<void> {
    const [all, random] = [this.#all, this.#random]
    if (random.chance(0.1)) {
      // Kafka's tools grow a compacted topic too, which our admin client rejects.
      const count = ++topic.partitions
      await all.withClient((client) => growCopy(remoteRequests(client), topic.name, count))
      topic.sent.push([])
      topic.received.push([])
    }
    for (const producer of this.#producers) {
      if (!random.chance(0.4)) continue
      const index = random.chance(0.5) ? topic.partitions - 1 : random.below(topic.partitions)
      const records = this.#burst(topic, index)
      const lostCount = random.pick([0, 0, 1, 3])
      const client = all.connect()
      const sending = producer.send(client, { topic: topic.name, index }, records, lostCount)
      const hasFailure = random.chance(0.1)
      if (hasFailure) await this.#fail()
      await all.ask(sending.then(() => client.close()))
      if (hasFailure) await this.#untilHealthy()
    }
  }

  #burst(topic: Topic, index: number): NewRecord[] {
    const random = this.#random
    const { clock } = this.#all.cluster.clientWorld('producers')
    const timestampMs = clock.nowMs() - random.pick([0, 0, 8, 400]) * DAY_MS
    return Array.from({ length: 5 }, () => {
      const key = `${index}-${random.below(6)}`
      const value = topic === this.#table && random.chance(0.3) ? null : `${++this.#count}`
      topic.sent[index]!.push({ day: this.#day, key, value })
      return {
        timestampMs,
        key: Buffer.from(key),
        value: value === null ? null : Buffer.from(value),
      }
    })
  }

  /** One node is killed, loses power or loses its disk, and returns. */
  async #fail(): Promise<void> {
    const [all, random] = [this.#all, this.#random]
    await all.runFor(random.below(20))
    const node = random.pick(all.cluster.nodes)
    all.cluster[random.pick(['kill', 'powerLoss', 'wipe'] as const)](node)
    await all.runFor(random.pick([100, 3000]))
    await all.start(node.id)
  }

  async #read(topic: Topic): Promise<void> {
    const { name, sent, received } = topic
    for (const record of await catchUp(this.#all, `${name}-readers`, topic)) {
      received[record.partition]!.push(entryOf(record))
    }
    const view = (all: Entry[]): unknown =>
      topic === this.#table ? tableOf(all) : all.map(entryOf)
    const what = `the group of ${name} on day ${this.#day}`
    assert.deepEqual(received.map(view), sent.map(view), what)
    const pauseDays = this.#random.chance(0.3) ? this.#random.between(2, topic.pauseDaysMax) : 1
    topic.pausedToDay = this.#day + pauseDays
  }

  /** A record is kept for a week after its append, and no failure renews its time. */
  async #checkRetention(): Promise<void> {
    const { name, sent } = this.#events
    const starts = sent.map(() => undefined)
    const { records } = await readToEnd(this.#all, name, starts, 'earliest')
    const kept = new Set(records.map(({ value }) => String(value)))
    for (const { day, value } of sent.flat()) {
      const age = this.#day - day
      if (age < 7) assert.ok(kept.has(value!), `record ${value} is gone after ${age} days`)
      if (age > ERASED_AFTER_DAYS)
        assert.ok(!kept.has(value!), `record ${value} is ${age} days old`)
    }
  }
}

export function simulateWeeks(seed: number, days: number): Promise<void> {
  const random = new SimRandom(seed)
  const nodes = random.pick([3, 3, 4])
  return Operated.play(`weeks ${seed}`, (all) => new Weeks(all, random).play(days), { nodes })
}
