import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import avsc from 'avsc'
import * as fc from 'fast-check'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { httpTransport } from '../../libraries/schemas/http-transport.ts'
import { jsonTokens } from '../api/display.ts'
import type { Job } from './jobs.ts'
import { runJob } from './run-job.ts'
import { runSchemaJob } from './schema-jobs.ts'
import { Schemas } from './schemas.ts'

const hex = (text: string) => Buffer.from(text.replaceAll(' ', ''), 'hex')

type Options = Partial<Job> & { readonly url?: string }

function run(
  value: Buffer | string | null,
  { url = 'http://127.0.0.1:1', ...options }: Options = {},
) {
  const headers = [{ key: 'trace.source', value: Buffer.from('web-1') }]
  const bytes = encodeBatch([
    {
      timestampMs: 1000,
      key: Buffer.from('17'),
      value: value === null ? null : Buffer.from(value),
      headers,
    },
  ])
  const job: Job = {
    topic: 't',
    filter: '',
    keyDecoder: 'auto',
    valueDecoder: 'auto',
    form: 'list',
    partition: 0,
    fromOffset: 0,
    toOffset: 1,
    isBackward: false,
    matchesMax: 1,
    sources: { directory: null, registryScope: null },
    fetched: [{ bytes, aborted: [] }],
    ...options,
  }
  return runJob(job, new Schemas(httpTransport({ urls: [url], timeoutMs: 2000 })))
}

async function shown(value: Buffer | string | null, options: Options = {}) {
  const reply = await run(value, options)
  assert.ok('result' in reply)
  return reply.result.matches[0]?.shown?.value
}

