import assert from 'node:assert/strict'
import fc from 'fast-check'
import { assertCovered } from '../../base/testing/test-run.ts'
import { parseSchema, type ValueOptions } from './formats.ts'
import { type Part, unframe } from './framing.ts'
import { areCompatible, fullNameIn, merged, serialize, type WriterSchema } from './history.ts'
import { isRecord } from './json-text.ts'
import type { Format } from './schema.ts'
import { chains } from './testing/chains.ts'

const versionsOf = (format: Format, ...texts: unknown[]): WriterSchema[] =>
  texts.map((one, at) => {
    const text = typeof one === 'string' ? one : JSON.stringify(one)
    return { id: at + 1, schema: parseSchema({ format, text, imports: [] }) }
  })

/** A program that names no schema, and starts when the subject has `known` of its versions. */
function programOf(all: readonly WriterSchema[], known = all.length) {
  const { reader, writers } = merged(all.slice(0, known))
  const options: ValueOptions = { style: 'native', message: all[0]!.schema.types[0] }
  return {
    write: (value: unknown, part: Part = 'value') => serialize(writers, part, value, options),
    read(bytes: Buffer) {
      const { key, payload } = unframe(bytes, 'value', [])!
      return reader.decode(payload, all[Number(key) - 1]!.schema, options) as Record<
        string,
        unknown
      >
    },
  }
}

/** Leaves out of `value` the fields that `known` lacks. */
function restricted(value: unknown, known: unknown): unknown {
  if (Array.isArray(value) && Array.isArray(known))
    return value.map((one, at) => restricted(one, known[at]))
  if (!isRecord(value) || !isRecord(known)) return value
  return Object.fromEntries(
    Object.keys(known).map((name) => [name, restricted(value[name], known[name])]),
  )
}

/** The Avro fields that have a default. */
const defaulted = (text: string): { name: string }[] =>
  text.startsWith('{') ? JSON.parse(text).fields.filter((one: object) => 'default' in one) : []

const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })

