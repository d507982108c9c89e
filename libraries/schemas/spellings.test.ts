import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { ByteWriter } from './bytes.ts'
import { parseSchema } from './formats.ts'
import { parseJson, printJson } from './json-text.ts'
import { GOOGLE_FILES } from './protobuf/generated/google.ts'
import type { Format, Import, Style } from './schema.ts'
import { dateOf } from './times.ts'

const parse = (format: Format, json: unknown, imports: Import[] = []) =>
  parseSchema({ format, text: typeof json === 'string' ? json : JSON.stringify(json), imports })

function codecOf(format: Format, json: unknown, style: Style = 'native') {
  const schema = parse(format, json)
  const encode = (value: unknown) => {
    const output = new ByteWriter()
    schema.encode(output, value, { style })
    return output.finish()
  }
  const decode = (bytes: Buffer) => schema.decode(bytes, schema, { style })
  return { encode, decode, readBack: (value: unknown) => decode(encode(value)) }
}

const INVALID = { name: 'InvalidValueError' }
const ROLES = { reader: 'new', writer: 'old', isReaderNew: true }

describe('libraries/schemas/spellings: Protobuf', () => {
  const OPTIONS = `package p; import "google/protobuf/descriptor.proto";
    message Rule { optional int32 min = 1; repeated string tags = 2; optional double ratio = 3; }
    extend google.protobuf.FieldOptions { optional Rule rule = 5000; }`
  const entry = 'option map_entry = true; string key = 1; int64 value = 2;'
  const SPELLINGS = [
    [
      'syntax = "proto3"; package p; message M { map<string, int64> pages = 1; message N {} }',
      `syntax = "proto3"; package p; message M { repeated .p.M.PagesEntry pages = 1;
        message PagesEntry { ${entry} } message N {} }`,
    ],
    [
      'syntax = "proto3"; message M { optional int32 a_b = 1; oneof o { int32 c = 2; } }',
      `syntax = "proto3"; message M { oneof _a_b { optional int32 a_b = 1 [json_name = "aB"]; }
        oneof o { optional int32 c = 2; } }`,
    ],
    [
      'message M { optional int32 a = 1 [default = 0x10]; optional float b = 2 [default = 1e3]; }',
      `syntax = "proto2"; message M { optional float b = 2 [default = 1000.0];
        optional int32 a = 1 [default = 16]; }`,
    ],
    [
      `${OPTIONS} message M { optional int32 a = 1 [(rule).ratio = 1.50, (rule).min = 010,
        (rule).tags = 'x', (rule).tags = "y"]; }`,
      `${OPTIONS} message M { optional int32 a = 1
        [(.p.rule) = { tags: ["x", "y"] min: 8; ratio: 1.5 }]; }`,
    ],
  ]

  it('gives all spellings of a schema, and their descriptors, one normal form', () => {
    for (const texts of SPELLINGS) {
      const given = texts.map((text) => parse('PROTOBUF', text))
      const all = given.flatMap((one) => [
        one,
        ...[one.serialize(), one.print(false), one.print(true)].map((text) =>
          parse('PROTOBUF', text),
        ),
      ])
      for (const one of all) {
        assert.equal(one.print(true), all[0]!.print(true))
        assert.deepEqual(
          [...one.problemsReading(all[0]!, ROLES), ...all[0]!.problemsReading(one, ROLES)],
          [],
        )
      }
    }
  })

  it("reads Java's form of a map as a map, and stores it as Java's deserializer needs it", () => {
    const [source, java] = SPELLINGS[0]!.map((text) => codecOf('PROTOBUF', text))
    assert.deepEqual(java!.decode(source!.encode({ pages: { a: 1 } })), { pages: { a: 1 } })
    assert.deepEqual(java!.readBack({ pages: [{ key: 'a', value: 1 }] }), { pages: { a: 1 } })
    assert.match(parse('PROTOBUF', SPELLINGS[0]![1]).print(false), /message PagesEntry/)
  })

  it('has every type of the well-known files', () => {
    const imports = Object.keys(GOOGLE_FILES).map((path) => `import "${path}";`)
    const types = [
      'protobuf.FieldDescriptorProto.Type',
      'protobuf.SourceCodeInfo',
      'type.LocalizedText',
    ]
    const fields = types.map((type, at) => `optional google.${type} f${at} = ${at + 1};`)
    const schema = parse('PROTOBUF', `${imports.join(' ')} message M { ${fields.join(' ')} }`)
    assert.equal(parse('PROTOBUF', schema.serialize()).print(true), schema.print(true))
  })

  it('reads the default of an absent proto2 field, and leaves the field absent', () => {
    const { encode, readBack } = codecOf(
      'PROTOBUF',
      'message M { optional int32 a = 1 [default = 3]; }',
    )
    const value = readBack({}) as { a: number }
    assert.deepEqual([value.a, encode(value)], [3, encode({})])
    value.a = 3
    assert.deepEqual(readBack(value), { a: 3 })
  })

  const FILES = ['struct', 'any', 'duration', 'wrappers', 'field_mask']
  const KNOWN = `syntax = "proto3";
    ${FILES.map((name) => `import "google/protobuf/${name}.proto";`).join(' ')}
    message M { google.protobuf.Struct the_struct = 1; google.protobuf.Value value = 2;
      google.protobuf.Any any = 3; google.protobuf.Duration duration = 4;
      google.protobuf.Int64Value wrapper = 5; google.protobuf.FieldMask mask = 6;
      map<string, google.protobuf.Value> values = 7; optional double d = 8 [json_name = "D"]; }`

  it('takes standard JSON, and shows it', () => {
    const { readBack } = codecOf('PROTOBUF', KNOWN, 'json')
    const any = { '@type': 'type.googleapis.com/google.protobuf.Duration', value: '-0.500s' }
    const same = { value: null, any, duration: '10s' }
    const given = {
      theStruct: { fields: { a: { stringValue: 'x' } } },
      ...same,
      wrapper: '7',
      mask: 'a.userName',
      values: { k: null },
      D: '1e2',
    }
    assert.deepEqual(JSON.parse(printJson(readBack(given))), {
      the_struct: given.theStruct,
      ...same,
      wrapper: 7,
      mask: given.mask,
      values: given.values,
      d: 100,
    })
    assert.throws(() => readBack({ theStruct: {}, the_struct: {} }), INVALID)
  })

  it('can produce whatever it shows of a Struct', async () => {
    const { encode, decode } = codecOf('PROTOBUF', KNOWN, 'json')
    const name = fc.constantFrom('fields', 'values', 'stringValue', 'bool_value', 'a')
    const { value } = fc.letrec((tie) => ({
      value: fc.oneof(
        { maxDepth: 4 },
        fc.constantFrom<object>(
          { null_value: 0 },
          { string_value: 'a' },
          { number_value: 0.5 },
          { number_value: NaN },
        ),
        fc.array(tie('value'), { maxLength: 2 }).map((values) => ({ list_value: { values } })),
        fc
          .dictionary(name, tie('value'), { maxKeys: 2 })
          .map((fields) => ({ struct_value: { fields } })),
      ),
    }))
    const native = codecOf('PROTOBUF', KNOWN)
    const check = fc.property(value, fc.dictionary(name, value, { maxKeys: 2 }), (one, fields) => {
      const bytes = native.encode({ value: one, the_struct: { fields }, values: fields })
      assert.deepEqual(encode(parseJson(printJson(decode(bytes)))), bytes)
    })
    await fc.assert(check, { numRuns: 200 })
  })
})