describe('http/decoder: filters', () => {
  const VALUE = '{"amount":120.5,"id":9007199254740993,"tags":["a"],"note":null,"a b":"Ünï"}'

  it('matches what the grammar says', async () => {
    const matching = [
      ...['key = "17"', 'key = 17', 'value.amount > 100', 'value.note = null'],
      ...['value.id > 9007199254740992', 'value.tags contains "a"', 'value.tags[0] = "a"'],
      ...['value["a b"] contains "n"', 'header.trace.source ~ "^web-\\d"', 'value.note exists'],
      ...['not value.missing = 1', 'key = 17 or key = 1 and key = 2', 'not exists(value.missing)'],
      ...['timestamp < "1970-01-02" AND offset <= 0', 'value contains "amount"'],
    ]
    const others = [
      ...['value.missing != 1', 'value.id = 9007199254740992', 'key != 17'],
      ...['value.constructor exists', 'value.__proto__ exists', 'value.tags.length = 1'],
      ...['(key = 17 or key = 1) and key = 2', 'value.note < 1', 'header.other exists'],
    ]
    for (const filter of [...matching, ...others]) {
      assert.equal(
        (await shown(VALUE, { filter })) !== undefined,
        matching.includes(filter),
        filter,
      )
    }
    for (const filter of ['ünï', 'WEB-1', 'nothing', 'key = 17']) {
      const found = await shown(VALUE, { filter, isText: true })
      assert.equal(found !== undefined, ['ünï', 'WEB-1'].includes(filter), filter)
    }
    assert.equal(await shown(null, { filter: 'value = null' }), null)
    assert.equal(await shown('null', { filter: 'value = null' }), undefined)
  })

  it('finds text that the JSON writer escaped', async () => {
    const value = String.raw`{"name":"Jos\u00e9 \ud83d\ude00","url":"a\/b","path":"c:\\u0041"}`
    const matching = ['josé 😀', 'a/b', 'u00e9', 'value contains "José"', 'value ~ "a/b"']
    for (const [at, filter] of matching.entries()) {
      assert.ok(await shown(value, { filter, isText: at < 3 }), filter)
    }
    assert.equal(await shown(value, { filter: String.raw`c:\a`, isText: true }), undefined)
  })

  async function resultOf(value: Buffer | string, filter: string, isText = false) {
    const reply = await run(value, { filter, isText })
    assert.ok('result' in reply)
    return reply.result
  }

  it('gives the same verdict from the needed members as from the whole JSON', async () => {
    const value = fc.constantFrom(
      ...['"é"', '"a\\n\\u00e9"', '-1.5', '1E1', '12345678901234567891', 'null', 'true', '""'],
      ...['["é"]', '{"a": -1.5}', '01', '"open'],
    )
    const member = (name: string) => fc.option(value.map((one) => `"${name}": ${one}`))
    const term = fc.tuple(
      fc.constantFrom('value.a', 'value.a.a', 'value.b', 'value.__proto__', 'not value.a'),
      fc.constantFrom('exists', '< 0', '> 9', '= null', 'contains "é"', '= 12345678901234567891'),
    )
    const terms = fc.array(term, { minLength: 1, maxLength: 2 })
    await fc.assert(
      fc.property(fc.tuple(member('a'), member('b')), terms, async (members, parts) => {
        const json = `{${members.filter(Boolean)}}`
        const filter = parts.map((one) => one.join(' ')).join(' or ')
        // A value that starts with a space is parsed whole.
        const results = [await resultOf(json, filter), await resultOf(` ${json}`, filter)]
        const [projected, whole] = results.map((one) => [one.matches.length, one.unexaminedOffsets])
        assert.deepEqual(projected, whole)
      }),
      { numRuns: 300 },
    )
    assert.equal((await resultOf('{"__proto__":1}', 'value.__proto__ = 1')).matches.length, 1)
  })

  it('finds any part of what a list displays, however the JSON is spaced', async () => {
    const cases = fc.tuple(
      fc.dictionary(fc.string(), fc.jsonValue()),
      fc.nat(3),
      fc.nat(),
      fc.nat(30),
    )
    await fc.assert(
      fc.property(cases, async ([data, indent, at, length]) => {
        const stored = JSON.stringify({ ...data, hidden: 'a\u202eb' }, null, indent)
        const tokens = jsonTokens(stored, false).map(({ text }) => text)
        const line = tokens.join('').replace('\u202e', 'U+202E')
        const filter = line
          .slice(at % line.length)
          .slice(0, length)
          .trim()
        // A selection that starts or ends within an escape is not displayed as such.
        const parts = line.indexOf('U+202E')
        const cuts = [at % line.length, (at % line.length) + length]
        fc.pre(cuts.every((cut) => cut <= parts || cut >= parts + 6))
        fc.pre(filter !== '')
        const [match] = (await resultOf(stored, filter, true)).matches
        assert.equal(match?.shown?.excerpt?.match.toLowerCase(), filter.toLowerCase())
      }),
      { numRuns: 300 },
    )
  })

  it('shows the matching field of an expression', async () => {
    const value = JSON.stringify({ pad: 'x'.repeat(5000), user: { email: 'ann@example.org' } })
    for (const filter of ['value.user.email contains "@ex"', 'value ~ "@e." and key = 17']) {
      const { matches } = await resultOf(value, filter)
      assert.equal(matches[0]?.shown?.excerpt?.match, '@ex', filter)
    }
  })

  it('reads and finds binary integers and UUIDs', async () => {
    const uuid = '123e4567-e89b-12d3-a456-426614174000'
    for (const [bytes, text, ...filters] of [
      ['0000002a', '42', 'value = 42', 'value > 41', 'value = "42"', '002a'],
      ['ffdfffffffffffff', '-9007199254740993', 'value = -9007199254740993'],
      [uuid.replaceAll('-', ''), uuid, `value = "${uuid.toUpperCase()}"`, 'E89B-12d3'],
    ]) {
      for (const filter of [text!, ...filters]) {
        assert.equal(
          (await shown(hex(bytes!), { filter, isText: !filter.startsWith('value') }))?.reading
            ?.text,
          text,
          filter,
        )
      }
    }
    assert.equal((await shown('abcd'))?.reading, undefined)
    assert.equal((await shown('abcd', { filter: 'value = 1633837924' }))?.text, 'abcd')
    assert.equal(await shown('abcd', { filter: 'value > 1' }), undefined)
    assert.equal((await shown('abcd', { valueDecoder: 'integer' }))?.text, '1633837924')
  })

  it('counts a record that it cannot examine, unless another term decides', async () => {
    const huge = JSON.stringify({ n: 1, pad: 'x'.repeat(5_000_000) })
    for (const value of [huge, '{"n": 1', hex('00 00000001 02ff')]) {
      for (const [filter, matches, unexamined] of [
        ['value.n = 1', 0, 1],
        ['not value.n = 1', 0, 1],
        ['value.n = 1 and key = 2', 0, 0],
        ['value.n = 1 or key = 17', 1, 0],
      ] as const) {
        const result = await resultOf(value, filter)
        assert.deepEqual(
          [result.matches.length, result.unexaminedOffsets.length],
          [matches, unexamined],
        )
      }
    }
    assert.deepEqual((await resultOf('plain text', 'value.n = 1')).unexaminedOffsets, [])
  })

  it('counts binary data of any size that a search does not find', async () => {
    for (let size = 2; size <= 20; size++) {
      for (const filter of ['value.n > 1', 'not value.n exists', 'ann@', 'value contains "ann"']) {
        const { matches, unexaminedOffsets } = await resultOf(
          Buffer.alloc(size, 0x90),
          filter,
          filter === 'ann@',
        )
        assert.deepEqual([matches.length, unexaminedOffsets.length], [0, 1], `${size} ${filter}`)
      }
    }
    assert.deepEqual((await resultOf(hex('00000005'), 'value = 6')).unexaminedOffsets, [])
  })

  it('finds text that starts like an expression, or ends in a sigma', async () => {
    const texts = [
      'partition=3 lag=9',
      'key=abc failed',
      'key="a" b=1',
      'offset = 17 was skipped',
      'key exists already',
      'offset=17',
      'key.pem',
      'ΟΔΟΣ',
    ]
    for (const filter of texts)
      assert.ok(await shown(`${filter}Α`, { filter, isText: true }), filter)
  })

  it('finds the fields of JSON that starts with a byte order mark', async () => {
    for (const filter of ['value.amount > 100', 'value.id = 9007199254740993']) {
      assert.equal((await shown(`\ufeff${VALUE}`, { filter }))?.text, `\ufeff${VALUE}`, filter)
    }
  })

  it('reports the column of a syntax error', async () => {
    for (const [filter, column] of [
      ['value.id = u-17', 12],
      ['key = "a" nd key = "b"', 11],
      ['(key = "a"', 11],
      ['timestamp > "2026-04-31"', 13],
      ['key = "a" and amount > 1', 15],
      [`${'('.repeat(17)}key = 1${')'.repeat(17)}`, 17],
    ] as const) {
      const reply = await run('v', { filter })
      assert.equal('failure' in reply && reply.failure.column, column, filter)
    }
  })
})

