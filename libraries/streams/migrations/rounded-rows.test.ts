import assert from 'node:assert/strict'
import { keptJson } from '../../client/topics/codec.ts'
import { roundedBytesOf } from './rounded-rows.ts'

describe('libraries/streams/migrations/rounded-rows', () => {
  it('gives a row the bytes that JSON.parse and JSON.stringify gave it', () => {
    for (const number of ['1700000000123456789', '-9007199254740993', '1e18', '1'.repeat(30)]) {
      const text = `{"ns": [${number}, 0.5], "text": "${number}"}`
      const row = keptJson.decode(Buffer.from(text))
      const rounded = roundedBytesOf(keptJson, row) ?? keptJson.encode(row)
      assert.equal(`${rounded}`, JSON.stringify(JSON.parse(text)))
    }
    assert.equal(roundedBytesOf(keptJson, { n: 1 }), undefined)
  })
})
