import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type DuckDBConnection, DuckDBInstance } from '@duckdb/node-api'
import { SimRandom } from '../../base/sim/random.ts'
import type { ConsumedRecord } from '../../libraries/client/fetcher.ts'
import { isWithin, type TimeRange } from '../client/time-range.ts'
import { memoryLimitMb } from './duckdb.ts'
import { RecordDecoder } from './record-decoder.ts'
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

  function newTable(): TopicTable {
    const prefix = join(folder, `${tableCount++}-`)
    const decoder = new RecordDecoder(undefined)
    return new TopicTable({ topic: 't', prefix, decoder, isLatest: false })
  }
  function recordAt(offset: number, text: string | null): ConsumedRecord {
    const place = { topic: 't', partition: 0, offset, timestampMs: offset }
    const value = text === null ? null : Buffer.from(text)
    return { ...place, key: null, value, headers: [] } as unknown as ConsumedRecord
  }
  async function resultOf(table: TopicTable, range: TimeRange, sql: string) {
    await table.define(connection, range, sql)
    const rows = (await connection.runAndReadAll(sql)).getRowsJson()
    return { rows, warnings: table.decoder.warnings() }
  }

  it('has the types and warnings of the records in a moving range', async () => {
    const seed = 81
    const random = new SimRandom(seed)
    const kinds = ['7', '"x"', 'true', '[1]', '["x"]', '{"a":1}', '{"a":"x"}']
    for (const lead of [0, 2]) {
      const watched = newTable()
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
        const fresh = newTable()
        await fresh.append(records.filter((one) => isWithin(range, one)))
        const sql = 'select n, typeof(n) from t'
        const expected = await resultOf(fresh, range, sql)
        assert.deepEqual(await resultOf(watched, range, sql), expected, `seed ${seed}`)
      }
    }
  })

  it('needs more memory for wide records, but not for a few outliers', async () => {
    const limitOf = async (...runs: (readonly [count: number, bytes: number])[]) => {
      const table = newTable()
      for (const [count, bytes] of runs) {
        await table.append(Array(count).fill(recordAt(0, 'x'.repeat(bytes))))
      }
      return table.rowGroupBytes
    }
    assert.equal(memoryLimitMb(await limitOf([200_000, 50], [2, 1e6])), memoryLimitMb(0))
    assert.ok((await limitOf([200_000, 1], [1000, 10_000])) > 10_000_000)
  })

  it('keeps a column of the query after its last value has left the range', async () => {
    const table = newTable()
    await table.append(['{"rare":1}', 'no JSON', '{"n":1}'].map((text, at) => recordAt(at, text)))
    for (const sinceMs of [2, 3]) {
      const range = { sinceMs, untilMs: Number.POSITIVE_INFINITY }
      const result = await resultOf(table, range, 'select sum(rare) from t')
      assert.deepEqual(result, { rows: [[null]], warnings: [] })
    }
  })
})