describe('http/decoder: formats', () => {
  const decimal = { type: 'bytes', logicalType: 'decimal', precision: 6, scale: 2 }
  const AVRO = JSON.stringify({
    type: 'record',
    name: 'Order',
    fields: [
      { name: 'at', type: { type: 'long', logicalType: 'timestamp-nanos' } },
      { name: 'price', type: decimal },
      { name: 'blob', type: 'bytes' },
      { name: 'tags', type: ['null', { type: 'map', values: 'double' }] },
    ],
  })
  // avsc cannot encode 2^53 + 1, so it encodes a zero in one byte, which is then replaced.
  const order = { at: 0, price: hex('ff85'), blob: hex('00'), tags: { a: 1.5 } }
  const AVRO_BYTES = Buffer.concat([
    hex('82 80 80 80 80 80 80 20'),
    avsc.Type.forSchema(JSON.parse(AVRO)).toBuffer(order).subarray(1),
  ])
  const AVRO_TEXT = '{"at":9007199254740993,"price":-1.23,"blob":"AA==","tags":{"a":1.5}}'
  const PROTO =
    'syntax = "proto3"; package shop; import "google/protobuf/timestamp.proto"; message Order ' +
    '{ int64 id = 1; string user_name = 2; int32 n = 3; google.protobuf.Timestamp at = 4; }'
  const PROTO_BYTES = hex('08 81 80 80 80 80 80 80 10 12 02 61 62')
  const PROTO_TEXT = '{"id":9007199254740993,"user_name":"ab","n":0}'

  it('falls back from JSON to text to hex', async () => {
    const values = ['{"a":1}', '{"a":1,"a":2}', '', hex('0096ff'), hex('00000001')]
    const formats = await Promise.all(values.map(async (value) => (await shown(value))?.format))
    assert.deepEqual(formats, ['json', 'text', 'text', 'hex', 'hex'])
    const long = await shown(`x${'😀'.repeat(2000)}`)
    assert.deepEqual([long?.isTruncated, long?.text.length], [true, 2047])
    const numbered = await shown(PROTO_BYTES, { valueDecoder: 'protobuf' })
    assert.equal(numbered?.text, '{"1":9007199254740993,"2":"ab"}')
  })

  it('decodes with the schemas in a directory, and survives a huge declared array', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-schemas-'))
    const sources = { directory, registryScope: null }
    try {
      writeFileSync(join(directory, 'a-value.avsc'), AVRO)
      writeFileSync(join(directory, 'p-value.proto'), PROTO)
      writeFileSync(join(directory, 'nulls-value.avsc'), '{"type":"array","items":"null"}')
      const filter = 'value.price < -1 and value.at = 9007199254740993'
      const iso = { filter: `${filter} and value.at > "1970-04"`, times: 'iso' } as const
      const dated = await shown(AVRO_BYTES, { sources, topic: 'a', ...iso })
      assert.match(dated!.text, /"at":"1970-04-15T05:59:59.254740993Z"/)
      assert.equal((await shown(AVRO_BYTES, { sources, topic: 'a', filter }))?.text, AVRO_TEXT)
      assert.equal((await shown(PROTO_BYTES, { sources, topic: 'p' }))?.text, PROTO_TEXT)
      writeFileSync(join(directory, 'af-value.avsc'), '"float"')
      writeFileSync(join(directory, 'pf-value.proto'), 'message F { optional float f = 1; }')
      assert.equal((await shown(hex('cdcccc3d'), { sources, topic: 'af' }))?.text, '0.1')
      assert.ok(await shown(hex('0d cdcccc3d'), { sources, topic: 'pf', filter: 'value.f = 0.1' }))
      // Programs that use the API rely on these forms, which differ from those of the codecs.
      const proto = (text: string) => ['proto', `import "google/protobuf/struct.proto"; ${text}`]
      const defaults =
        'enum E { A = 1; } message M { optional int32 a = 1; optional E e = 2; extensions 3; ' +
        'optional string s = 4 [default = "x"]; } extend M { optional int32 more = 3; }'
      const forms = [
        [proto(defaults), '1805', '{"a":0,"e":"A","s":"x",".more":5}'],
        [proto('message M { map<bool, M> m = 1; }'), '0a020801', '{"m":{"true":null}}'],
        [
          proto('message M { optional google.protobuf.Value v = 1; }'),
          '0a022001',
          '{"v":{"boolValue":true}}',
        ],
        [['avsc', '{"type":"bytes","logicalType":"decimal","scale":2}'], '02d2', '-0.46'],
      ] as const
      for (const [at, [[extension, text], bytes, expected]] of forms.entries()) {
        writeFileSync(join(directory, `f${at}-value.${extension}`), text!)
        assert.equal((await shown(hex(bytes), { sources, topic: `f${at}` }))?.text, expected)
      }
      const huge = await shown(hex('fe ff ff ff 0f 00'), { sources, topic: 'nulls' })
      assert.deepEqual([huge?.format, typeof huge?.error], ['hex', 'string'])
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('reads what it writes with a file, and compares each value by its type', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-schemas-'))
    const sources = { directory, registryScope: null }
    const long = (logicalType: string) => ({ type: 'long', logicalType })
    const avro = (type: unknown) => [
      'avsc',
      JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'a', type }] }),
    ]
    const proto = (type: string, file = 'duration') => [
      'proto',
      `import "google/protobuf/${file}.proto"; message M { optional ${type} a = 1; }
        enum E { Z = 1; }`,
    ]
    const money = { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 }
    /** A field's type and value, then a smaller, an equal and a greater literal. */
    const cases = [
      [
        avro(long('timestamp-micros')),
        '"2026-01-31T12:00:00Z"',
        '"2026-01-31T12:30+01:00"',
        '"2026-01-31T13:00+01:00"',
        '"2026-01-31T11:30-01:00"',
      ],
      [
        avro(['null', long('timestamp-millis')]),
        '1000',
        '"1970-01-01"',
        '"1970-01-01T00:00:01Z"',
        '1001',
      ],
      [avro(long('time-micros')), '"12:00:00"', '"11:59"', '"12:00"', '"12:00:00.1"'],
      [
        avro(money),
        '"12345678901234567890.12"',
        '12345678901234567890.11',
        '12345678901234567890.120',
        '"12345678901234567890.13"',
      ],
      [avro('long'), '20', '"3"', '"20"', '"100"'],
      [avro('double'), '"Infinity"', '1e308', '"Infinity"', undefined],
      [proto('google.protobuf.Duration'), '"10s"', '"9.5s"', '"10.000s"', '"100s"'],
      [
        proto('google.protobuf.Timestamp', 'timestamp'),
        '"2026-01-31T12:00:00.5Z"',
        '"2026-01-31T12:00:00Z"',
        '"2026-01-31T12:00:00.5Z"',
        '"2026-02-01"',
      ],
      [proto('google.protobuf.Int64Value', 'wrappers'), '"20"', '3', '20', '100'],
      [proto('E'), '"Z"', '0', '"Z"', '2'],
    ] as const
    try {
      for (const [at, [[extension, text], json, ...literals]] of cases.entries()) {
        const topic = `t${at}`
        writeFileSync(
          join(directory, `${topic}-value.${extension}`),
          `\ufeff// note\n${text}`,
          'utf16le',
        )
        const job = { sources, topic, part: 'value', json: `{"a":${json}}` } as const
        const { result } = (await runSchemaJob(job, new Schemas(() => assert.fail()))) as {
          result: Buffer
        }
        for (const times of ['stored', 'iso'] as const) {
          for (const [position, literal] of literals.entries()) {
            for (const operator of literal === undefined ? '' : '>=<') {
              const filter = `value.a ${operator} ${literal}`
              const isFound = (await shown(result, { sources, topic, times, filter })) !== undefined
              assert.equal(isFound, operator === '>=<'[position], `${json}: ${filter}`)
            }
          }
        }
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('decodes the Protobuf message that a record names, unless that is ambiguous', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-schemas-'))
    const [a, b, c] = [...'abc'].map((name) => `message ${name} { optional int32 ${name}1 = 1; }`)
    const named = (indexes: string) =>
      shown(hex(`00 00000009 ${indexes} 0807`), { sources: { directory, registryScope: null } })
    try {
      const proto = `message O { map<bool, bool> m = 1; ${a} ${b} } ${c}`
      writeFileSync(join(directory, 't-value.proto'), proto)
      assert.equal((await named('02 02'))?.text, '{"c1":7}')
      assert.equal((await named('04 00 00'))?.text, '{"a1":7}')
      assert.equal((await named('04 00 04'))?.text, '{"b1":7}')
      assert.match((await named('04 00 02'))!.error!, /ambiguous.*O\.a.*O\.b/)
    } finally {
      rmSync(directory, { recursive: true })
    }
  })

  it('decodes with the schemas in a registry, and keeps its password out of errors', async () => {
    const schemas = new Map([
      ['/schemas/ids/1', { schema: AVRO }],
      ['/schemas/ids/2', { schema: PROTO, schemaType: 'PROTOBUF' }],
    ])
    const registry = createServer(({ url = '', headers }, response) => {
      const isKnown = headers.authorization === `Basic ${btoa('u:hunter2')}`
      response.writeHead(!isKnown ? 401 : schemas.has(url) ? 200 : 404, { connection: 'close' })
      response.end(JSON.stringify(schemas.get(url) ?? {}))
    })
    await new Promise<void>((resolve) => registry.listen(0, '127.0.0.1', resolve))
    const { port } = registry.address() as AddressInfo
    const framed = (frame: string, bytes: Buffer, user = 'u') =>
      shown(Buffer.concat([hex(frame), bytes]), {
        sources: { directory: null, registryScope: user },
        url: `http://${user}:hunter2@127.0.0.1:${port}`,
      })
    try {
      assert.equal((await framed('00 00000001', AVRO_BYTES))?.text, AVRO_TEXT)
      assert.equal((await framed('00 00000002 00', PROTO_BYTES))?.text, PROTO_TEXT)
      assert.equal((await framed('00 00000003', AVRO_BYTES))?.format, 'hex')
      const { error = '' } = (await framed('00 00000001', AVRO_BYTES, 'other'))!
      assert.ok(error.includes('401') && !error.includes('hunter2'), error)
    } finally {
      await new Promise((resolve) => registry.close(resolve))
    }
  })
})
