import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED, shortOrLong } from '../../base/testing/test-run.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { BatchReader } from '../../libraries/client/fetched-batches.ts'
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

  async function newTable(
    sql = 'select n, rare from t',
    allowsInvalid = true,
  ): Promise<TopicTable> {
    const prefix = join(folder, `${tableCount++}-`)
    const decoder = new RecordDecoder(
      undefined,
      await FieldUsage.of(connection, sql, await tokensOf(connection, sql)),
    )
    return new TopicTable({ topic: 't', prefix, decoder, isLatest: false, allowsInvalid })
  }
  function recordAt(offset: number, text: Buffer | string | null): BatchReader {
    const value = text === null ? null : Buffer.from(text)
    const source = encodeBatch([{ timestampMs: offset, key: null, value }], { baseOffset: offset })
    const place = { topic: 't', partition: 0, fromOffset: offset }
    const reader = new BatchReader({ ...place, source, start: 0, end: source.length })
    reader.next()
    return reader
  }
  async function resultOf(table: TopicTable, range: TimeRange, sql: string) {
    await table.define(connection, range)
    const rows = (await connection.runAndReadAll(sql)).getRowsJson()
    return { rows, warnings: table.warnings() }
  }

  async function query(sql: string, documents: readonly (object | string)[]) {
    const table = await newTable(sql, false)
    const textOf = (one: unknown) => (typeof one === 'string' ? one : JSON.stringify(one))
    await table.append(documents.map((one, at) => recordAt(at, textOf(one))))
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

  it('gives the same answer for indexes and JSON operators at any width', async () => {
    const documentsOf = (width: number) => {
      const o = { ...filler(width), n: 1, s: '{"a":2}', tags: ['p', 'q'] }
      return [{ o, l: [o, { n: 2 }] }]
    }
    for (const sql of [
      "select l[1].n, l[2]->>'n', o.tags[1] from t",
      "select o['tags'][2], o.tags->>0, l->1->>'n' from t",
      "select o.n, o.s->>'a', o->>'n' from t",
    ]) {
      assert.deepEqual(await query(sql, documentsOf(501)), await query(sql, documentsOf(1)), sql)
    }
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

  it('computes with values of several types only after a cast, which the error shows', async () => {
    const random = new SimRandom(SEED)
    const places: [string, (n: unknown) => object][] = [
      ['n', (n) => ({ n })],
      ['o.n', (n) => ({ o: { n } })],
      ['l[1]', (n) => ({ l: [n] })],
    ]
    const queries = [
      'select sum(X)::int from t',
      'select max(X)::int from t',
      'select count(*) from t where X > 9',
      'select _offset from t order by X desc, _offset',
      'select sum(n)::int from (select X as n from t)',
      'select sum(X)::int as n from t order by n',
      'with c as (select X as n from t) select max(c.n)::int from (from c) c, range(1)',
      'select max(a)::int from (select 1 a union all select 2 union all select X from t)',
      'select count(*) from (select 10 union select X from t)',
      'select count(*) from (select X from t except select 500)',
      'select count(distinct X) from t',
      'select count(*) from (select distinct X from t)',
      'select count(*) from (select distinct on (X) _offset from t)',
      'select count(*) from (select count(*) from t group by X)',
      'select count(*) from (select X as a, count(*) from t group by a)',
      'select count(*) from (select X, count(*) from t group by 1)',
      'select count(*) from (select X, count(*) from t group by all)',
      'select max::double from (summarize select X from t)',
    ]
    for (const [field, documentOf] of places) {
      const numbers = [9, 10, 500, random.below(1000)]
      const mixed = numbers.map((n, at) => (at === 2 || (at > 0 && random.below(2)) ? `${n}` : n))
      for (const template of queries) {
        const sql = template.replace('X', field)
        const { message } = await query(sql, mixed.map(documentOf)).then(
          () => assert.fail(sql),
          (error: Error) => error,
        )
        const cast = /write (\S+::decimal\(.*?\))/.exec(message)![1]!
        assert.deepEqual(
          await query(template.replace('X', cast), mixed.map(documentOf)),
          await query(sql, numbers.map(documentOf)),
          `seed ${SEED}: ${sql}`,
        )
      }
    }
  })

  it('runs a query that only passes on values of several types, and changes none', async () => {
    const documents = [10, '10', true].map((n) => ({ n, m: 1, l: [n] }))
    await connection.run('create or replace table peer as select 10 n')
    for (const [sql, rows] of [
      ['select n from t', [['10'], ['"10"'], ['true']]],
      ['select n from t union all select n from t limit 1', [['10']]],
      ['select m, count(n) from t group by all', [['1', '3']]],
      ['select sum(m), count(n), sum(len(l)) from t', [['3', '3', '3']]],
      ['select max(n) from (select * replace (n::int as n) from t)', [[10]]],
      ['select count(*) from t join peer p on t.n::int = p.n', [['2']]],
      ['select count(*) from (select n::int n from t) join peer using (n)', [['2']]],
    ] as const) {
      assert.deepEqual(await query(sql, documents), { rows, warnings: [] })
    }
    for (const sql of [
      'select max(n) from (select * replace (coalesce(n, m) as n) from t)',
      "select count(*) from t join (select '10' n) using (n)",
      'select max(t.n) from t, (select 1 n) s',
      'pivot t on m using sum(n)',
      'from t order by 1',
      'summarize t',
      'select distinct * from t',
    ]) {
      await assert.rejects(query(sql, documents), /n has values of several types/, sql)
    }
  })

  it('does not order the numbers of a JSON column as text', async () => {
    const documents = [9, 10].map((n) => ({ o: { ...filler(1100), x9: n } }))
    await assert.rejects(query('from t order by o.x9', documents), /write o\.x9::decimal/)
    const { rows } = await query('select _offset, * from t order by o.x9::double', documents)
    assert.equal(rows[0]![0], '0')
    await assert.rejects(query('select max(n) from t', [`{"n":${'9'.repeat(40)}}`]), /n::double/)
  })

  it('does not compare objects that have a member of several types', async () => {
    const documents = [9, '10'].map((n) => ({ o: { m: 1, p: { n } } }))
    for (const sql of ['select max(o) from t', 'from t order by o', 'select distinct o.p from t'])
      await assert.rejects(query(sql, documents), /write o\.p\.n::decimal/, sql)
    await query('select o from t order by o.m', documents)
  })

  it('does not order the JSON that a query extracts as text', async () => {
    const documents = [9, 10].map((n) => ({ n }))
    for (const value of ["(_value->'n')", "json_extract(_value, 'n')"]) {
      for (const sql of ['select max(X) from t', 'select X a from t order by a desc limit 1']) {
        await assert.rejects(query(sql.replace('X', value), documents), /cast/, sql)
        assert.deepEqual((await query(sql.replace('X', `${value}::int`), documents)).rows, [[10]])
      }
    }
  })

  it('names invalid UTF-8 as the reason why a record has no fields', async () => {
    const table = await newTable('select n from t', false)
    const invalid = recordAt(1, Buffer.from('{"n":"\xff"}', 'latin1'))
    await table.append([recordAt(0, '{"n":"a"}'), invalid])
    await assert.rejects(table.define(connection, ALL_TIME), /UTF-8/)
  })

  it('fails for a broken record only if the query uses fields', async () => {
    const documents = ['{"n":1}', '{"n":2']
    for (const sql of ['select sum(n) from t', 'from t'])
      await assert.rejects(query(sql, documents), /offset 1.*--allow-invalid/)
    for (const sql of ['select count(*), max(_value) from t', 'describe t'])
      assert.deepEqual((await query(sql, documents)).warnings, [])
  })

  it('does not take two spellings of a name for one field', async () => {
    const documents = [{ n: 1, N: 2 }]
    await assert.rejects(query('select n, N from t', documents), /has the column N_/)
    assert.deepEqual((await query('select n, N_ from t', documents)).rows, [['1', '2']])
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
      const records: BatchReader[] = []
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