describe('libraries/schemas/spellings: the precision of encoded values', () => {
  const logical = (type: string, logicalType: string) => codecOf('AVRO', { type, logicalType })

  it('rejects a time that its type cannot hold, in any time zone', () => {
    const zone = process.env['TZ']
    process.env['TZ'] = 'Europe/Berlin'
    try {
      const midnight = 20_484 * 86_400_000
      const date = logical('int', 'date')
      for (const value of [
        dateOf(midnight - 3_600_000),
        dateOf(midnight + 1),
        '2026-01-31T00:00+01:00',
        '2026-01-31T12:00',
      ]) {
        assert.throws(() => date.encode(value), INVALID)
      }
      for (const value of [dateOf(midnight), '2026-01-31'])
        assert.deepEqual(date.readBack(value), dateOf(midnight))
      const local = logical('long', 'local-timestamp-millis')
      for (const value of [dateOf(midnight), '2026-01-31T01:00+01:00'])
        assert.equal(local.readBack(value), midnight)
      assert.equal(local.readBack('2026-01-31T00:00'), midnight)
    } finally {
      if (zone === undefined) delete process.env['TZ']
      else process.env['TZ'] = zone
    }
  })

  it('reads back every integer that it accepts, whatever the integer type', async () => {
    const codecs = [
      ...['int', 'long'].map((type) => codecOf('AVRO', `"${type}"`, 'json')),
      codecOf('JSON', {}, 'json'),
    ]
    const integer = fc.oneof(
      fc.bigInt(-(2n ** 26n), 2n ** 26n),
      fc.bigInt(-(2n ** 63n), 2n ** 63n),
      fc.bigInt(1n, 9_000_000_000_000n).map((n) => n * 1_000_000n),
    )
    const check = fc.property(integer, (n) => {
      assert.equal(BigInt(codecOf('JSON', {}).decode(Buffer.from(`${n}`)) as number), n)
      for (const { encode, decode } of codecs) {
        let bytes: Buffer
        try {
          bytes = encode(parseJson(`${n}`))
        } catch (error) {
          assert.equal((error as Error).name, INVALID.name)
          continue
        }
        const value = decode(bytes)
        assert.equal(printJson(value), `${n}`)
      }
    })
    await fc.assert(check, { numRuns: 200 })
  })

  it('takes a large float as other languages print it', async () => {
    const { encode } = codecOf('AVRO', '"float"', 'json')
    const check = fc.property(fc.float({ min: 2 ** 24, max: 2 ** 100 }), (float) => {
      const texts = [6, 7, 8].map((digits) => float.toExponential(digits).replace('e+', 'E'))
      for (const text of texts.filter((one) => Math.fround(Number(one)) === float))
        assert.equal(encode(parseJson(text)).readFloatLE(), float)
    })
    await fc.assert(check)
    assert.equal(encode(parseJson('123456790.0')).readFloatLE(), 123456792)
  })

  it('reads a large JSON number as it was written', () => {
    const { readBack } = codecOf('JSON', {
      patternProperties: { '^x': { prefixItems: [{ type: 'number' }] } },
    })
    const value = { x: [2 ** 60], y: 1e20, z: 1700000000123000000n }
    assert.deepEqual(readBack(value), value)
  })

  it('takes the nearest value of a type, and the branch of a union that keeps it', () => {
    const cases = [
      ['"long"', 1700000000123 * 1e6, 1700000000123000000n],
      ['"float"', 20000001, 20000000],
      ['"float"', 1e-50, 0],
      ['"double"', 2n ** 60n + 1n, 2 ** 60],
      ['{"type":"long","logicalType":"local-timestamp-millis"}', dateOf(86_400_000), 86_400_000],
      ['"string"', '\ud800', '\ufffd'],
      ['["float","long"]', 20000001, 20000001],
      ['["long","double"]', 2 ** 60, 2 ** 60],
    ]
    const decimal = { type: 'bytes', logicalType: 'decimal', precision: 30 }
    const { readBack } = codecOf('AVRO', ['float', decimal])
    assert.deepEqual(
      [20000001, 2 ** 60].map((one) => Object.keys(readBack(one) as object)),
      [['bytes'], ['float']],
    )
    for (const [type, value, expected] of cases)
      assert.equal(codecOf('AVRO', type).readBack(value), expected)
  })

  it('rejects other values that it would change', () => {
    const cases = [
      ['"long"', 2 ** 64],
      ['"float"', 1e50],
      ['"int"', parseJson('1.0000000000000000001')],
      [{ type: 'bytes', logicalType: 'decimal', precision: 2 }, Buffer.of(100)],
    ]
    for (const [type, value] of cases)
      assert.throws(() => codecOf('AVRO', type).encode(value), INVALID)
    assert.throws(() => codecOf('JSON', {}).encode({ at: dateOf(Number.NaN) }), INVALID)
  })
})

