import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import * as v from 'valibot'
import {
  decodeAt,
  decodeText,
  encodeText,
  json,
  keptValueOf,
  storedCodecOf,
  string,
} from './codec.ts'
import { withoutDigits } from './decimals.ts'
import { topic } from './topic.ts'

describe('libraries/client/topics/codec', () => {
  it('stores the same JSON bytes on the fast path and on the Buffer path', () => {
    const codec = json<unknown>()
    const values = [-0, 1e21, 0.1, '7', 'é', '😀', '\ud800', { a: 'ü'.repeat(40) }]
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

  const LONG = 2n ** 53n
  const long = fc.bigInt(LONG, 2n ** 70n).chain((one) => fc.constantFrom(one, -one, one * 1000n))
  const text = fc.oneof(
    fc.string({ unit: 'binary' }),
    long.map((one) => `: ${one}E-0,`),
  )
  const treeOf = (...leaves: fc.Arbitrary<unknown>[]) =>
    fc.letrec((tie) => ({
      tree: fc.oneof(
        { maxDepth: 3 },
        fc.oneof(text, long, fc.maxSafeInteger(), fc.constant(null), ...leaves),
        fc.array(tie('tree'), { maxLength: 4 }),
        fc.dictionary(text, tie('tree'), { maxKeys: 4, noNullPrototype: true }),
      ),
    })).tree
  const double = fc.double().filter((one) => !Object.is(one, -0))
  const CODECS = [json<unknown>(), json(v.unknown())]

  async function checkRoundTrips(codecs: typeof CODECS, values: fc.Arbitrary<unknown>) {
    const property = fc.property(values, fc.constantFrom(...codecs), (value, codec) => {
      const bytes = Buffer.from(codec.encode(value))
      assert.deepEqual(codec.decode(bytes), value)
      assert.deepEqual(decodeAt(codec, bytes, 0, bytes.length), value)
      assert.deepEqual(decodeText(codec, encodeText(codec, value)), value)
    })
    await fc.assert(property, { numRuns: 300 })
  }

  it('returns the numbers and the large bigints that a program has written', async () => {
    await checkRoundTrips(CODECS, treeOf(double.filter((one) => Math.abs(one) < 2 ** 53)))
  })

  it('writes a large number as digits, and returns it to a schema that expects a number', () => {
    const value = { at: 1767225600123 * 1e6, id: 1234567890123456800n }
    const codec = json(v.object({ at: v.number(), id: v.bigint() }))
    const text = '{"at":1767225600123000000,"id":1234567890123456800}'
    for (const one of [json(), codec]) assert.equal(`${one.encode(value)}`, text)
    assert.deepEqual(codec.decode(Buffer.from(text)), value)
    assert.throws(() => codec.decode(Buffer.from('{"at":9007199254740993,"id":9007199254740993}')))
  })

  it('returns a large number to a union that expects a number', () => {
    const event = v.union([v.object({ at: v.array(v.number()) }), v.object({ name: v.string() })])
    const codec = json(v.object({ event, id: v.bigint() }))
    const value = { event: { at: [1.8e18, 2 ** 60] }, id: 1234567890123456800n }
    assert.deepEqual(codec.decode(Buffer.from(codec.encode(value))), value)
  })

  it('finds a long decimal at any position', () => {
    for (const decimal of ['9.007199254740993', '-900719925474099.3', '0.100000000000000005E+3'])
      for (let length = 0; length < 40; length++) {
        const text = `["${'7'.repeat(length % 20)}",${'1,'.repeat(length >> 1)}${decimal}]`
        assert.equal(`${json().encode(json().decode(Buffer.from(text)))}`, text)
      }
  })

  it('restores the digits of a decimal only where the program has not changed it', () => {
    const [one, third] = ['1.00000000000000000001', '33.3333333333333333']
    const text = `{"count":1,"rate":${one},"shares":[${third},${third}3],"tax":${third}}`
    const value = json<Record<string, unknown>>().decode(Buffer.from(text))
    assert.deepEqual(value, JSON.parse(text))
    assert.equal(`${json().encode({ wrapped: value })}`, `{"wrapped":${text}}`)
    assert.equal(
      `${topic('t', { key: json(), value: json() }).key!.encode(value)}`,
      JSON.stringify(value),
    )
    // Stream state has hashes of rounded rows.
    assert.equal(`${withoutDigits(json(), value)}`, JSON.stringify(value))
    Object.assign(value, { tax: (value['tax'] as number) * 3, added: 1 })
    assert.equal(`${json().encode(value)}`, text.replace(/"tax".*/, '"tax":100,"added":1}'))
  })

  it('returns every number and bigint from a store', async () => {
    const kept = CODECS.map((value) => keptValueOf({ name: 't', value }))
    await checkRoundTrips(
      [...kept, ...CODECS.map(storedCodecOf)],
      treeOf(double, long.map(Number), fc.bigInt(-9n, 9n)),
    )
  })

  it('reads a 64-bit integer at any position, and writes the same digits', () => {
    const kept = keptValueOf({ name: 't', value: json<unknown>() })
    for (const id of [LONG, LONG + 1n, -LONG - 1n, 10n ** 18n, 2n ** 64n - 1n]) {
      for (let length = 0; length < 20; length++) {
        const pad = '7'.repeat(length)
        for (const codec of [...CODECS, kept]) {
          assert.equal(codec.decode(Buffer.from(`${' '.repeat(length)}${id}`)), id)
          assert.deepEqual(codec.decode(Buffer.from(`{"${pad}":\n${id}}`)), { [pad]: id })
        }
        assert.equal(`${json().encode([pad, id])}`, `["${pad}",${id}]`)
      }
    }
    const others = '[9007199254740991,0.30000000000000004,12345678901234567.5,12345678901234567e2]'
    assert.deepEqual(json().decode(Buffer.from(others)), JSON.parse(others))
  })

  it('stores a large number, and writes it in a key, as JSON.stringify does', () => {
    const value = { sum: 2 ** 60, round: 1e18 }
    const bytes = Buffer.from(JSON.stringify(value))
    for (const codec of CODECS) {
      assert.deepEqual(storedCodecOf(codec).decode(bytes), value)
      assert.deepEqual(topic('t', { key: codec, value: codec }).key!.encode(value), bytes)
    }
  })

  it('rejects what JSON would replace, and names the property', () => {
    class Money {
      readonly #cents = 1
      get cents() {
        return this.#cents
      }
    }
    const lost = [
      new Money(),
      new Set([1]),
      new Map(),
      new Error('e'),
      new Int8Array(1),
      new Date(Number.NaN),
    ]
    for (const codec of CODECS) {
      for (const one of [...lost, Number.NaN, Infinity, () => {}])
        assert.throws(() => codec.encode({ a: [0, one] }), /in a\.1 /)
      for (const one of lost)
        assert.throws(() => encodeText(storedCodecOf(codec), { a: one }), /in a /)
      const loop: unknown[] = []
      loop.push(loop, loop)
      assert.throws(() => codec.encode(loop), /circular/)
    }
  })

  it('writes classes, toJSON and absent properties as JSON.stringify does', () => {
    class Point {
      x = 1
    }
    const rest = [new Point(), new Date(0), Buffer.of(1), { toJSON: () => 1, no: new Set() }]
    const value = {
      rest,
      pair: [1, undefined],
      absent: undefined,
      run() {},
      bare: Object.create(null),
    }
    assert.equal(`${json().encode(value)}`, JSON.stringify(value))
  })

  it('writes a bigint with the toJSON that a program has given it, except in state', () => {
    const toJSON = function (this: bigint) {
      return String(this)
    }
    Object.assign(BigInt.prototype, { toJSON })
    try {
      assert.equal(`${json().encode({ a: 5n })}`, '{"a":"5"}')
      const stored = storedCodecOf(json())
      assert.deepEqual(decodeText(stored, encodeText(stored, [5n])), [5n])
    } finally {
      Reflect.deleteProperty(BigInt.prototype, 'toJSON')
    }
  })

  it('rejects what the string codec would change', () => {
    for (const value of ['ab😀'.slice(0, 3), '\udc00', [1, 300]])
      assert.throws(() => string.encode(value as string), TypeError)
  })

  it('rejects invalid UTF-8, but not a replacement character', () => {
    const bytes = Buffer.from('"caf\xe9"', 'latin1')
    for (const codec of CODECS) {
      assert.throws(() => codec.decode(bytes))
      assert.throws(() => decodeAt(codec, bytes, 0, bytes.length))
      assert.equal(codec.decode(Buffer.from('"\ufffd"')), '\ufffd')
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
