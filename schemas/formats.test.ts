import assert from 'node:assert/strict'
import avsc from 'avsc'
import protobuf from 'protobufjs'
import { ByteWriter } from './bytes.ts'
import { parseSchema } from './formats.ts'
import type { Format } from './schema.ts'

const parse = (format: Format, json: unknown) =>
  parseSchema({ format, text: typeof json === 'string' ? json : JSON.stringify(json), imports: [] })

function rules(format: Format, reader: unknown, writer: unknown): string[] {
  const roles = { reader: 'new', writer: 'old', isReaderNew: true }
  return parse(format, reader)
    .problemsReading(parse(format, writer), roles)
    .map(({ rule }) => rule)
}

function encoded(format: Format, json: unknown, value: unknown): Buffer {
  const output = new ByteWriter()
  parse(format, json).encode(output, value, { style: 'native' })
  return output.finish()
}

describe('schemas/formats', () => {
  it('writes Avro as avsc does, and reads it back', () => {
    const types = {
      n: 'long',
      text: ['null', 'string'],
      list: { type: 'array', items: 'double' },
      kind: { type: 'enum', name: 'Kind', symbols: ['A', 'B'] },
      next: ['null', 'R'],
    }
    const fields = Object.entries(types).map(([name, type]) => ({ name, type }))
    const json = { type: 'record', name: 'R', fields }
    const inner = { n: -(2 ** 50), text: null, list: [], kind: 'A', next: null }
    const value = { n: 300, text: 'é', list: [0.1], kind: 'B', next: inner }
    const bytes = encoded('AVRO', json, value)
    assert.deepEqual(bytes, avsc.Type.forSchema(json as never).toBuffer(value))
    const schema = parse('AVRO', json)
    assert.deepEqual(schema.decode(bytes, schema, { style: 'native' }), value)
    assert.deepEqual(rules('AVRO', json, json), [])
  })

  const PROTO = `syntax = "proto3"; package shop; option java_package = "x";
    message Order { message Line { sint32 n = 1; } map<string, Line> lines = 1;
      oneof pay { string card = 2; fixed32 cash = 3; } optional int32 zero = 4 [deprecated = true];
      repeated int32 list = 5; Kind kind = 6; reserved 9 to 11; }
    enum Kind { A = 0; B = 1; }`

  it('writes Protobuf as protobufjs does, and reads it back', () => {
    const value = { lines: { a: { n: -3 } }, cash: 7, zero: 0, list: [1, -1], kind: 'B' }
    const type = (protobuf.parse(PROTO).root.resolveAll() as protobuf.Root).lookupType('shop.Order')
    const bytes = encoded('PROTOBUF', PROTO, value)
    assert.deepEqual(bytes.subarray(1), type.encode(type.fromObject(value)).finish())
    const schema = parse('PROTOBUF', PROTO)
    assert.deepEqual(schema.decode(bytes, schema, { style: 'native' }), value)
  })

  it('gets the same Protobuf schema back from its text and from its descriptor', () => {
    const old = `message M { required bytes b = 1 [default = "\\001"]; optional group G = 2 {} }`
    const known = `syntax = "proto3"; import "confluent/meta.proto";
      import "google/type/date.proto"; import "google/protobuf/api.proto";
      message M { google.type.Date d = 1 [(confluent.field_meta) = { tags: "PII" }]; }`
    for (const schema of [PROTO, old, known].map((text) => parse('PROTOBUF', text))) {
      assert.equal(parse('PROTOBUF', schema.print(false)).print(false), schema.print(false))
      assert.equal(parse('PROTOBUF', schema.serialize()).print(true), schema.print(true))
    }
  })

  it('compares Protobuf fields by number and wire type', () => {
    const after = (old: string, next: string) => rules('PROTOBUF', PROTO.replace(old, next), PROTO)
    assert.deepEqual(after('int32 zero', 'uint64 renamed'), [])
    assert.deepEqual(after('sint32', 'int32'), ['FIELD_SCALAR_KIND_CHANGED'])
    assert.deepEqual(after('string card = 2;', ''), ['ONEOF_FIELD_REMOVED'])
  })

  it('compares JSON Schemas by the documents that they accept', () => {
    const open = { type: 'object', properties: { next: { $ref: '#' } } }
    const closed = { ...open, additionalProperties: false }
    const properties = { ...open.properties, n: { type: 'integer' } }
    assert.deepEqual(rules('JSON', { ...closed, properties }, closed), [])
    assert.deepEqual(rules('JSON', { ...open, properties }, open), [
      'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL',
    ])
    assert.deepEqual(rules('JSON', { type: ['number', 'null'] }, { enum: [1] }), [])
    assert.throws(() => encoded('JSON', closed, { other: 1 }), { name: 'InvalidValueError' })
    assert.throws(() => parse('JSON', { $ref: 'http://example.test/a' }), {
      name: 'InvalidSchemaError',
    })
  })
})
