/** The rule of every codec, operator and command: a value arrives as it was given, or fails. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import * as v from 'valibot'
import { realClock } from '../../base/real/clock.ts'
import { shortOrLong } from '../../base/testing/test-run.ts'
import { bufferOf } from '../../base/wire/batch/new-value.ts'
import { csvLinesOf } from '../../cli/records/csv-lines.ts'
import { fieldReader } from '../../cli/records/record-fields.ts'
import {
  handling,
  handlingAll,
  withHandledDigits,
} from '../../libraries/client/consume/handled-value.ts'
import { senderOf } from '../../libraries/client/produce/sender.ts'
import { ByteWriter } from '../../libraries/schemas/bytes.ts'
import { parseSchema } from '../../libraries/schemas/formats.ts'
import { parseJson, printJson, scaledBy } from '../../libraries/schemas/json-text.ts'
import { InvalidValueError } from '../../libraries/schemas/schema.ts'
import {
  app,
  type Codec,
  json,
  type Stream,
  session,
  string,
  topic,
} from '../../libraries/streams/app.ts'
import { driver } from '../../libraries/streams/testing/driver.ts'

type Row = { readonly n: number | bigint }
type Builder = Parameters<Parameters<typeof app>[1]>[0]
/** Returns the JSON that arrives for a row's JSON. */
type Path = (text: string) => string | Promise<string>

const digits = (maxLength: number) =>
  fc.string({ unit: fc.constantFrom(...'0123456789'), minLength: 1, maxLength, size: 'max' })
const numbers = fc.oneof(
  fc.constantFrom('1234567.123456789012345678', '33.3333333333333333', '9007199254740993'),
  fc.double({ min: 1e-9, max: 1e15, noNaN: true }).map(String),
  fc
    .tuple(fc.constantFrom('', '-'), digits(22), fc.option(digits(22)))
    .map(([sign, whole, fraction]) => `${sign}${BigInt(whole)}${fraction ? `.${fraction}` : ''}`),
)

/** Returns the exact value of the field `n`, whether it is a number or a string. */
const exactIn = (text: string) => scaledBy(/"n":"?([^",}]*)/.exec(text)![1]!, 60)

const through =
  (codec: Codec<unknown>): Path =>
  (text) =>
    `${codec.encode(codec.decode(Buffer.from(text)))}`

const [input, rows, out] = ['in', 'rows', 'out'].map((name) =>
  topic(name, { key: string, value: json<Row>() }),
)
const raw = (name: string) => topic(name, { key: string, value: string })
const copy = (row: Row) => ({ ...row })

const inApp =
  (build: (t: Builder) => unknown): Path =>
  async (text) => {
    const d = driver(app('values', (t) => void build(t)))
    await d.send(raw('rows'), 'k', text)
    await d.send(raw('in'), 'k', text)
    return d.read(raw('out')).at(-1)!.value!
  }

/** The row comes first, and enough other decimals follow that unused ones are discarded. */
const amongOthers =
  <V>(build: (stream: Stream<string, Row>) => Stream<string, V>): Path =>
  async (text) => {
    const d = driver(app('values', (t) => void build(t.stream(input!)).to(out as never)))
    await d.send(raw('in'), 'k', text)
    for (let at = 0; at < 3; at++) {
      const others = Array.from({ length: 20 }, (_, index) => `${at}.${index}1234567890123456789`)
      await d.send(raw('in'), 'k', `{"n":0,"others":[${others}]}`)
    }
    return d.read(raw('out')).at(-1)!.value!
  }

const inConsumer: Path = (text) => {
  const row = input!.value.decode(Buffer.from(text))
  return new Promise((resolve) => {
    const send = senderOf(realClock, undefined, (_, records) => {
      resolve(String(bufferOf(records[0]!.value!)))
      return new Promise(() => {})
    })
    handling(row, () => send(out!, { key: 'k', value: copy(row) }))
  })
}

const avro = (type: unknown) => ({ type: 'record', name: 'Row', fields: [{ name: 'n', type }] })
const SCHEMAS = [
  ['JSON', { type: 'object', properties: { n: { type: 'number' } } }],
  ['AVRO', avro('int')],
  ['AVRO', avro('long')],
  ['AVRO', avro({ type: 'bytes', logicalType: 'decimal', precision: 38, scale: 18 })],
  ['PROTOBUF', 'syntax = "proto3"; message Row { optional sint32 n = 1; }'],
  ['PROTOBUF', 'syntax = "proto3"; message Row { optional uint64 n = 1; }'],
] as const

async function ofCsv(text: string, type?: Parameters<typeof csvLinesOf>[1]['type']) {
  const file = [Buffer.from(text.slice('{"n":'.length, -1))]
  const all = await Array.fromAsync(csvLinesOf(file, { columns: 'n', type, notify() {} }))
  return all.flatMap(({ lines }) => lines.map(bufferOf)).join('')
}