describe('libraries/schemas/history', () => {
  for (const format of ['AVRO', 'PROTOBUF'] as const) {
    it(`never changes a program's values or keys along a chain of ${format} versions`, () => {
      let compared = 0
      const check = fc.property(chains(format), (chain) => {
        const parsed = versionsOf(format, ...chain.map(({ text }) => text))
        const end = parsed.findIndex(
          (one, at) => at > 0 && !areCompatible(one.schema, parsed[at - 1]!.schema),
        )
        const all = parsed.slice(0, end < 0 ? undefined : end)
        const restarted = programOf(all)
        for (let known = 1; known <= all.length; known++) {
          const deployed = programOf(all, known)
          for (const [at, version] of all.entries()) {
            for (const given of chain[at]!.values) {
              const bytes = serialize([version], 'value', given, {
                style: 'json',
                message: 'Order',
              })
              const value = restarted.read(bytes)
              assert.deepEqual(restricted(restarted.read(restarted.write(value)), value), value)
              if (at >= known) continue
              const before = deployed.read(bytes)
              assert.deepEqual(restricted(value, before), before)
              assert.deepEqual(restricted(restarted.read(restarted.write(before)), before), before)
              for (const { name } of defaulted(chain[known - 1]!.text)) {
                const partial = Object.fromEntries(
                  Object.entries(before).filter(([one]) => one !== name),
                )
                const [then, now] = [deployed, restarted].map((one) => one.read(one.write(partial)))
                assert.deepEqual(restricted(now![name], then![name]), then![name])
              }
              assert.deepEqual(restarted.write(before, 'key'), deployed.write(before, 'key'))
              assert.deepEqual(restarted.write(value, 'key'), deployed.write(before, 'key'))
              compared += Number(known < all.length)
            }
          }
        }
      })
      fc.assert(check, { numRuns: 60 })
      assertCovered(compared > 300, `only ${compared} values were compared`)
    })
  }

  it('keeps a branch bare when its union gains another, also in new records', () => {
    const [card, bank] = ['Card', 'Bank'].map((name) =>
      record(name, { name: 'last4', type: 'string' }),
    )
    const [first, second] = [
      ['null', card],
      ['null', card, bank],
    ].map((type) => record('Order', { name: 'payment', type }))
    const program = programOf(versionsOf('AVRO', first, second))
    for (const payment of [{ last4: '1' }, { Bank: { last4: '2' } }]) {
      const bytes = program.write({ payment })
      assert.deepEqual([bytes.readInt32BE(1), program.read(bytes)], [2, { payment }])
    }
    assert.deepEqual(
      program.write({ payment: { Card: { last4: '1' } } }),
      program.write({ payment: { last4: '1' } }),
    )
  })

  it('has a renamed field under both names', () => {
    const avro = [{ name: 'a' }, { name: 'b', aliases: ['a'] }].map((one) =>
      record('R', { ...one, type: 'int' }),
    )
    const proto = [...'ab'].map((name) => `syntax = "proto3"; message R { int32 ${name} = 1; }`)
    for (const all of [versionsOf('AVRO', ...avro), versionsOf('PROTOBUF', ...proto)]) {
      const { read, write } = programOf(all)
      const value = read(write({ b: 1 }))
      assert.deepEqual([value, value['b']], [{ a: 1 }, 1])
      for (const name of 'ab') assert.deepEqual(read(write({ ...value, [name]: 2 })), { a: 2 })
      value['b'] = 3
      assert.deepEqual(read(write(value)), { a: 3 })
    }
  })

  it('writes a field under a name that another field had before', () => {
    const versions = (...all: string[]) =>
      versionsOf('PROTOBUF', ...all.map((fields) => `syntax = "proto3"; message R { ${fields} }`))
    const all = versions(
      'int32 a = 1; int32 x = 2;',
      'int32 b = 1; int32 x = 2;',
      'int32 c = 1; int32 b = 2;',
    )
    const pinned = programOf(all.slice(-1))
    const { payload } = unframe(pinned.write({ c: 3, b: 2 }), 'value', [])!
    assert.deepEqual(unframe(programOf(all).write({ c: 3, b: 2 }), 'value', [])!.payload, payload)
  })

  it('does not let a field that a version has removed be silently undefined', () => {
    const [a, b] = [...'ab'].map((name) => ({ name, type: 'int' }))
    const { read, write } = programOf(versionsOf('AVRO', record('R', a!, b!), record('R', a!)))
    assert.deepEqual(read(write({ a: 1, b: 2 })), { a: 1, b: 2 })
    assert.deepEqual(read(write({ a: 1 })), { a: 1 })
    assert.throws(() => read(write({ a: 1 }))['b'], /no field b/)
  })

  it('reads a JSON document with its own version, and writes only what the latest allows', () => {
    const all = versionsOf('JSON', { type: 'number' }, { type: 'integer' })
    assert.equal(programOf(all).read(programOf(all, 1).write(0.5)), 0.5)
    assert.throws(() => programOf(all).write(0.5), { name: 'InvalidValueError' })
  })

  it('still reads the JSON documents from before its history', () => {
    const all = versionsOf('JSON', { title: 'a' }, { title: 'b' }, { required: ['b'] })
    const payload = Buffer.from('{}')
    assert.deepEqual(
      merged(all.slice(1)).reader.decode(payload, all[0]!.schema, { style: 'native' }),
      {},
    )
  })

  it('does not round a double because a later version has a float', () => {
    const types = ['double', 'float', ['null', 'float']]
    const all = versionsOf('AVRO', ...types.map((type) => record('R', { name: 'x', type })))
    const { read, write } = programOf(all)
    const check = fc.property(fc.double(), (x) => assert.deepEqual(read(write({ x })), { x }))
    fc.assert(check, { examples: [[52.520008123]] })
    assert.equal(write({ x: 0.1 }).readInt32BE(1), 3)
  })

  it('writes null for an omitted field that gets a default only later', () => {
    const all = versionsOf(
      'AVRO',
      record('R', { name: 'x', type: ['null', 'string'] }),
      ...[...'ab'].map((one) => record('R', { name: 'x', type: ['string', 'null'], default: one })),
    )
    const { read, write } = programOf(all)
    assert.deepEqual(write({}, 'key'), programOf(all, 1).write({}, 'key'))
    assert.deepEqual(read(write({})), { x: null })
  })

  it('gives the name of a message one meaning in all versions', () => {
    const order = 'syntax = "proto3"; package shop; message Order { message Item {} }'
    const all = versionsOf('PROTOBUF', order, `${order} message Item {}`)
    assert.equal(fullNameIn(all.slice(0, 1), 'Item'), undefined)
    assert.equal(fullNameIn(all, 'Item'), 'shop.Item')
    assert.equal(fullNameIn(all, 'Order.Item'), 'shop.Order.Item')
  })

  it('reads a large JSON integer as the type that its property had first', () => {
    const types = ['integer', 'number', ['integer', 'number']]
    for (const first of types) {
      for (const second of [...types, undefined]) {
        const schemas = [first, second].map((type) => ({ properties: { n: { items: { type } } } }))
        const all = versionsOf('JSON', ...schemas)
        const bytes = programOf(all).write({ n: [1700000000123000000n] })
        assert.deepEqual(programOf(all).read(bytes), programOf(all, 1).read(bytes))
      }
    }
  })

  it('does not guess the unit of a count', () => {
    const types = ['millis', 'micros'].map((unit) => ({
      type: 'long',
      logicalType: `timestamp-${unit}`,
    }))
    const all = versionsOf('AVRO', ...types.map((type) => record('R', { name: 'at', type })))
    assert.throws(() => programOf(all).write({ at: 5 }), /could be a count of/)
    assert.deepEqual(merged(all).changed, ['R.at'])
  })

  it('gives a default the type of the version that declares it', () => {
    const [millis, micros] = ['millis', 'micros'].map((unit) =>
      record('R', { name: 'at', type: { type: 'long', logicalType: `timestamp-${unit}` } }),
    )
    const plain = record('R', { name: 'at', type: 'long', default: 5 })
    const all = versionsOf('AVRO', record('R'), millis, micros, plain)
    const { read, write } = programOf(all)
    assert.deepEqual(read(programOf(all, 1).write({})), { at: 5 })
    assert.equal(JSON.stringify(read(write({}))), '{"at":"1970-01-01T00:00:00.005Z"}')
  })
})
