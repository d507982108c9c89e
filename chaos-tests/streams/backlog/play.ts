/**
 * Runs a random program on a simulated cluster. It starts on a backlog, receives live traffic on
 * skewed partitions, and its instances are killed. Its results must equal brute force.
 */
import assert from 'node:assert/strict'
import type { SimRandom } from '../../../base/sim/random.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { app } from '../../../libraries/streams/app.ts'
import {
  DISORDER_MS,
  KEYS,
  LAST_MS,
  PRICE_EVERY_MS,
  Program,
  priceOf,
  type Row,
  rateOf,
} from './programs.ts'
import { Site, type Written } from './site.ts'

const STEPS = 4
const SEND_EVERY_MS = 300
const PARTITIONS_MAX = 4
const PRICES_TO_MS = 400_000

/** The traffic of one topic. Each partition has its own event time, and one may stay empty. */
class Traffic {
  readonly rows: Row[] = []
  readonly #site: Site
  readonly #topic: string
  readonly #random: SimRandom
  readonly #isTimeInValue: boolean
  readonly #disorderMs: number
  readonly #timesMs: number[]
  readonly #reachedMs: number[] = []

  constructor(site: Site, topic: string, partitions: number, random: SimRandom, program: Program) {
    this.#site = site
    this.#topic = topic
    this.#random = random
    this.#isTimeInValue = program.isTimeInValue
    this.#disorderMs = program.disorderMs
    const used = random.chance(0.25) ? partitions - 1 : partitions
    this.#timesMs = Array.from({ length: used }, () => DISORDER_MS + random.below(100_000))
  }

  /** Sends up to `count` records to each partition. */
  send(count: number): Promise<void> {
    const random = this.#random
    const records = this.#timesMs.flatMap((_, partition) => {
      return Array.from({ length: random.between(1, count) }, () => {
        this.#timesMs[partition]! += random.between(PARTITIONS_MAX, 1000)
        const nearMs = this.#timesMs[partition]! - random.between(0, this.#disorderMs * 0.9)
        const atMs = nearMs - (nearMs % PARTITIONS_MAX) + partition
        assert.ok(atMs < PRICES_TO_MS)
        const orderMs = Math.max(atMs, this.#reachedMs[partition] ?? 0)
        this.#reachedMs[partition] = orderMs
        const row = { key: 'any', n: 1 + random.below(1000), atMs, orderMs }
        this.rows.push(row)
        return this.#record(row, partition)
      })
    })
    return this.#site.send(this.#topic, records)
  }

  /** Sends a record to each partition that is late enough to close every window. */
  end(): Promise<void> {
    const row = { key: 'any', n: 0, atMs: 2 * LAST_MS }
    return this.#site.send(
      this.#topic,
      this.#timesMs.map((_, at) => this.#record(row, at)),
    )
  }

  #record({ key, n, atMs }: Omit<Row, 'orderMs'>, partition: number): Written {
    return { key, value: { n, atMs }, partition, timestampMs: this.#isTimeInValue ? 5 : atMs }
  }
}

async function disturb(site: Site, random: SimRandom, start: (name: string) => Promise<unknown>) {
  await start('machine-0')
  for (let step = 1; step <= STEPS; step++) {
    await site.runFor(random.between(1, 1200))
    const name = random.pick([...site.running.keys()])
    const act = random.pick(['start', 'stop', 'kill', 'restart'] as const)
    if (act === 'stop') await site.stop(name)
    if (act === 'kill' || act === 'restart') site.kill(name)
    if (act === 'restart') await start(name)
    if (act === 'start' || site.running.size === 0) await start(`machine-${step}`)
  }
}

export function playBacklog(seed: number): Promise<void> {
  return Site.play(`backlog ${seed}`, async (site) => {
    const random = site.all.cluster.sim.random.split('backlog')
    const program = new Program(random)
    site.lines.push(`seed ${seed}: ${program}`)
    const partitions = random.between(2, PARTITIONS_MAX)
    for (const name of ['events', 'others', 'prices', 'results'])
      await site.create(name, partitions)
    await site.create('rates', partitions, { 'cleanup.policy': 'compact' })
    const keys = Array.from({ length: KEYS }, (_, at) => `k${at}`)
    await site.write(
      'rates',
      keys.map((key) => ({ key, value: rateOf(key), timestampMs: 0 })),
    )
    for (let timestampMs = 0; timestampMs < PRICES_TO_MS; timestampMs += PRICE_EVERY_MS) {
      await site.write(
        'prices',
        keys.map((key) => ({ key, value: priceOf(key, timestampMs), timestampMs })),
      )
    }
    // A small limit makes the sort buffers use their files.
    site.sortBytes = random.pick([0, 2000, undefined])
    site.produceDelayMs = random.pick([0, 200])
    const traffic = ['events', 'others'].map((name) => {
      return new Traffic(site, name, partitions, random.split(name), program)
    })
    for (const one of traffic) await site.all.ask(one.send(300))
    let { isLive } = program
    const live = traffic.map(async (one) => {
      for (; isLive; await site.client.pause(SEND_EVERY_MS)) await one.send(3)
      await one.end()
    })
    if (!isLive) await site.all.ask(Promise.all(live))
    const build = (client: Cluster) => app('random', (t) => program.build(t, client))
    await disturb(site, random, (name) => site.start(name, build))
    isLive = false
    await site.all.ask(Promise.all(live))
    const expected = program.compute(traffic[0]!.rows, traffic[1]!.rows).map(String).sort()
    const found = (await site.read('results', expected.length)).map(String).sort()
    // A left join rightly drops the records of its right side that have no match.
    const drops = site.events.filter(({ event, operator, reason }) => {
      return event === 'streams.records_dropped' && (operator !== 'pairs' || reason !== 'unmatched')
    })
    assert.deepEqual(drops, [])
    assert.deepEqual(found, expected)
  })
}
