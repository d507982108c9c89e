import assert from 'node:assert/strict'
import avsc from 'avsc'
import protobuf from 'protobufjs'
import { ByteWriter } from './bytes.ts'
import { parseSchema, type ValueOptions } from './formats.ts'
import { jsonProblems } from './json/compatibility.ts'
import { JsonSchema } from './json/load.ts'
import { type JsonObject, parseJson, printJson } from './json-text.ts'
import type { Format } from './schema.ts'
import { dateOf } from './times.ts'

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

function decoded(format: Format, json: unknown, bytes: Buffer, writer = json): unknown {
  return parse(format, json).decode(bytes, parse(format, writer), { style: 'native' })
}

describe('libraries/schemas/formats: values keep their meaning', () => {
  const event = (name: string) => ({ type: 'record', name, fields: [{ name: 'id', type: 'int' }] })
  const logical = (type: string, logicalType: string) => ({ type, logicalType })

  it('writes a decoded Avro union with the same branch, for every pair of types', () => {
    const samples: [object | string, unknown][] = [
      ['null', null],
      ['string', 'AAAA'],
      ['bytes', Buffer.from('abc')],
      ['double', 0.5],
      // A small integer may move between numeric branches, which keeps its value.
      ['long', 2n ** 60n + 1n],
      [event('Created'), { id: 1 }],
      [event('Deleted'), { id: 1 }],
      [{ type: 'map', values: 'int' }, { id: 1 }],
      [{ type: 'enum', name: 'X', symbols: ['AAAA'] }, 'AAAA'],
      [{ type: 'enum', name: 'Y', symbols: ['AAAA'] }, 'AAAA'],
      [{ type: 'fixed', name: 'F', size: 3 }, Buffer.from('abc')],
      [{ type: 'fixed', name: 'D', size: 3, logicalType: 'decimal', precision: 4 }, '15'],
      [logical('int', 'date'), 3],
    ]
    for (const [type, value] of samples) {
      for (const [other] of samples.filter(([one]) => one !== type)) {
        const text = JSON.stringify([other, type])
        const bytes = Buffer.concat([
          Buffer.of(2),
          type === 'bytes' ? Buffer.of(6) : Buffer.of(),
          encoded('AVRO', JSON.stringify(type), value),
        ])
        const schema = parse('AVRO', text)
        for (const style of ['native', 'json'] as const) {
          for (const writer of [schema, parse('AVRO', text)]) {
            const output = new ByteWriter()
            const read = schema.decode(bytes, writer, { style })
            schema.encode(output, style === 'json' ? parseJson(printJson(read)) : read, { style })
            assert.deepEqual(output.finish(), bytes, `${style} ${text}`)
          }
        }
      }
    }
  })

  it('names the branch of an ambiguous union, and does not guess it', () => {
    const union = [event('Created'), event('Deleted')]
    assert.deepEqual(decoded('AVRO', union, Buffer.of(2, 2)), { Deleted: { id: 1 } })
    assert.throws(() => encoded('AVRO', union, { id: 1 }), /fits both Created and Deleted/)
    const fields = [{ name: 'event', type: union, default: { id: 1 } }]
    assert.deepEqual(encoded('AVRO', { type: 'record', name: 'R', fields }, {}), Buffer.of(0, 2))
    const times = [logical('int', 'date'), logical('long', 'timestamp-millis')]
    assert.throws(() => encoded('AVRO', times, dateOf(0)), /fits both int and long/)
    assert.deepEqual(decoded('AVRO', ['null', 'string', 'int', 'long'], Buffer.of(6, 2)), 1)
  })

  it("converts an Avro time to the reader's unit", () => {
    const read = (reader: object, writer: object, value: number) =>
      decoded('AVRO', reader, encoded('AVRO', writer, value), writer)
    const [millis, micros] = ['millis', 'micros'].map((one) => logical('long', `timestamp-${one}`))
    assert.deepEqual(read(millis!, micros!, 5999), dateOf(5))
    assert.deepEqual(read(millis!, micros!, -1), dateOf(-1))
    assert.equal(read(micros!, millis!, 5), 5000)
    assert.equal(read(micros!, logical('int', 'date'), 1), 86_400_000_000)
    assert.equal(read(logical('long', 'time-micros'), logical('int', 'time-millis'), 5), 5000)
  })

  it('does not round the integers of a JSON document', () => {
    const text = '{"id":9007199254740993,"n":[5,0.5],"at":"1970-01-01T00:00:00.000Z"}'
    const value = { id: 9007199254740993n, n: [5, 0.5], at: dateOf(0) }
    const schema = { properties: { id: { type: 'integer' } } }
    assert.equal(encoded('JSON', schema, value).toString(), text)
    assert.deepEqual(decoded('JSON', schema, Buffer.from(text.replace('0.5', '0.50'))), {
      ...value,
      at: value.at.toJSON(),
    })
  })

  it('reads old documents after a compatible change of "format"', () => {
    const email = { type: 'string', format: 'email' }
    assert.deepEqual(rules('JSON', email, { type: 'string' }), [])
    assert.equal(decoded('JSON', email, Buffer.from('"bob"')), 'bob')
  })

  it('applies patterns that escape punctuation, as Java and Python allow', () => {
    const pattern = String.raw`^\p{L}\-[a\-c\_]\\\:$`
    const schema = { patternProperties: { '^x\\-': { pattern } }, additionalProperties: false }
    const value = { 'x-a': 'é--\\:' }
    assert.deepEqual(decoded('JSON', schema, encoded('JSON', schema, value)), value)
    assert.throws(() => encoded('JSON', schema, { 'x-a': 'é-b\\:' }), { name: 'InvalidValueError' })
    assert.equal(parse('JSON', schema).print(false), JSON.stringify(schema))
  })
})