describe('libraries/schemas/spellings: files', () => {
  it('reads a schema with comments', () => {
    const text = '/* é */ {"type": "fixed", // "x"\r\n"name": "F", "doc": "a // b", "size": 1}'
    const printed = '{"type":"fixed","name":"F","doc":"a // b","size":1}'
    assert.equal(parse('AVRO', text).print(false), printed)
    assert.throws(() => parse('AVRO', '{\n"type": "int",\n}'), /line 3/)
  })

  it('resolves the references of JSON Schemas as they are written', () => {
    const fragment = {
      $id: '/fragment/1',
      properties: { n: { $ref: '#/$defs/n' } },
      $defs: { n: { type: 'integer' } },
    }
    const named = (name: string, $ref: string) => ({
      properties: { a: { $ref } },
      components: { [name]: { properties: { n: { type: 'integer' } } } },
    })
    const schemas = [
      { $id: '/root/1', properties: { a: fragment, b: fragment } },
      { $id: 'urn:x:y', properties: { b: fragment, a: { $ref: '/fragment/1' } } },
      { properties: { a: { ...fragment, $defs: {} } }, $defs: fragment.$defs },
      { properties: { a: { $ref: '/fragment/1' } }, other: [{ fragment, sloppy: { $ref: 'x' } }] },
      {
        ...named('A', '#/components/A'),
        allOf: [{ properties: { b: { $ref: '#/x' } } }],
        x: { required: true },
      },
      ...['Map<a,b>', 'a b', 'é', '100%', 'a:b'].flatMap((name) =>
        [name, encodeURIComponent(name)].map((one) => named(name, `#/components/${one}`)),
      ),
    ]
    for (const schema of schemas) {
      const { encode } = codecOf('JSON', schema)
      encode({ a: { n: 1 } })
      assert.throws(() => encode({ a: { n: 'x' } }), INVALID, JSON.stringify(schema))
    }
  })
})
