import assert from 'node:assert/strict'
import { between, int, int64, list, nullable, object, optional, real } from '../api/schema.ts'
import { violation } from './validation.ts'

const { json } = object({
  count: optional(int()),
  share: optional(real()),
  offset: optional(int64()),
  moves: optional(list(object({ node: nullable(between(1, 5)) }))),
})

describe('http/server/validation', () => {
  it('rejects a number that JSON.parse has changed', () => {
    for (const text of ['{"count":9007199254740993}', '{"count":1e300}', '{"share":1e999}']) {
      assert.notEqual(violation(json, JSON.parse(text), ''), undefined, text)
    }
    assert.equal(violation(json, { count: Number.MAX_SAFE_INTEGER }, ''), undefined)
  })

  it('names the field as a client writes it, and what it accepts', () => {
    for (const [value, pattern] of [
      [{ moves: [{ node: null }, { node: 9 }] }, /`moves\[1\]\.node` .* from 1 to 5/],
      [{ moves: [{}] }, /`moves\[0\]\.node`/],
      [{ offset: `${2n ** 63n}` }, /`offset` .* 64-bit/],
      [{ ofset: '1' }, /`ofset`.* count, share, offset, moves/],
    ] as const) {
      assert.match(violation(json, value, '')!, pattern)
    }
  })
})
