import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { groupRecords } from '../records.ts'

interface Golden {
  readonly record: string
  readonly part: 'key' | 'value'
  readonly framed: string
}

const path = '../../testdata/consumer-groups.jsonl'
const golden = readFileSync(new URL(path, import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line): Golden => JSON.parse(line))

describe('records of consumer groups', () => {
  it("decode Kafka's bytes and encode them again unchanged", () => {
    const values = golden.filter(({ part }) => part === 'value')
    assert.equal(new Set(values.map(({ record }) => record)).size, 6)
    for (const { record, framed } of values) {
      const key = golden.findLast((one) => one.record === record && one.part === 'key')!.framed
      const decoded = groupRecords.decode(Buffer.from(key, 'hex'), Buffer.from(framed, 'hex'))
      const encoded = groupRecords.encode(decoded!)
      assert.deepEqual([encoded.key.toString('hex'), encoded.value!.toString('hex')], [key, framed])
    }
  })
})
