import assert from 'node:assert/strict'
import { ByteWriter, narrowed } from './bytes.ts'
import { parseSchema } from './formats.ts'
import type { Format } from './schema.ts'

const NATIVE = { style: 'native' } as const

const parse = (format: Format, json: unknown) =>
  parseSchema({ format, text: typeof json === 'string' ? json : JSON.stringify(json), imports: [] })

/** Writes a value with one schema, and reads it with a compatible one. */
function readBack(format: Format, value: unknown, writer: unknown, reader = writer): unknown {
  const [from, to] = [parse(format, writer), parse(format, reader)]
  const roles = { reader: 'new', writer: 'old', isReaderNew: true }
  assert.deepEqual(to.problemsReading(from, roles), [])
  const output = new ByteWriter()
  from.encode(output, value, NATIVE)
  return to.decode(output.finish(), from, NATIVE)
}

const record = (name: string, ...fields: object[]) => ({ type: 'record', name, fields })

describe('schemas/round-trips', () => {
  it('keeps an integer that a float holds, and any number that a union can hold', () => {
    for (let bits = 1; bits < 53; bits++) {
      const exact = Math.fround(1.37 * 2 ** bits)
      const integer = Math.floor(exact)
      assert.equal(readBack('AVRO', integer, '"float"'), integer)
      assert.equal(readBack('AVRO', integer, '"float"', '"double"'), integer)
      assert.deepEqual(
        readBack('PROTOBUF', { f: integer }, 'message M { optional float f = 1; }'),
        {
          f: integer,
        },
      )
      for (const n of [integer, integer + 1])
        assert.equal(readBack('AVRO', n, ['float', 'long']), n)
      for (const n of [exact, exact / 2 ** 60, exact * 2 ** 60, 0.1]) {
        assert.equal(readBack('AVRO', n, ['float', 'double']), n)
      }
    }
  })

  it('fills every Avro field when an alias names another field', () => {
    const writer = record('R', { name: 'a', type: 'int' })
    const renamed = { name: 'b', type: 'long', aliases: ['a'] }
    const cases = [
      [{ name: 'a', type: 'int', default: 0 }, 0],
      [{ name: 'a', type: 'int' }, 7],
    ] as const
    for (const [field, a] of cases) {
      for (const reader of [record('R', field, renamed), record('R', renamed, field)]) {
        assert.deepEqual(readBack('AVRO', { a: 7 }, writer, reader), { a, b: 7 })
        assert.deepEqual(readBack('AVRO', { a: 1, b: 2 }, reader), { a: 1, b: 2 })
      }
    }
  })

  it('reads with the Avro branch that made the schemas compatible', () => {
    const [a, z] = ['a', 'z'].map((name) => ({ name, type: 'int' }))
    const reader = [record('x.E', z!), record('y.E', a!)]
    assert.deepEqual(readBack('AVRO', { a: 1 }, record('w.E', a!), reader), { 'y.E': { a: 1 } })
  })

  it('does not take text for a decimal, or a decimal for text', () => {
    const decimal = { type: 'bytes', logicalType: 'decimal', precision: 4, scale: 2 }
    assert.throws(() => readBack('AVRO', '12', '"string"', decimal), /decimal/)
    assert.throws(() => readBack('AVRO', '12', decimal, '"string"'), /decimal/)
  })

  it('rejects a Protobuf integer that does not fit the type of the reader', () => {
    const families = [
      ['int32', 'uint32', 'int64', 'uint64'],
      ['sint32', 'sint64'],
      ['fixed32', 'sfixed32'],
      ['fixed64', 'sfixed64'],
    ]
    const fits = (type: string, n: bigint) =>
      (/^[si]/.test(type) ? BigInt.asIntN : BigInt.asUintN)(Number(type.slice(-2)), n) === n
    const limits = [0n, 31n, 32n, 63n, 64n].flatMap((bits) => [2n ** bits, -(2n ** bits)])
    const shapes: [(type: string) => string, (n: unknown) => unknown][] = [
      [(type) => `${type} a = 1;`, (n) => n],
      [(type) => `repeated ${type} a = 1;`, (n) => [1, n]],
      [(type) => `map<string, ${type}> a = 1;`, (n) => ({ k: n })],
      [(type) => `map<${type}, bool> a = 1;`, (n) => ({ [String(n)]: true })],
      [(type) => `N a = 1; message N { ${type} b = 1; }`, (n) => ({ b: n })],
    ]
    const pairs = families.flatMap((all) => all.flatMap((a) => all.map((b) => [a, b] as const)))
    for (const [from, to] of pairs) {
      for (const n of limits.flatMap((one) => [one - 1n, one]).filter((one) => fits(from, one))) {
        for (const [declare, wrap] of shapes) {
          const schema = (type: string) => `syntax = "proto3"; message M { ${declare(type)} }`
          const value = { a: wrap(narrowed(n)) }
          const read = () => readBack('PROTOBUF', value, schema(from), schema(to))
          if (fits(to, n)) assert.deepEqual(read(), value)
          else assert.throws(read, new RegExp(`the ${from} value ${n}, which does not fit ${to}`))
        }
      }
    }
  })

  it('rejects any other Protobuf value that the type of the reader would change', () => {
    const schema = (type: string) =>
      `syntax = "proto3"; message M { ${type} a = 1; } enum E { A = 0; B = 1; }`
    const read = (a: unknown, from: string, to: string) =>
      readBack('PROTOBUF', { a }, schema(from), schema(to))
    assert.deepEqual(read(1, 'int32', 'bool'), { a: true })
    assert.deepEqual(read(true, 'bool', 'E'), { a: 'B' })
    assert.deepEqual(read('B', 'E', 'uint64'), { a: 1 })
    assert.deepEqual(read(Buffer.from('é'), 'bytes', 'string'), { a: 'é' })
    assert.deepEqual(read('é', 'string', 'bytes'), { a: Buffer.from('é') })
    assert.deepEqual(read(['x'], 'repeated string', 'string'), { a: 'x' })
    assert.throws(() => read(5, 'int32', 'bool'), /M\.a has the int32 value 5/)
    assert.throws(() => read(2 ** 32, 'int64', 'E'), /does not fit E/)
    assert.throws(() => read(Buffer.of(0xff), 'bytes', 'string'), /not UTF-8/)
    assert.throws(() => read(['x', 'y'], 'repeated string', 'string'), /M\.a has 2 values/)
  })

  it('rejects a missing item of a Protobuf list or map', () => {
    const schema = 'message M { repeated int32 list = 1; map<string, int32> m = 2; }'
    for (const value of [{ list: new Array(1) }, { m: { a: null } }, { m: { a: undefined } }]) {
      assert.throws(() => readBack('PROTOBUF', value, schema), { name: 'InvalidValueError' })
    }
  })

  it('applies both notations of an exclusive bound in every draft of JSON Schema', () => {
    const bounds = [
      { minimum: 2, exclusiveMinimum: true, maximum: 4, exclusiveMaximum: true },
      { minimum: 3, exclusiveMinimum: false, maximum: 3, exclusiveMaximum: false },
      { exclusiveMinimum: 2, exclusiveMaximum: 4 },
    ]
    for (const $schema of [undefined, 'http://json-schema.org/draft-04/schema#']) {
      for (const schema of bounds.map((one) => ({ $schema, ...one }))) {
        assert.equal(readBack('JSON', 3, schema), 3)
        for (const n of [2, 4]) {
          assert.throws(() => readBack('JSON', n, schema), { name: 'InvalidValueError' })
        }
      }
    }
  })

  it('ignores an $id beside a $ref in drafts 4 to 7', () => {
    const schemaOf = (draft: string) => ({
      $schema: `http://json-schema.org/${draft}/schema#`,
      $id: 'http://example.com/outer/',
      definitions: {
        inner: { $id: 'http://example.com/inner/part.json', type: 'string' },
        outer: { $id: 'part.json', type: 'number' },
      },
      allOf: [{ $id: 'http://example.com/inner/', $ref: 'part.json' }],
    })
    for (const draft of ['draft-04', 'draft-06', 'draft-07', 'draft/2019-09']) {
      const [valid, invalid] = draft.includes('/') ? ['a', 1] : [1, 'a']
      assert.equal(readBack('JSON', valid, schemaOf(draft)), valid)
      assert.throws(() => readBack('JSON', invalid, schemaOf(draft)), { name: 'InvalidValueError' })
    }
  })

  it('blames the JSON Schema, not the record, if validation cannot finish', () => {
    const self = { $ref: '#' }
    const unusable = [
      self,
      { anyOf: [{ type: 'string' }, self] },
      { properties: { a: { not: { $ref: '#/properties/a' } } } },
      { dependentRequired: { a: 5 } },
    ]
    for (const schema of unusable) {
      assert.throws(() => parse('JSON', schema).checkUsable(NATIVE), { name: 'InvalidSchemaError' })
    }
    parse('JSON', { anyOf: [{ items: self }, { properties: { a: self } }] }).checkUsable(NATIVE)
  })
})
