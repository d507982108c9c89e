import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DuckDBInstance } from '@duckdb/node-api'
import { isFormula, withFormulaCheck } from './formulas.ts'

describe('cli/sql/formulas', () => {
  it('finds text that a spreadsheet would run', () => {
    const calls = ['=', '+', '-', '@', '--', '\t=', '@a+'].map((start) => `${start}SUM(1,2)`)
    for (const text of [...calls, '=1', '-2+3', '+1-555-0100', '- item', '-E1', "@a|'b'!A0"])
      assert.ok(isFormula(text), text)
  })

  it('stops a COPY at the same text, and leaves the file as it was', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
    const file = join(folder, 'a.csv')
    const instance = await DuckDBInstance.create(':memory:', { threads: '1' })
    const connection = await instance.connect()
    const ends = ['', '1', '1,5', '"007"', '1&"a"', 'SUM(1,2)']
    const copy = async (sql: string) => connection.run(await withFormulaCheck(connection, sql))
    try {
      for (const text of [...'=-@a'].flatMap((start) => ends.map((end) => start + end))) {
        await connection.run(`create or replace table t as select 2 a, '${text}' b, -1 c`)
        const header = `(select 1 "${text.replaceAll('"', '""')}")`
        for (const source of ['t', 'main.t (a, b)', '(from t order by a)', header]) {
          const sql = `-- é\ncopy ${source} to '${file}' (delimiter ';');`
          await connection.run(sql)
          const exact = readFileSync(file, 'utf8')
          await copy(`copy (select '-inf'::double n) to '${file}'`)
          if (isFormula(text)) await assert.rejects(copy(sql), /--exact/, sql)
          else await copy(sql)
          assert.equal(readFileSync(file, 'utf8'), isFormula(text) ? 'n\n-inf\n' : exact, sql)
        }
      }
      const sorted = 'select i::varchar s from range(300000) r(i) order by i desc'
      await copy(`copy (${sorted}) to '${file}' (header false)`)
      assert.match(readFileSync(file, 'utf8'), /^299999\n299998\n/)
      for (const end of [".parquet'", ".json.gz'", "' (format json)"])
        await copy(`copy (select '=1' a) to '${file}${end}`)
    } finally {
      connection.closeSync()
      instance.closeSync()
      rmSync(folder, { recursive: true })
    }
  })

  it('leaves names, numbers and placeholders unchanged', () => {
    const numbers = ['-5%', '-1,234.50', '-2,5', '-1e-3', '+47 123 45 678']
    const texts = [...numbers, '@timestamp', '@alice thanks', '@scope/name', '-', '---', '=', 'a=1']
    assert.deepEqual(texts.filter(isFormula), [])
  })
})
