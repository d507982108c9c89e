import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DuckDBInstance } from '@duckdb/node-api'
import { copyWarnings, isFormula } from './formulas.ts'
import { tokensOf } from './tokens.ts'

describe('cli/sql/formulas', () => {
  it('finds text that a spreadsheet would run', () => {
    const calls = ['=', '+', '-', '@', '--', '\t=', '@a+'].map((start) => `${start}SUM(1,2)`)
    for (const text of [...calls, '=1', '-2+3', '+1-555-0100', '- item', '-E1', "@a|'b'!A0"])
      assert.ok(isFormula(text), text)
  })

  it('finds the same text in the file of a COPY, whether or not it is quoted', async () => {
    const folder = mkdtempSync(join(tmpdir(), 'odradek-test-'))
    const file = join(folder, 'a.csv')
    const instance = await DuckDBInstance.create(':memory:', { threads: '1' })
    const connection = await instance.connect()
    const ends = ['', '1', '1,5', '"007"', '1&"a"', 'SUM(1,2)']
    try {
      for (const option of ['header', "delimiter '|'", "delimiter ';'", 'force_quote *']) {
        for (const text of [...'=-@a'].flatMap((start) => ends.map((end) => start + end))) {
          const sql = `copy (select 1 a, '${text}' b, -1 c) to '${file}' (${option})`
          await connection.run(sql)
          const warnings = await copyWarnings(await tokensOf(connection, sql))
          // The scan does not know the delimiter, and `@a|` can start a link.
          if (text[0] === '@' && option.includes('|') && !isFormula(text)) continue
          assert.equal(warnings.length > 0, isFormula(text), sql)
        }
      }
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
