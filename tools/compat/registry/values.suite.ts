/**
 * Exchanges values with other projects' writers and readers, in a time zone other than UTC.
 *
 * A driver takes a URL and a JSON list of steps, and prints a JSON list of results. A step without
 * `hex` serializes its value, which gives the hex. A step with `hex` gives whether that
 * deserializes to its value. An object such as `{"$date": ...}` stands for the language's own type.
 */
import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { type Codec, whenReady } from '../../../libraries/client/topics/codec.ts'
import { ByteWriter } from '../../../libraries/schemas/bytes.ts'
import { Catalog } from '../../../libraries/schemas/catalog.ts'
import { type ParsedSchema, parseSchema } from '../../../libraries/schemas/formats.ts'
import { httpTransport } from '../../../libraries/schemas/http-transport.ts'
import { parseJson, printJson } from '../../../libraries/schemas/json-text.ts'
import { GOOGLE_FILES } from '../../../libraries/schemas/protobuf/generated/google.ts'
import { wireFieldsOf } from '../../../libraries/schemas/protobuf/wire.ts'
import { RestClient } from '../../../libraries/schemas/rest-client.ts'
import type { Style } from '../../../libraries/schemas/schema.ts'
import { avro, jsonSchema, protobuf, schemaRegistry } from '../../../libraries/schemas/schemas.ts'
import { dateOf } from '../../../libraries/schemas/times.ts'
import { TopicJson } from '../../../libraries/schemas/topic-json.ts'
import { startCluster, type TestCluster } from '../../../testing/start-cluster.ts'
import { temporaryDirectory } from '../../rig/processes.ts'
import { driverOrSkip, outputOf } from './drivers.ts'
import { GENERATED_FILE, packagesOf, wellKnownSource } from './well-known.ts'

const fieldsOf = (types: object) => Object.entries(types).map(([name, type]) => ({ name, type }))
const recordOf = (name: string, types: object) => ({
  type: 'record',
  name,
  namespace: 'shop',
  fields: fieldsOf(types),
})
const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })

const PARSERS: Readonly<Record<string, (text: string) => unknown>> = {
  $date: (text) => dateOf(Date.parse(text)),
  $instant: (text) => dateOf(Date.parse(text)),
  $decimal: String,
  $bytes: (text) => Buffer.from(text, 'hex'),
  $long: BigInt,
}
const nativeOf = (value: object): unknown =>
  JSON.parse(JSON.stringify(value), (_, one) => {
    const [tag = ''] = Object.keys(one ?? {})
    return PARSERS[tag]?.(one[tag]) ?? one
  })

/** Each field has its type and its value. */
const AVRO_FIELDS = {
  day: [logical('int', 'date'), { $date: '2026-01-31' }],
  early: [logical('int', 'date'), { $date: '1969-12-31' }],
  at: [logical('long', 'timestamp-millis'), { $instant: '2026-03-29T01:30:00.001Z' }],
  blob: ['bytes', { $bytes: '00ff' }],
  note: [['null', 'string'], 'é😀'],
  pages: [{ type: 'map', values: 'double' }, { a: 0.1 }],
}
/** Confluent's JavaScript serializer has no such values. */
const EXACT_FIELDS = {
  id: ['long', { $long: '1700000000123000001' }],
  price: [
    logical('bytes', 'decimal', { precision: 24, scale: 2 }),
    { $decimal: '-12345678901234567890.10' },
  ],
}

const KNOWN = ['any', 'descriptor', 'duration', 'field_mask', 'struct', 'timestamp', 'wrappers']
const PROTO = `syntax = "proto3"; package shop;
  ${KNOWN.map((name) => `import "google/protobuf/${name}.proto";`).join(' ')}
  message Created { int32 id = 1; }
  message Deleted {
    int64 order_id = 1 [(rule).min = 0x10, (rule).tags = 'a', (rule).tags = "b", json_name = "ID"];
    map<string, sint64> pages = 2; optional string note = 3 [(shop.rule) = { ratio: 1.50 min: 1 }];
    oneof by { string user_name = 4; Kind kind = 5; } repeated float weights = 6; bytes blob = 7;
    google.protobuf.Timestamp at = 8; google.protobuf.Duration took = 9;
    google.protobuf.Struct details = 10; google.protobuf.Any cause = 11;
    google.protobuf.UInt64Value count = 12; google.protobuf.FieldMask mask = 13;
    reserved 20, 21 to 22; }
  enum Kind { NONE = 0; ROBOT = 1; }
  message Rule { int32 min = 1; repeated string tags = 2; double ratio = 3; }
  extend google.protobuf.FieldOptions { Rule rule = 50000; }`
