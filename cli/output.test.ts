import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { parse } from 'yaml'
import { formatOf, lineOf, printRows, writeData, yamlOf } from './output.ts'

describe('cli/output', () => {
  it('writes nested rows as YAML', () => {
    const rows = [{ name: 'a: b', partitions: [{ leader: 1 }, { leader: 2 }], none: [], nil: null }]
    assert.deepEqual(yamlOf(rows).split('\n'), [
      '- name: "a: b"',
      '  partitions:',
      '    - leader: 1',
      '    - leader: 2',
      '  none: []',
      '  nil: null',
    ])
  })

  it('writes YAML that is read as the same value, whatever its keys', async () => {
    const special = ['*', '', 'no', '1', '1:30', '<<', '~', '- a', 'a: b', 'a #b', 'a\nb', ' ']
    const text = fc.oneof(fc.constantFrom(...special), fc.string(), fc.string({ unit: 'binary' }))
    const row = fc.dictionary(text, fc.oneof(text, fc.integer(), fc.dictionary(text, text)))
    await fc.assert(
      fc.property(fc.array(row, { maxLength: 3 }), (rows) => {
        for (const version of ['1.1', '1.2'] as const) {
          const read = parse(lineOf(yamlOf(rows)), { version })
          assert.deepEqual(read, JSON.parse(JSON.stringify(rows)))
        }
      }),
      { numRuns: 30, examples: [[[Object.fromEntries(special.map((one) => [one, one]))]]] },
    )
  })

  it('prints a table with more rows than a call can have arguments', () => {
    const { write } = process.stdout
    let lines = 0
    process.stdout.write = () => ++lines > 0
    try {
      printRows(Array(200_000).fill({}), [{ title: 'ID', value: () => 1 }], 'text')
    } finally {
      process.stdout.write = write
    }
    assert.equal(lines, 200_001)
  })

  it('escapes control codes for a terminal, and gives a pipe the exact bytes', () => {
    const { write, isTTY } = process.stdout
    const data = Buffer.concat([Buffer.from('\x1b[2J\u009b\r\té\n'), Buffer.of(0x9b)])
    const written: unknown[] = []
    process.stdout.write = (chunk: unknown) => written.push(chunk) > 0
    try {
      for (const isTerminal of [true, false]) {
        process.stdout.isTTY = isTerminal
        void writeData(data)
      }
    } finally {
      Object.assign(process.stdout, { write, isTTY })
    }
    assert.deepEqual(written, ['\\u001b[2J\\u009b\\u000d\té\n\ufffd', data])
  })

  it('rejects an unknown format with the list of known ones', () => {
    assert.throws(() => formatOf('xml'), /text, wide, json, yaml, ndjson/)
  })
})
