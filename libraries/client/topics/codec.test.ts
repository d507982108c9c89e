import assert from 'node:assert/strict'
import * as v from 'valibot'
import { decodeAt, decodeText, encodeText, json, storedCodecOf } from './codec.ts'

describe('libraries/client/topics/codec', () => {
  it('stores the same JSON bytes on the fast path and on the Buffer path', () => {
    const codec = json<unknown>()
    const values = [-0, 1e21, 0.1, Number.NaN, '7', 'é', '😀', '\ud800', { a: 'ü'.repeat(40) }]
    for (const value of values) {
      const text = encodeText(codec, value)
      assert.equal(text, Buffer.from(JSON.stringify(value)).toString('latin1'))
      assert.deepEqual(decodeText(codec, text), JSON.parse(JSON.stringify(value)))
    }
  })

  it('keeps every number in valid JSON, next to any other value', () => {
    const leaves = [Infinity, -Infinity, Number.NaN, null, 10, 'é', '0e999', '#0#', '"#0#1"', '\\']
    const pairs = leaves.flatMap((a) => leaves.flatMap((b) => [[a, b], { [String(a)]: [b] }]))
    for (const codec of [json<unknown>(), json(v.unknown())].map(storedCodecOf)) {
      for (const value of [...leaves, ...pairs]) {
        const bytes = Buffer.from(codec.encode(value))
        JSON.parse(bytes.toString())
        assert.deepEqual(codec.decode(bytes), value)
        assert.deepEqual(decodeAt(codec, bytes, 0, bytes.length), value)
        assert.deepEqual(decodeText(codec, encodeText(codec, value)), value)
      }
    }
  })

  const Order = v.object({ user: v.string(), items: v.optional(v.array(v.number()), []) })

  it('decodes to the output of a Standard Schema', () => {
    const order: { user: string; items: number[] } = json(Order).decode(Buffer.from('{"user":"a"}'))
    assert.deepEqual(order, { user: 'a', items: [] })
  })

  it('rejects an invalid value on every path, and names the field', () => {
    const codec = json(Order)
    const text = '{"user":"a","items":[1,"2"]}'
    assert.throws(() => codec.decode(Buffer.from(text)), /items\.1/)
    assert.throws(() => decodeAt(codec, Buffer.from(text), 0, text.length), /items\.1/)
    assert.throws(() => decodeText(codec, text), /items\.1/)
    assert.throws(() => encodeText(codec, JSON.parse(text)), /items\.1/)
    // NaN is a number until it is written as JSON.
    assert.throws(() => codec.encode({ user: 'a', items: [Number.NaN] }), /items\.0/)
  })

  it('rejects an asynchronous schema, and an argument that is not a schema', () => {
    const slow = v.pipeAsync(
      v.string(),
      v.checkAsync(async () => true),
    )
    assert.throws(() => json(slow).decode(Buffer.from('"a"')), /asynchronous/)
    assert.throws(() => json({} as never), { name: 'UserError' })
  })
})
