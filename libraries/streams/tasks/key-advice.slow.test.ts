/** Runs the code that the error for a misplaced key prints, and checks the results after that. */
import assert from 'node:assert/strict'
import { app, type Builder, bytes, type Codec, json, string, type Table, topic } from '../app.ts'
import { type Driver, driver } from '../testing/driver.ts'

const OPTIONS = { partitions: 6 }
const IDS = Array.from({ length: 20 }, (_, id) => id)
const DELETED = 3
/** Unwraps the keys of Kafka Connect, whose schema takes part in their hash. */
const key: Codec<number> = {
  name: 'connect',
  encode: (id) => Buffer.from(JSON.stringify({ payload: { id } })),
  decode: (text) => JSON.parse(`${text}`).payload.id,
}
const keyed = (name: string) => topic(name, { key, value: json<number>() })
const raw = (name: string) => topic(name, { key, value: bytes })
const [people, orders, copy, out] = [keyed('people'), keyed('orders'), keyed('copy'), keyed('out')]
const row = (_: number, found: number) => found

type Join = (
  t: Builder,
  rows: Table<number, number>,
  name: string,
) => { to(topic: typeof out): void }
const ordersOf = (t: Builder) => t.table('orders', orders)
/** Each program, and whether it sends records to the partitions in which their rows belong. */
const PROGRAMS: Record<string, readonly [Join, boolean]> = {
  'the right of joinBy': [
    (t, rows, name) =>
      ordersOf(t)
        .joinBy(name, rows, (id) => id, row)
        .updates(),
    true,
  ],
  'a derived right of joinBy': [
    (t, rows, name) =>
      ordersOf(t)
        .joinBy(
          name,
          rows.filter(`${name}-all`, () => true),
          (id) => id,
          row,
        )
        .updates(),
    true,
  ],
  'the left of joinBy': [
    (t, rows, name) => rows.joinBy(name, ordersOf(t), (id) => id, row).updates(),
    false,
  ],
  'a table join': [(t, rows, name) => ordersOf(t).join(name, rows, row).updates(), false],
  'a lookup': [(t, rows) => t.stream(orders).lookup(rows, row), false],
  'a lookup after keyBy': [
    (t, rows) =>
      t
        .stream(orders)
        .keyBy('by-id', (id) => id, key)
        .lookup(rows, row),
    true,
  ],
}

async function writePeople(d: Driver) {
  const written = topic('people', { key: string, value: json<number>() })
  const keyOf = (id: number) => JSON.stringify({ schema: { name: 'people.Key' }, payload: { id } })
  for (const id of IDS) await d.send(written, keyOf(id), id)
  await d.send(written, keyOf(DELETED), null)
}

describe('the advice for misplaced keys', () => {
  for (const [name, [join, isRepartitioned]] of Object.entries(PROGRAMS)) {
    const start = async (options: { partitioner?: 'any' }) => {
      const shop = app('shop', (t) => join(t, t.table('rows', people, options), 'joined').to(out))
      const d = driver(shop, OPTIONS)
      return { d, advice: await writePeople(d).then(() => '', String) }
    }

    it(`gives the right result for ${name}`, async () => {
      const { d, advice } = await start({})
      assert.equal(advice.includes('declare that'), !isRepartitioned)
      const [code] = /t\.table\(.*?\)(?=[.,] (or|If))/.exec(advice)!
      const advised = new Function('t', 'people', 'copy', `return ${code}`)
      if (code.endsWith('.to(copy)')) {
        const copier = driver(
          app('copier', (t) => advised(t, raw('people'), raw('copy'))),
          OPTIONS,
        )
        await writePeople(copier)
        assert.deepEqual(copier.log, [])
        await d.upgrade(app('shop', (t) => join(t, t.table('rows-2', copy), 'joined-2').to(out)))
        for (const one of copier.readRecords(copy))
          await d.send(copy, one.key, one.value, { partition: one.partition })
      } else {
        await d.upgrade(app('shop', (t) => join(t, advised(t, people), 'joined').to(out)))
        await writePeople(d)
      }
      for (const id of IDS) await d.send(orders, id, id)
      const results = new Map(d.read(out).map((one) => [one.key, one.value]))
      assert.deepEqual(
        IDS.map((id) => results.get(id) ?? null),
        IDS.map((id) => (id === DELETED ? null : id)),
      )
    })

    it(`is ${isRepartitioned ? 'not ' : ''}hidden by 'any' for ${name}`, async () => {
      assert.equal((await start({ partitioner: 'any' })).advice !== '', isRepartitioned)
    })
  }
})
