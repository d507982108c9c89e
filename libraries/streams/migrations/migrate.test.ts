/** Crashes the migration of generated changelogs after each of its records. */
import assert from 'node:assert/strict'
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import { app, json, topic } from '../app.ts'
import { changelogOf, type Definition, inputsOf } from '../graph/definition.ts'
import { metadataOf, progressIn } from '../offset-metadata.ts'
import type { Position } from '../partition.ts'
import type { StoredValue, StoreSource } from '../state/committed-store.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { querySourceOf } from '../stores/foreign-records.ts'
import { SchemaWaiter } from '../stores/schema-codecs.ts'
import { migrate } from './migrate.ts'
import type { MigrationAccess } from './step.ts'

type Entry = readonly [key: string, value: string | null, timestampMs: number]

const SPELLINGS = ['{"id":#}', '{"id": #}', '{"\\u0069d":#}', '{"id":#.0}']
const spelled = (id: number, at: number) => SPELLINGS[at]!.replace('#', String(id))
/** Like a schema, this codec ignores the fields that it does not know. */
const value = {
  ...json<object>(),
  decode: (bytes: Buffer) => ({ name: JSON.parse(`${bytes}`).name }),
}
const topicOf = (name: string) => topic(name, { key: json<unknown>(), value })
const shopOf = (handlers: readonly string[]) =>
  app('shop', (t) => {
    const options = { state: json<number>(), onTimer() {} }
    for (const name of handlers) t.each(name, topicOf('in'), options, () => {})
    t.table('rows', topicOf('people'))
  })
const shop = shopOf(['count'])
const [STATE, TIMERS, ROWS] = ['count', 'count-timers', 'rows'].map((name) => {
  return changelogOf('shop', name)
}) as [string, string, string]
const CRASH = new Error('crash')

/** One partition of each topic, and the metadata of its committed offset. */
class Topics {
  readonly events: string[] = []
  readonly metadata = new Map<string, string>()
  openCount = 0
  commitCount = 0
  /** The number of records after which a commit crashes, as it can without a transaction. */
  recordsLeft = Infinity
  readonly #logs = new Map<string, Entry[]>()

  logOf(name: string): Entry[] {
    return this.#logs.getOrInsert(name, [])
  }

  async restore({ changelog, rewrite }: StoreSource, end?: number): Promise<MemoryStore> {
    const rows = new MemoryStore()
    for (const [key, value, timestampMs] of this.logOf(changelog).slice(0, end)) {
      const record = { key: bytesOf(key), value: value && bytesOf(value), headers: [] }
      const own = rewrite ? (await rewrite(record as unknown as ConsumedRecord)).key! : record.key
      rows.write(new Map([[textOf(own), value === null ? null : { value, timestampMs }]]))
    }
    return rows
  }

  async rowsOf(changelog: string): Promise<ReadonlyMap<string, StoredValue>> {
    return (await this.restore({ name: changelog, changelog })).rows
  }

  async migrate(definition: Definition = shop): Promise<Position[]> {
    const access: MigrationAccess = {
      open: (source, _, end) => {
        this.openCount++
        return this.restore(source, end)
      },
      commit: async (outputs) => {
        this.commitCount++
        for (const { topic: name, record } of outputs) {
          if (this.recordsLeft-- === 0) throw CRASH
          const [key, value] = [record.key, record.value].map((one) => one && Buffer.from(one))
          this.logOf(name).push([textOf(key!), value ? textOf(value) : null, record.timestampMs!])
        }
        return new Map()
      },
      backupOf: () => ROWS,
      isCompacted: () => false,
      isEmpty: async ({ changelog }) => this.logOf(changelog).length === 0,
      topology: {},
      log: (_, { event }) => void this.events.push(event),
      waiter: new SchemaWaiter(() => {}),
      topologyKeys: async () => new Set(),
    }
    const positions = []
    for (const name of inputsOf(definition)) {
      const at = { topic: name, partition: 0, offset: this.logOf(name).length }
      const committed = { ...at, ...progressIn(this.metadata.get(name)) }
      positions.push(await migrate(access, definition, committed))
      this.metadata.set(name, metadataOf('id', positions.at(-1)!))
    }
    return positions
  }
}

