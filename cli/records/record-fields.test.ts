import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { fieldReader } from './record-fields.ts'

describe('cli/records/record-fields', () => {
  it('takes the same key from the bytes of a line as from the parsed line', () => {
    const value = fc.constantFrom(
      ...['"a"', '"é東"', '""', '"a\\n\\u0062"', '1', '-0', '1.50', '1E5', '12345678901234567890'],
      ...['null', 'true', '[1, 2.0]', '{"id": "inner"}', '01', '"open'],
    )
    const name = fc.constantFrom('"id"', '"id"', '"\\u0069d"', '"other"')
    const member = fc.tuple(name, fc.constantFrom(':', ' : '), value).map((all) => all.join(''))
    const outcomeOf = (read: ReturnType<typeof fieldReader>, line: string) => {
      try {
        return String(read({ value: Buffer.from(line) }).key)
      } catch (error) {
        return error
      }
    }
    const shared = fieldReader({ keyField: 'id' })
    return fc.assert(
      fc.property(fc.array(member, { maxLength: 3 }), (members) => {
        const line = `{${members}}`
        // A reader parses a line that starts with a space.
        assert.deepEqual(outcomeOf(shared, line), outcomeOf(shared, ` ${line}`))
      }),
      { numRuns: 1000 },
    )
  })

  it('finds both fields of a CSV row, in any order', () => {
    const value = Buffer.from('{"n":{"id":"x"},"at":"2020-01-02","é":"ü","id":"7","z":""}')
    const read = fieldReader({ input: 'csv', keyField: 'id', timestampField: 'at' })
    const { key, timestampMs } = read({ value })
    assert.deepEqual([String(key), timestampMs], ['7', Date.UTC(2020, 0, 2)])
  })
})