const PROTO_JSON = JSON.stringify({
  ID: '-9223372036854775808',
  pages: { a: '-1' },
  note: '',
  kind: 'ROBOT',
  weights: [0.1, 'NaN'],
  blob: 'AP8=',
  at: '2026-03-29T03:30:00.000000001+02:00',
  took: '-1.5s',
  details: { a: [1.5, null, { b: true }] },
  cause: { '@type': 'type.googleapis.com/shop.Created', id: 1 },
  count: '18446744073709551615',
  mask: 'userName,at.seconds',
})

function stepsFor(language: string, descriptors: string) {
  const fields = Object.entries({ ...AVRO_FIELDS, ...(language === 'python' && EXACT_FIELDS) })
  const part = (at: number) => Object.fromEntries(fields.map(([name, pair]) => [name, pair[at]]))
  const document = { n: language === 'python' ? { $long: '1700000000123000000' } : 1, text: 'é' }
  const order = JSON.stringify(recordOf('Order', part(0)))
  const message = 'shop.Deleted'
  return [
    { format: 'AVRO', type: 'shop.Order', schema: order, value: part(1) },
    { format: 'JSON', type: 'Note', schema: '{"title":"Note","type":"object"}', value: document },
    { format: 'PROTOBUF', type: message, descriptors, message, json: PROTO_JSON },
  ].map((step) => ({ ...step, topic: `${language}${step.format}` }))
}

function encoded(schema: ParsedSchema, value: unknown, style: Style, message?: string): Buffer {
  const output = new ByteWriter()
  schema.encode(output, value, { style, message })
  return output.finish()
}