describe('libraries/schemas/formats: no data is changed silently', () => {
  it('reads only the Protobuf message that it writes', () => {
    const schema = parse(
      'PROTOBUF',
      'message Created { optional int32 id = 1; } message Deleted {}',
    )
    const output = new ByteWriter()
    schema.encode(output, {}, { style: 'native', message: 'Deleted' })
    const read = (options: ValueOptions) => schema.decode(output.finish(), schema, options)
    assert.throws(() => read({ style: 'native' }), /it is a message Deleted/)
    assert.deepEqual(read({ style: 'native', message: 'Deleted' }), {})
    assert.deepEqual(read({ style: 'json' }), {})
    assert.throws(() => schema.checkUsable({ style: 'native', message: 'Gone' }), /no message/)
  })

  it('rejects a value whose data it would drop', () => {
    const proto = 'message M { optional M m = 1; map<string, int32> n = 2; optional float f = 3; }'
    const [map, record] = [
      { type: 'map', values: 'int' },
      { type: 'record', name: 'R', fields: [] },
    ]
    const rejects = (format: Format, schema: unknown, value: unknown) =>
      assert.throws(() => encoded(format, schema, value), { name: 'InvalidValueError' })
    for (const value of [new Set([1]), Promise.resolve(1), /a/, new ArrayBuffer(1)]) {
      for (const schema of [map, record, ['null', map]]) rejects('AVRO', schema, value)
      for (const one of [value, { m: value }, { n: value }]) rejects('PROTOBUF', proto, one)
      rejects('JSON', {}, [{ value }])
    }
    const entries = new Map([['a', 1]])
    for (const value of [entries, NaN, -Infinity]) rejects('JSON', {}, { value })
    for (const m of [entries, dateOf(0)]) rejects('PROTOBUF', proto, { m })
    rejects('AVRO', record, entries)
    rejects('AVRO', '"float"', 1e39)
    rejects('PROTOBUF', proto, { f: -1e39 })
    assert.deepEqual(decoded('AVRO', [map], encoded('AVRO', [map], entries)), { a: 1 })
    assert.equal(decoded('AVRO', '"float"', encoded('AVRO', '"float"', Infinity)), Infinity)
  })

  it('applies the patterns of other dialects as JavaScript does with flags', () => {
    const items = String.raw`a B \d [a-c] [^A-Cx] [\w-.] [.-\d] \- . \x41 { ] a{2} (a|b)+`.split(
      ' ',
    )
    const texts = [...'aAbBxX1-.{]\n', 'aA', 'aa', 'a1', 'Ab', '1-', 'b\n']
    for (const body of items.flatMap((first) => ['', ...items].map((next) => first + next))) {
      for (const flags of ['', 'i', 's']) {
        const pattern = `${flags && `(?${flags})`}\\A${body}\\z`
        const schema = new JsonSchema(JSON.stringify({ pattern }), [])
        const expected = new RegExp(`^${body}$`, flags)
        for (const text of texts) {
          const isAccepted = schema.accepts(schema.root as JsonObject, text)
          assert.equal(isAccepted, expected.test(text), `${pattern} ${text}`)
        }
      }
    }
  })

  it('blames a pattern that it cannot apply on the schema, and still compares it', () => {
    const schema = { enum: ['a'], pattern: 'a++' }
    assert.throws(() => parse('JSON', schema).checkUsable({ style: 'native' }), /pattern "a\+\+"/)
    assert.deepEqual(rules('JSON', schema, schema), [])
  })

  it('calls no pair of JSON Schemas compatible that loses a document', () => {
    const [string, integer, number] = ['string', 'integer', 'number'].map((type) => ({ type }))
    const [a, b] = ['a', 'b'].map((name) => {
      return { type: 'object', properties: { [name]: string }, required: [name] }
    })
    const closed = (json: unknown) => ({ ...(json as object), unevaluatedProperties: false })
    const lists = [
      [integer, string],
      [integer, string, number],
      [a],
      [a, b],
      [closed(a), closed(b)],
    ]
    const schemas = [
      ...[{}, string, integer, a, { allOf: [a] }, { allOf: [a, b] }].flatMap((one) => [
        one,
        closed(one),
      ]),
      ...lists.flatMap((list) => [{ oneOf: list }, { anyOf: list }]),
      ...[{}, { minContains: 0 }, { minContains: 2 }].map((one) => ({ contains: string, ...one })),
      ...[[], [string]].map((prefixItems) => ({ prefixItems, unevaluatedItems: false })),
      ...['{"then":false}', '{"if":true,"then":false}'].map((text) => JSON.parse(text)),
    ]
    const documents = [1, 0.5, 'a', {}, { a: '' }, { b: '' }, { a: '', b: '' }, [], ['a'], ['a', 1]]
    const cases = schemas.map((p) => {
      const schema = new JsonSchema(JSON.stringify({ properties: { p } }), [])
      const accepted = documents.filter((one) =>
        schema.accepts(schema.root as JsonObject, { p: one }),
      )
      return { schema, accepted, text: JSON.stringify(p) }
    })
    const roles = { reader: 'new', writer: 'old', isReaderNew: true }
    for (const reader of cases) {
      for (const writer of cases) {
        const isLossy = writer.accepted.some((one) => !reader.accepted.includes(one))
        if (!isLossy && reader !== writer) continue
        const isRejected = jsonProblems(reader.schema, writer.schema, roles).length > 0
        assert.equal(isRejected, isLossy, `${reader.text} reads ${writer.text}`)
      }
    }
    assert.deepEqual(rules('JSON', { oneOf: [closed(a), closed(b)] }, closed(a)), [])
    const extended = { ...a, properties: { a: string, c: integer } }
    assert.deepEqual(rules('JSON', closed(extended), closed(a)), [])
  })

  it('does not let a Protobuf reader require what the writer may omit', () => {
    const [optional, required] = ['optional', 'required'].map(
      (one) => `message M { ${one} bool b = 1; }`,
    )
    assert.deepEqual(rules('PROTOBUF', required, optional), ['REQUIRED_FIELD_ADDED'])
    assert.deepEqual(rules('PROTOBUF', optional, required), [])
  })
})

describe('libraries/schemas/formats', () => {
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
