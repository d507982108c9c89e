import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED, shortOrLong } from '../../base/testing/test-run.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import { ALL_TIME, isWithin, type TimeRange } from '../client/time-range.ts'
import { memoryLimitMb } from './duckdb.ts'
import { FieldUsage } from './field-usage.ts'
import { RecordDecoder } from './record-decoder.ts'
import { tokensOf } from './tokens.ts'
import { TopicTable } from './topic-table.ts'

describe('cli/sql/topic-table', () => {
  let instance: DuckDBInstance
  let connection: DuckDBConnection
  let folder: string
  let tableCount = 0
  before(async () => {
    instance = await DuckDBInstance.create(':memory:', { threads: '1' })
    connection = await instance.connect()
    folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
  })
  after(() => {
    connection.closeSync()
    instance.closeSync()
    rmSync(folder, { recursive: true })
  })

  async function newTable(sql = 'select n, rare from t'): Promise<TopicTable> {
    const prefix = join(folder, `${tableCount++}-`)
    const decoder = new RecordDecoder(
      undefined,
      await FieldUsage.of(connection, sql, await tokensOf(connection, sql)),
    )
    return new TopicTable({ topic: 't', prefix, decoder, isLatest: false })
  }
  function recordAt(offset: number, text: string | null): ConsumedRecord {
    const place = { topic: 't', partition: 0, offset, timestampMs: offset }
    const value = text === null ? null : Buffer.from(text)
    return { ...place, key: null, value, headers: [] } as unknown as ConsumedRecord
  }
  async function resultOf(table: TopicTable, range: TimeRange, sql: string) {
    await table.define(connection, range)
    const rows = (await connection.runAndReadAll(sql)).getRowsJson()
    return { rows, warnings: table.warnings() }
  }

  async function query(sql: string, documents: readonly object[]) {
    const table = await newTable(sql)
    await table.append(documents.map((one, at) => recordAt(at, JSON.stringify(one))))
    return resultOf(table, ALL_TIME, sql)
  }
  const filler = (count: number) =>
    Object.fromEntries(Array.from({ length: count }, (_, at) => [`x${at}`, at]))

  it("agrees with DuckDB's JSON reader on drifting documents of any width", async () => {
    const random = new SimRandom(SEED)
    const often = (value: unknown) => random.pick([value, value, value, value, null, undefined])
    const shuffled = (object: object) =>
      Object.fromEntries(random.pick([Object.entries(object), Object.entries(object).reverse()]))
    const queries = [
      'select s, count(*), sum(n)::double from t group by all order by all',
      "select max(o.n)::double, count(*) filter (o.s like 'a/%'), min(o['p'].n)::double from t",
      'select max(r.p.n)::double, max(r.s) from (select o r from t)',
      'select max(o.n)::double, max(len(l)), sum(late)::double from (from t)',
      'select max(i.n)::double, count(i.s) from t, unnest(l) u(i) where b',
      'select max(n)::double from (select o.* from t)',
      'select count(distinct t.s), count(x) from t, (select t as x from t limit 1)',
    ]
    for (let round = 0; round < shortOrLong(2, 30); round++) {
      const documents = Array.from({ length: 60 }, (_, at) => {
        const leaves = () => ({
          n: often((random.below(3000) - 1000) / (at < 40 ? 1 : 8)),
          s: often(random.pick(['a/b', 'a/é', 'b"\n', '', '9', '10', '\x01😀'])),
        })
        const wide = filler(at === 9 && round % 2 === 1 ? 300 + random.below(400) : 0)
        const o = often(shuffled({ ...wide, ...leaves(), p: often({ ...wide, ...leaves() }) }))
        const l = often(Array.from({ length: random.below(3) }, () => ({ ...wide, ...leaves() })))
        return shuffled({
          ...leaves(),
          o,
          l,
          wide,
          b: often(at % 3 > 0),
          ...(at > 50 && { late: at }),
        })
      })
      const file = join(folder, 'documents.json')
      writeFileSync(file, documents.map((one) => JSON.stringify(one)).join('\n'))
      await connection.run(`create or replace table peer as
        from read_json('${file}', map_inference_threshold = -1, field_appearance_threshold = 0)`)
      for (const sql of queries) {
        const rows = (await connection.runAndReadAll(`with t as (from peer) ${sql}`)).getRowsJson()
        assert.deepEqual(
          await query(sql, documents),
          { rows, warnings: [] },
          `seed ${SEED}: ${sql}`,
        )
      }
    }
  })

  it('gives the same answer whatever other fields there are', async () => {
    for (const others of [filler(600), filler(1100), { a: 1, A: 2 }, { '': 1 }, { N: 99 }]) {
      const documents = [9, 10].map((n) => ({ ...others, n, o: { ...others, n } }))
      const { rows, warnings } = await query('select max(n), max(o.n) from t', documents)
      assert.deepEqual([rows, warnings.length], [[['10', '10']], 'N' in others ? 2 : 0])
    }
  })

  it('keeps the JSON of a wide column for indexes and JSON operators', async () => {
    const o = { ...filler(501), n: 1, s: 'a', tags: ['p', 'q'] }
    const documents = [{ o, l: [o, { n: 2 }] }, { o: { n: 2 } }]
    const file = join(folder, 'wide.json')
    writeFileSync(file, JSON.stringify(documents))
    const peer = `with t as (from read_json('${file}', columns = {o: 'JSON', l: 'JSON'}))`
    for (const sql of [
      "select l[0].n::int, l[1]->>'n', o.tags[0] from t",
      "select o['tags'][1], coalesce(l, '[]')[1].n from t",
      'select x[0], y[1] from (select l, o.tags y from t) s(x)',
      "select o.n::int, o.s->>'$' from t",
      'select o.n::int, o.s::json from t',
      'select o.n::int, len(json_keys(o)) from t',
      `select o.s = '"a"' from t`,
      `select o.s like '"a%' from t`,
    ]) {
      const expected = (await connection.runAndReadAll(`${peer} ${sql}`)).getRowsJson()
      const { rows, warnings } = await query(sql, documents)
      assert.deepEqual(rows, expected, sql)
      if (sql.includes('[')) assert.match(`${warnings}`, /start at 0/, sql)
    }
    const typed = await query("select split(o.s, '/')[1], o.tags->>0 from t limit 1", documents)
    assert.deepEqual(typed.rows, [['a', 'p']])
  })

  it('gives NULL and a warning for a member that no record has', async () => {
    for (const table of ['t', '(from t)']) {
      const { rows, warnings } = await query(`select o.x1, o.y from ${table}`, [{ o: filler(600) }])
      assert.deepEqual([rows, warnings.length], [[['1', null]], 1])
    }
  })

  it('names the whole path of a member that no record has', async () => {
    const documents = [
      { a: { user: { id: 1, ...filler(600) } }, b: { user: { id: 2, name: 'x' } } },
    ]
    for (const table of ['t', '(from t)']) {
      const { warnings } = await query(`select a.user.name, b.user.name from ${table}`, documents)
      assert.deepEqual(warnings, ['warning: t: a.user.name is in none of the records'])
    }
  })

  it('warns of comparing a member of JSON that a subquery passes on', async () => {
    const documents = [9, 10].map((n) => ({ o: { ...filler(501), n, p: { n } } }))
    for (const column of ['o.n', 'o.p.n', 't.o.n', 'o.n as n', 'o.n::int as n']) {
      for (const result of ['max(n)', 'first(n order by n desc)']) {
        const sql = `select ${result} from (select ${column}, o->>'x1' from t)`
        const { rows, warnings } = await query(sql, documents)
        assert.equal(/o is JSON/.test(`${warnings}`), `${rows}` !== '10', sql)
      }
    }
  })

  it('warns if values are compared as text', async () => {
    const documents = ['9.50', '20.00', 100].map((price) => ({ price, o: filler(1100) }))
    assert.match(
      `${(await query('select max(price) from t', documents)).warnings}`,
      /1 value of price/,
    )
    assert.match(`${(await query('from t where o.x9 > o.x10', documents)).warnings}`, /o is JSON/)
  })

  it('compares a field that is always null with anything', async () => {
    const sql = `select count(*), sum(e) from t where e = 'timeout' or e > 1 or o.e like 'a%'
      or e.code = 'x' or (e->>'code') = 'x' or list_contains(l, 'x')`
    const result = await query(sql, [{ e: null, o: { e: null }, l: [] }])
    assert.deepEqual(result, { rows: [['0', null]], warnings: [] })
  })

  it('has the types and warnings of the records in a moving range', async () => {
    const random = new SimRandom(SEED)
    const kinds = ['7', '"x"', 'true', '[1]', '["x"]', '{"a":1}', '{"a":"x"}']
    for (const lead of [0, 2]) {
      const watched = await newTable()
      const records: ConsumedRecord[] = []
      for (let round = 1; round <= 8; round++) {
        const [usual, odd] = [random.pick(kinds), random.pick(kinds)]
        const last = random.pick([`{"n":${usual}}`, `{"n":${odd}}`, 'no JSON', null])
        const added = [`{"n":${usual}}`, `{"n":${usual}}`, last].map((text, at) =>
          recordAt(records.length + at, text),
        )
        records.push(...added)
        await watched.append(added)
        const untilMs = lead === 0 ? Number.POSITIVE_INFINITY : records.length - lead
        const range = { sinceMs: records.length - 4 - lead, untilMs }
        const fresh = await newTable()
        await fresh.append(records.filter((one) => isWithin(range, one)))
        const sql = 'select n, typeof(n) from t'
        const expected = await resultOf(fresh, range, sql)
        assert.deepEqual(await resultOf(watched, range, sql), expected, `seed ${SEED}`)
      }
    }
  })

  it('needs more memory for wide records, but not for a few outliers', async () => {
    const limitOf = async (...runs: (readonly [count: number, bytes: number])[]) => {
      const table = await newTable('from t')
      for (const [count, bytes] of runs) {
        await table.append(Array(count).fill(recordAt(0, 'x'.repeat(bytes))))
      }
      return table.rowGroupBytes
    }
    assert.equal(memoryLimitMb(await limitOf([200_000, 50], [2, 1e6])), memoryLimitMb(0))
    assert.ok((await limitOf([200_000, 1], [1000, 10_000])) > 10_000_000)
  })

  it('keeps a column of the query after its last value has left the range', async () => {
    const table = await newTable()
    await table.append(['{"rare":1}', 'no JSON', '{"n":1}'].map((text, at) => recordAt(at, text)))
    for (const sinceMs of [2, 3]) {
      const range = { sinceMs, untilMs: Number.POSITIVE_INFINITY }
      const result = await resultOf(table, range, 'select sum(rare) from t')
      assert.deepEqual(result, { rows: [[null]], warnings: [] })
    }
  })
})