describe('compat/registry: values', function () {
  this.timeout(600_000)
  const zone = process.env['TZ']
  let cluster: TestCluster
  let directory: string
  before(async () => {
    process.env['TZ'] = 'Europe/Berlin'
    cluster = await startCluster({ nodes: 1, schemaRegistry: true })
    directory = temporaryDirectory('values')
    writeFileSync(join(directory, 'shop.proto'), PROTO)
  })
  after(async () => {
    if (zone === undefined) delete process.env['TZ']
    else process.env['TZ'] = zone
    rmSync(directory, { recursive: true })
    await cluster.stop()
  })

  async function protocOf(test: Mocha.Context) {
    const [python] = await driverOrSkip(test, 'python')
    return [python!, '-m', 'grpc_tools.protoc', `-I${directory}`, `-I${packagesOf(python!)}`]
  }

  async function compile(test: Mocha.Context, ...words: string[]): Promise<string> {
    const file = join(directory, 'descriptors')
    await outputOf([...(await protocOf(test)), `-o${file}`, ...words])
    return file
  }

  it('has the well-known files of the installed packages', async function () {
    const [python] = await driverOrSkip(this, 'python')
    assert.equal(readFileSync(GENERATED_FILE, 'utf8'), wellKnownSource(python!))
  })

  it('gives a file and what protoc compiles from it one normal form', async function () {
    const sources = Object.entries({ ...GOOGLE_FILES, 'shop.proto': PROTO })
    const set = readFileSync(
      await compile(this, '--retain_options', ...sources.map(([path]) => path)),
    )
    const normal = (text: string) =>
      parseSchema({ format: 'PROTOBUF', text, imports: [] }).print(true)
    const compiled = new Map(
      wireFieldsOf(set).map(({ value }) => [
        `${wireFieldsOf(value as Buffer)[0]!.value}`,
        value as Buffer,
      ]),
    )
    for (const [path, text] of sources)
      assert.equal(normal(compiled.get(path)!.toString('base64')), normal(text), path)
  })

  it('exchanges a message with protoc', async function () {
    const schema = parseSchema({ format: 'PROTOBUF', text: PROTO, imports: [] })
    const ours = encoded(schema, parseJson(PROTO_JSON), 'json', 'Deleted')
    const [input, output] = [join(directory, 'in'), join(directory, 'out')]
    const protoc = async (flag: string) => {
      const words = [...(await protocOf(this)), `${flag}=shop.Deleted`, 'shop.proto']
      await outputOf([
        'sh',
        '-c',
        'in=$1 out=$2; shift 2; "$@" <"$in" >"$out"',
        'sh',
        input,
        output,
        ...words,
      ])
      return readFileSync(output)
    }
    writeFileSync(input, ours.subarray(2))
    const text = await protoc('--decode')
    assert.match(
      `${text}`,
      /order_id: -9223372036854775808[\s\S]*weights: 0.1\n[\s\S]*nanos: -500000000/,
    )
    writeFileSync(input, text)
    const theirs = Buffer.concat([ours.subarray(0, 2), await protoc('--encode')])
    const shown = (bytes: Buffer) => printJson(schema.decode(bytes, schema, { style: 'json' }))
    assert.equal(shown(theirs), shown(ours))
  })

  it('exchanges generated values with Apache Avro', async function () {
    const java = (await driverOrSkip(this, 'java')).map((one) => one.replace('Verdicts', 'Values'))
    const [card, bank] = ['Card', 'Bank'].map((name) => recordOf(name, { n: 'int' }))
    const text = JSON.stringify(
      recordOf('Order', {
        id: 'long',
        ratio: 'float',
        note: ['null', 'string'],
        payment: ['null', card, bank],
        kind: { type: 'enum', name: 'Kind', symbols: ['A', 'B'] },
        lists: { type: 'map', values: { type: 'array', items: ['double', 'boolean'] } },
        day: logical('int', 'date'),
        at: logical('long', 'timestamp-micros'),
      }),
    )
    const schema = parseSchema({ format: 'AVRO', text, imports: [] })
    const run = async (...values: string[]) =>
      (await outputOf([...java, text, ...values]))
        .trimEnd()
        .split('\n')
        .map((line) => line.split('\t') as [string, string])
    const theirs = await run()
    const ours = theirs.flatMap(([hex, json]) => {
      const read = (style: Style, bytes: Buffer = Buffer.from(hex, 'hex')) =>
        schema.decode(bytes, schema, { style })
      assert.deepEqual(read('native', encoded(schema, parseJson(json), 'json')), read('native'))
      return [
        encoded(schema, read('native'), 'native'),
        encoded(schema, parseJson(printJson(read('json'))), 'json'),
      ]
    })
    const again = await run(...ours.map((one) => one.toString('hex')))
    assert.deepEqual(
      again.map(([, json]) => parseJson(json)),
      theirs.flatMap(([, json]) => [json, json].map((one) => parseJson(one))),
    )
  })

  for (const language of ['python', 'js'] as const) {
    it(`exchanges values with Confluent's ${language} serializers`, async function () {
      const [program, driver] = await driverOrSkip(this, language)
      const url = cluster.schemaRegistryUrl
      const drive = async (steps: readonly object[]) => {
        const script = join(dirname(driver!), language === 'js' ? 'values.cjs' : 'values.py')
        return JSON.parse(await outputOf([program!, script, url, JSON.stringify(steps)]))
      }
      const steps = stepsFor(language, await compile(this, '--include_imports', 'shop.proto'))
      const catalog = new Catalog(new RestClient(httpTransport({ urls: [url], timeoutMs: 20_000 })))
      const written: string[] = await drive(steps)
      for (const [at, step] of steps.entries()) {
        const { format, topic, type, value, message } = step
        const bytes = Buffer.from(written[at]!, 'hex')
        // Only the Python driver names its subjects after the records.
        const subject = `${topic}-${language === 'python' ? type : 'value'}`
        const create = { AVRO: avro, JSON: jsonSchema, PROTOBUF: protobuf }[format]!
        const codec: Codec<unknown> = await create(schemaRegistry({ url }), {
          subject,
          version: 1,
          ...(message && { message }),
        })
        const read = (await whenReady(
          () => codec.decode(bytes),
          () => true,
          assert.fail,
        ))!.value
        if (value !== undefined) assert.deepEqual(read, nativeOf(value))
        const topicJson = new TopicJson(catalog, topic, 'value')
        const shown = printJson((await topicJson.find(bytes, []))!.decode().data)
        const ours = [codec.encode(read), await topicJson.encode(parseJson(shown))]
        if (message !== undefined) ours.push(await topicJson.encode(parseJson(PROTO_JSON), message))
        const checks = ours.map((one) => ({ ...step, hex: Buffer.from(one!).toString('hex') }))
        if (message !== undefined)
          checks.push({
            ...checks[0]!,
            json: shown.replace(/"@type":"shop.Deleted",/, '').replace(/:(-?\d{16,})/g, ':"$1"'),
          } as never)
        assert.deepEqual(
          await drive(checks),
          checks.map(() => true),
          shown,
        )
      }
    })
  }
})
