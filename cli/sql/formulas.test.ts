import assert from 'node:assert/strict'
import { isFormula } from './formulas.ts'

describe('cli/sql/formulas', () => {
  it('finds text that a spreadsheet would run', () => {
    const calls = ['=', '+', '-', '@', '--', '\t=', '@a+'].map((start) => `${start}SUM(1,2)`)
    for (const text of [...calls, '=1', '-2+3', '+1-555-0100', '- item', '-E1', "@a|'b'!A0"])
      assert.ok(isFormula(text), text)
  })

  it('leaves names, numbers and placeholders unchanged', () => {
    const numbers = ['-5%', '-1,234.50', '-2,5', '-1e-3', '+47 123 45 678']
    const texts = [...numbers, '@timestamp', '@alice thanks', '@scope/name', '-', '---', '=', 'a=1']
    assert.deepEqual(texts.filter(isFormula), [])
  })
})