function schemaPaths([format, definition]: (typeof SCHEMAS)[number]): [string, Path][] {
  const text = typeof definition === 'string' ? definition : JSON.stringify(definition)
  const schema = parseSchema({ format, text, imports: [] })
  const encode = (value: unknown, style: 'json' | 'native') => {
    const output = new ByteWriter()
    schema.encode(output, value, { style })
    return output.finish()
  }
  const produce = (row: string) => encode(parseJson(row), 'json')
  const consume = (bytes: Buffer) => printJson(schema.decode(bytes, schema, { style: 'json' }))
  const pass = (bytes: Buffer) =>
    encode(schema.decode(bytes, schema, { style: 'native' }), 'native')
  const type = schema.valueType(schema.types[0]!)
  return [
    [`the commands and a codec of ${text}`, (row) => consume(pass(produce(row)))],
    [`CSV with ${text}`, async (row) => consume(produce(await ofCsv(row, type)))],
  ]
}

const PATHS: Record<string, Path> = {
  'json()': through(json()),
  'json(schema)': through(json(v.object({ n: v.union([v.number(), v.bigint()]) }))),
  'a consumer': inConsumer,
  filter: inApp((t) => t.stream(input!).filter(Boolean).to(out!)),
  'map and keyBy': inApp((t) =>
    t
      .stream(input!)
      .map(copy)
      .keyBy('by', () => 'other', string)
      .flatMap((row) => [copy(row)])
      .to(out!),
  ),
  mapAsync: inApp((t) =>
    t
      .stream(input!)
      .mapAsync('call', async (row) => copy(row))
      .to(out!),
  ),
  each: inApp((t) => t.each('pass', input!, {}, (row, c) => c.send(out!, c.key, copy(row)))),
  'the state of a handler': inApp((t) =>
    t.each('keep', input!, { state: json<Row>() }, (row, c) => {
      c.state.set(copy(row))
      c.send(out!, c.key, c.state.get()!)
    }),
  ),
  'a table': inApp((t) => t.table('rows', rows!).map('copies', copy).updates().to(out!)),
  'a lookup': inApp((t) =>
    t
      .stream(input!)
      .map(() => 0)
      .lookup(t.table('rows', rows!), (_, row) => copy(row))
      .to(out!),
  ),
  'a copy of the state of a handler': amongOthers((stream) =>
    stream.each('keep', { state: json<Row>(), emits: json<Row>() }, (row, c) => {
      c.state.set(copy(c.state.get() ?? row))
      c.emit(copy(c.state.get()!))
    }),
  ),
  reduce: amongOthers((stream) => stream.reduce('first', copy).updates()),
  'an aggregate that is changed in place': amongOthers((stream) =>
    stream
      .aggregate('all', {
        init: () => ({ all: [] as Row[] }),
        add(sum, { n }) {
          sum.all.push({ n })
          return sum
        },
      })
      .updates(),
  ),
  'a session': amongOthers((stream) =>
    stream
      .window(session('1h', { grace: '1h' }))
      .aggregate('first', {
        init: () => ({}),
        add: (sum, { n }) => ({ n, ...sum }),
        merge: (a, b) => ({ ...b, ...a }),
      })
      .updates()
      .keyBy('by', () => 'k', string),
  ),
  'a grouped table': inApp((t) =>
    t
      .table('rows', rows!)
      .groupBy('by', () => 'all', string)
      .aggregate('all', { init: () => ({}), add: (_, row) => copy(row), subtract: () => ({}) })
      .updates()
      .to(out as never),
  ),
  CSV: ofCsv,
  '--key-field': (text) =>
    `{"n":${fieldReader({ keyField: 'n' })({ value: Buffer.from(text) }).key}}`,
  ...Object.fromEntries(SCHEMAS.flatMap(schemaPaths)),
}

describe('a number', () => {
  for (const [name, path] of Object.entries(PATHS)) {
    it(`passes through ${name} unchanged, or is rejected`, async () => {
      let passed = 0
      const property = fc.property(numbers, async (number) => {
        const text = `{"n":${number}}`
        const arrived = await Promise.try(path, text).catch((error: unknown) => {
          if (!(error instanceof InvalidValueError)) throw error
        })
        if (arrived === undefined) return
        assert.equal(exactIn(arrived), scaledBy(number, 60), `${text} became ${arrived}`)
        passed++
      })
      await fc.assert(property, { numRuns: shortOrLong(40, 2000), examples: [['7']] })
      assert.ok(passed > 0)
    })
  }

  it('does not get the digits of another record of its batch', () => {
    const copied = (...texts: string[]) => {
      const { value: codec } = input!
      const records = texts.map((text) => ({ value: codec.decode(Buffer.from(`{"n":${text}}`)) }))
      const send = ({ value }: { value: Row }) => `${codec.encode(withHandledDigits(copy(value)))}`
      return handlingAll(records, () => records.map((one) => send(one).slice('{"n":'.length, -1)))
    }
    const [five, long] = ['5.000000000000000001', '1234567.123456789012345678']
    assert.deepEqual(copied(five, long, five, long), [five, long, five, long])
    assert.deepEqual(copied('5', five, long), ['5', '5', long])
    assert.deepEqual(copied('5.000000000000000000', five), ['5', '5'])
    assert.deepEqual(copied(long, `${long}9`), ['1234567.123456789', '1234567.123456789'])
  })
})