/** Returns topics as release 0.2.0 leaves them, and the entries that a migration must produce. */
function generated(seed: number) {
  const random = new SimRandom(`migration ${seed}`)
  const topics = new Topics()
  const expected = new Map([STATE, TIMERS, ROWS].map((name) => [name, new Map()]))
  for (let id = 0; id < 6; id++) {
    const [key, timestampMs] = [spelled(id, random.below(4)), random.below(1000)]
    const store = (name: string, value: string, migrated = value) => {
      topics.logOf(name).push([key, value, timestampMs])
      expected.get(name)!.set(spelled(id, 0), { value: migrated, timestampMs })
    }
    for (const name of [STATE, TIMERS]) if (random.chance(0.7)) store(name, `${random.below(99)}`)
    const whole = `{"name":"n${id}","city":"c${id}"}`
    topics.logOf('people').push([key, whole, timestampMs])
    // Rows that it processed have their own key, and those that it copied are whole.
    store(ROWS, key === spelled(id, 0) ? `{"name":"n${id}"}` : whole, whole)
  }
  return { topics, expected }
}

describe('libraries/streams/migrations', () => {
  for (const seed of seeds(shortOrLong(5, 50))) {
    it(`completes after a crash at any record, with seed ${seed}`, async () => {
      for (let count = 0, isDone = false; !isDone; count++) {
        const { topics, expected } = generated(seed)
        topics.recordsLeft = count
        isDone = await topics.migrate().then(
          () => true,
          (error) => (error === CRASH ? false : Promise.reject(error)),
        )
        await topics.migrate()
        for (const [name, rows] of expected) assert.deepEqual(await topics.rowsOf(name), rows)
      }
    })
  }

  it('leaves changelogs in which a query finds every key', async () => {
    const { topics, expected } = generated(1)
    await topics.migrate()
    const { store } = shop.parts[0]!.stores.find((node) => node.store!.name === 'count')!
    const copy = await topics.restore(querySourceOf(store!, new SchemaWaiter(() => {})))
    assert.deepEqual(copy.rows, expected.get(STATE))
  })

  it('opens no store again, until another store is part of the program', async () => {
    const { topics } = generated(1)
    await topics.migrate()
    topics.openCount = 0
    await topics.migrate()
    assert.equal(topics.openCount, 0)
    const changelog = changelogOf('shop', 'returned')
    topics.logOf(changelog).push([spelled(1, 1), '1', 0])
    await topics.migrate(shopOf(['count', 'returned']))
    assert.deepEqual([...(await topics.rowsOf(changelog)).keys()], [spelled(1, 0)])
  })

  it('commits a large store in parts', async () => {
    const topics = new Topics()
    for (let id = 0; id < 100; id++) topics.logOf(STATE).push([spelled(id, 1), '1'.repeat(5e4), 0])
    await topics.migrate()
    assert.equal(topics.commitCount, 3)
    assert.ok([...(await topics.rowsOf(STATE)).keys()].every((key) => !key.includes(' ')))
  })

  it('keeps the separate state of equal keys', async () => {
    const topics = new Topics()
    topics.logOf(STATE).push([spelled(1, 1), '1', 0], [spelled(1, 2), '2', 0])
    await assert.rejects(topics.migrate(), /separate state/)
    const [position] = await topics.migrate({ ...shop, accepted: ['count'] })
    assert.deepEqual(position!.withEqualKeys, ['count'])
    const values = [...(await topics.rowsOf(STATE)).values()].map(({ value }) => value)
    assert.deepEqual(values.sort(), ['1', '2'])
  })

  for (const later of [null, '{"name":"new"}']) {
    it(`does not bring back a row that was ${later ? 'updated' : 'deleted'} since`, async () => {
      const topics = new Topics()
      const old: Entry = [spelled(1, 1), '{"name":"old"}', 0]
      topics.logOf('people').push(old, [spelled(1, 1), later, 1])
      topics.logOf(ROWS).push(old, [spelled(1, 0), later, 1])
      await assert.rejects(topics.migrate(), /give the table a new name/)
      await topics.migrate({ ...shop, accepted: ['rows'] })
      assert.equal((await topics.rowsOf(ROWS)).get(spelled(1, 0))?.value, later ?? undefined)
    })
  }
})
