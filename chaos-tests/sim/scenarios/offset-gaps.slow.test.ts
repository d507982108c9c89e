/**
 * A compacted partition with idle keys, whose offsets are further apart than a segment's index can
 * express (2^31), and above 2^32.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { segmentsOf } from '../observers/disk-contents.ts'
import { Operated } from './operated-cluster.ts'

const TOPIC = 'table'
const SEEDS = seeds(shortOrLong(2, 7), 1)
const GAPS = [2 ** 31 - 3, 2 ** 31 - 2, 2 ** 31 - 1, 2 ** 31, 3e9, 2 ** 32, 2 ** 32 + 1, 2e10]
const SETTINGS = {
  'log.cleanup.policy': 'compact',
  'log.roll.ms': '1000',
  'log.cleaner.backoff.ms': '500',
  'log.cleaner.min.cleanable.ratio': '0.01',
  'log.retention.check.interval.ms': '1000',
  'log.scrub.interval.ms': '1000',
}

/** The offset and value of the last record of each key. */
type Table = Map<string, string>

class Site {
  readonly expected: Table = new Map()
  readonly #all: Operated
  readonly #random: SimRandom

  constructor(all: Operated, random: SimRandom) {
    this.#all = all
    this.#random = random
  }

  /** Gives the only replica the log that billions of updates and their compaction would leave. */
  async prepare(): Promise<void> {
    const all = this.#all
    await all.make(TOPIC, [4])
    await this.write()
    const log = all.node(4).running!.store.get(TOPIC, 0)!
    const { leaderEpoch } = all.partition(TOPIC)!
    for (let count = 0; count < 3; count++) {
      const baseOffset = log.logEndOffset + this.#random.pick(GAPS)
      const keys = [`idle-${count}-a`, `idle-${count}-b`]
      const records = keys.map((key, at) => {
        this.expected.set(key, `${baseOffset + at}:old`)
        return { timestampMs: 1, key: Buffer.from(key), value: Buffer.from('old') }
      })
      const batch = encodeBatch(records, { baseOffset, leaderEpoch })
      log.appendAsFollower(batch, 0, batch.length)
    }
    log.write()
    await all.ask(log.sync())
    await this.cutPower([4])
  }

  async write(): Promise<void> {
    await this.#all.withClient(async (client) => {
      const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
      for (const key of ['hot', `key-${this.expected.size}`, 'hot']) {
        const value = `${this.expected.size}`
        const record = { key: Buffer.from(key), value: Buffer.from(value), partition: 0 }
        const [delivered] = await producer.send(TOPIC, [record])
        this.expected.set(key, `${delivered!.offset}:${value}`)
      }
    })
  }

  async cutPower(ids: readonly number[]): Promise<void> {
    for (const id of ids) this.#all.cluster.powerLoss(this.#all.node(id))
    await this.#all.start(...ids)
  }

  /** Removes adjacent segment files, which together span more offsets than one index holds. */
  async loseSegments(id: number): Promise<void> {
    const all = this.#all
    await all.cluster.sim.runFor(6000)
    all.kill(id)
    const closed = segmentsOf(all.node(id).host.disk, TOPIC, 0).slice(0, -1)
    const first = this.#random.pick([0, 1])
    await all.onDisk(id, async (disk) => {
      for (const path of closed.slice(first, first + 3)) await disk.remove(path)
    })
    await all.start(id)
    await all.cluster.sim.runFor(1000)
    await all.until('the replica is repaired', () => {
      return all.node(id).running!.store.get(TOPIC, 0)!.integrity.holes.length === 0
    })
  }

  read(): Promise<Table> {
    return this.#all.withClient(async (client) => {
      const consumer = new Fetcher(client, { startAt: 'earliest' })
      const endOffset = await consumer.offset(TOPIC, 0, 'latest')
      await consumer.assign([{ topic: TOPIC, partition: 0 }])
      const table: Table = new Map()
      while (consumer.positions()[0]!.offset < endOffset) {
        for (const { key, offset, value } of await consumer.poll()) {
          table.set(`${key}`, `${offset}:${value}`)
        }
      }
      return table
    })
  }
}

describe('chaos-tests/sim: gaps between offsets that exceed an index', () => {
  it('are skipped in a few steps if no replica has them', async () => {
    const scenario = async (all: Operated) => {
      await new Site(all, new SimRandom(1)).prepare()
      await all.cluster.sim.runFor(6000)
      all.kill(4)
      const closed = segmentsOf(all.node(4).host.disk, TOPIC, 0).slice(1, -1)
      await all.onDisk(4, async (disk) => {
        for (const path of closed) await disk.remove(path)
      })
      await all.start(4)
      await all.cluster.sim.runFor(1000)
      const { integrity, repair, logEndOffset } = all.node(4).running!.store.get(TOPIC, 0)!
      assert.ok(integrity.holes.some((hole) => hole.toOffset - hole.fromOffset > 2 ** 31))
      const skippable = [{ fromOffset: 0, toOffset: logEndOffset }]
      for (let step = 0; step < 40; step++) await all.ask(repair.run({ donors: [], skippable }))
      assert.deepEqual(integrity.holes, [])
    }
    await Operated.play('skipped gaps', scenario, { settingsOf: () => SETTINGS })
  })

  for (const seed of SEEDS) {
    it(`are replicated, recovered, compacted and repaired (seed ${seed})`, async () => {
      const random = new SimRandom(seed)
      const scenario = async (all: Operated) => {
        const site = new Site(all, random)
        await site.prepare()
        // Alternate between two replicas, so that each serves the copy that it has built.
        for (const [from, to] of [
          [4, 5],
          [5, 1],
        ] as const) {
          await site.write()
          await all.cluster.sim.runFor(random.pick([0, 12_000]))
          await all.moved(TOPIC, [from, to])
          await site.cutPower(random.pick([[to], [from, to]]))
          if (random.pick([true, false])) await site.loseSegments(to)
          await site.write()
          await all.moved(TOPIC, [to])
          assert.deepEqual(await site.read(), site.expected)
        }
      }
      await Operated.play(`gaps ${seed}`, scenario, { settingsOf: () => SETTINGS })
    })
  }
})
