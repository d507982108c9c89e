import assert from 'node:assert/strict'
import { formatOf, printRows, yamlOf } from './output.ts'

describe('cli/output', () => {
  it('writes nested rows as YAML', () => {
    const rows = [{ name: 'a: b', partitions: [{ leader: 1 }, { leader: 2 }], none: [], nil: null }]
    assert.deepEqual(yamlOf(rows, ''), [
      '- name: "a: b"',
      '  partitions:',
      '    - leader: 1',
      '    - leader: 2',
      '  none: []',
      '  nil: null',
    ])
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

  it('rejects an unknown format with the list of known ones', () => {
    assert.throws(() => formatOf('xml'), /text, wide, json, yaml, ndjson/)
  })
})
