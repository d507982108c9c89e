import assert from 'node:assert/strict'
import { assertCovered, SEED, shortOrLong } from '../../base/testing/test-run.ts'
import { ByteReader, ByteWriter, shortestFloat } from './bytes.ts'
import { parseSchema } from './formats.ts'
import { ID_FRAME_BYTES } from './framing.ts'
import { serialize } from './history.ts'
import { parseJson, printJson } from './json-text.ts'
import { GROUP_END, GROUP_START } from './protobuf/types.ts'
import { readTag, skipValue } from './protobuf/wire.ts'
import { type Format, NESTING_MAX, type Style } from './schema.ts'
import { AvroCases } from './testing/avro-cases.ts'
import { Choices, HOSTILE_NAMES, HOSTILE_TEXTS } from './testing/choices.ts'
import { ProtobufCases } from './testing/protobuf-cases.ts'

function codecOf(format: Format, json: unknown) {
  const text = typeof json === 'string' ? json : JSON.stringify(json)
  const schema = parseSchema({ format, text, imports: [] })
  return {
    text,
    schema,
    encode: (value: unknown, style: Style = 'native') =>
      serialize({ id: 1, schema }, value, { style }).subarray(ID_FRAME_BYTES),
    decode: (bytes: Buffer, style: Style = 'native', writer = schema) =>
      schema.decode(bytes, writer, { style }),
  }
}

/** Yields a few values of each of many schemas. */
function* casesOf(format: Format, random: Choices) {
  for (let count = shortOrLong(80, 3000); count > 0; count--) {
    const one = format === 'AVRO' ? new AvroCases(random).record(3) : new ProtobufCases(random)
    const codec = codecOf(format, 'json' in one ? one.json : one.text)
    for (let left = 4; left > 0; left--) yield { ...codec, value: one.value() }
  }
}

const record = (...fields: object[]) => ({ type: 'record', name: 'R', fields })

describe('schemas/generated-schemas', () => {
  for (const format of ['AVRO', 'PROTOBUF'] as const) {
    it(`reads back what it writes in ${format}, whatever the names`, () => {
      for (const { text, encode, decode, value } of casesOf(format, new Choices(SEED))) {
        const bytes = encode(value)
        const native = decode(bytes)
        // An Avro value names each branch, and comes back with only the names that it needs.
        if (format === 'PROTOBUF') assert.deepEqual(native, value, text)
        assert.deepEqual(decode(encode(native)), native, text)
        const shown = printJson(decode(bytes, 'json'))
        assert.equal(printJson(decode(encode(parseJson(shown), 'json'), 'json')), shown, text)
      }
    })

    it(`rejects corrupt ${format} with its own errors, and reads the next record`, () => {
      const random = new Choices(SEED)
      let rejected = 0
      for (const { encode, decode, value } of casesOf(format, random)) {
        const bytes = encode(value)
        const expected = decode(bytes)
        const corrupt = Buffer.from(bytes.subarray(0, bytes.length - random.below(2)))
        corrupt[random.below(corrupt.length + 1)] = random.below(256)
        try {
          decode(corrupt)
        } catch (error) {
          assert.match((error as Error).name, /^(InvalidSchema)?Error$/, error as Error)
          rejected++
        }
        assert.deepEqual(decode(bytes), expected)
      }
      assertCovered(rejected > 50, 'many records are rejected')
    })
  }

  it('reads the fields of a Protobuf message in any order, and skips unknown ones', () => {
    const random = new Choices(SEED)
    const unknown = new ByteWriter()
    for (const wireType of [GROUP_START, GROUP_START, 0, 0, GROUP_END, GROUP_END]) {
      unknown.varint(8 * 999 + wireType)
    }
    for (const { text, encode, decode, value } of casesOf('PROTOBUF', random)) {
      const input = new ByteReader(encode(value), 1)
      const byNumber = new Map([[999, [unknown.finish()]]])
      while (input.leftBytes > 0) {
        const start = input.offset
        const tag = readTag(input)
        skipValue(input, tag & 7)
        byNumber.getOrInsert(tag >>> 3, []).push(input.bytes.subarray(start, input.offset))
      }
      const mixed: Buffer[] = [Buffer.of(0)]
      for (
        let left = [...byNumber.values()];
        left.length > 0;
        left = left.filter((one) => one.length > 0)
      ) {
        mixed.push(random.pick(left).shift()!)
      }
      assert.deepEqual(decode(Buffer.concat(mixed)), value, text)
    }
  })

  it('reads any Protobuf bytes in one pass as it does in two', () => {
    const random = new Choices(SEED)
    const unknown = Buffer.from('00f8ff0100', 'hex')
    const outcomeOf = (text: string, bytes: Buffer): unknown => {
      try {
        return codecOf('PROTOBUF', text).decode(bytes)
      } catch (error) {
        return String(error)
      }
    }
    let before = Buffer.of(0)
    for (const { text, encode, value } of casesOf('PROTOBUF', random)) {
      const fields = Buffer.from(encode(value).subarray(1))
      if (random.oneIn(2)) fields[random.below(fields.length + 1)] = random.below(256)
      const tail = random.oneIn(2) ? [fields] : [before.subarray(1), fields]
      before = Buffer.from(encode(value))
      const [once, twice] = [Buffer.of(0), unknown].map((head) => Buffer.concat([head, ...tail]))
      assert.deepEqual(outcomeOf(text, once!), outcomeOf(text, twice!), text)
      const [last, both] = [once!, twice!].map((one) => Buffer.concat([one, unknown.subarray(1)]))
      assert.deepEqual(outcomeOf(text, last!), outcomeOf(text, both!), text)
    }
    const oneof = 'message M { oneof o { int32 a = 1; int32 b = 2; } }'
    assert.deepEqual(outcomeOf(oneof, Buffer.from('0008011002', 'hex')), { b: 2 })
  })

  it('does not read nested Protobuf messages exponentially often if each is out of order', () => {
    const { decode } = codecOf('PROTOBUF', 'message M { optional int32 a = 1; optional M m = 2; }')
    let [fields, value]: [number[], object] = [[], {}]
    for (let depth = 0; depth < 30; depth++) {
      fields = [0x12, fields.length, ...fields, 0x08, 1]
      value = { a: 1, m: value }
    }
    for (let left = 200; left > 0; left--) assert.deepEqual(decode(Buffer.of(0, ...fields)), value)
  })

  it('merges the parts of a Protobuf message, and keeps the last member of a oneof', () => {
    const { encode, decode } = codecOf(
      'PROTOBUF',
      'message M { optional M m = 1; repeated int32 all = 2; oneof o { int32 a = 3; M b = 4; } }',
    )
    const parts = [{ m: { all: [1] }, b: { all: [1] } }, { m: { a: 1 }, a: 2 }, { b: { all: [3] } }]
    const bytes = Buffer.concat([Buffer.of(0), ...parts.map((one) => encode(one).subarray(1))])
    assert.deepEqual(decode(bytes), { m: { all: [1], a: 1 }, all: [], b: { all: [3] } })
    // A varint may have more bytes than it needs.
    assert.deepEqual(decode(Buffer.from('00188580808080808000', 'hex')), { all: [], a: 5 })
  })

  it('applies any default under any name', () => {
    const empty = codecOf('AVRO', record())
    for (const [at, text] of HOSTILE_TEXTS.entries()) {
      const name = HOSTILE_NAMES[at % HOSTILE_NAMES.length]!
      const type = { type: 'map', values: 'string' }
      const avro = codecOf('AVRO', record({ name, type, default: { [text]: text } }))
      const expected = { [name]: { [text]: text } }
      assert.deepEqual(avro.decode(avro.encode({})), expected)
      assert.deepEqual(avro.decode(empty.encode({}), 'native', empty.schema), expected)
      const escaped = Buffer.from(text).toString('hex').replace(/../g, '\\x$&')
      const field = `optional string ${name} = 1 [default = "${escaped}", json_name = "${escaped}"]`
      const protobuf = codecOf('PROTOBUF', `message M { ${field}; }`)
      const absent = protobuf.decode(protobuf.encode({})) as Record<string, unknown>
      assert.equal(absent[name], text)
      assert.deepEqual(protobuf.encode(absent), Buffer.of(0))
      assert.deepEqual(protobuf.decode(protobuf.encode({ [text]: 'a' }, 'json')), { [name]: 'a' })
    }
  })

  it('limits the depth of a value, and the number of items that take no bytes', () => {
    const nested = (depth: number): object => (depth === 0 ? {} : { n: nested(depth - 1) })
    const avro = codecOf('AVRO', record({ name: 'n', type: ['null', 'R'] }))
    const protobuf = codecOf('PROTOBUF', 'message M { optional M n = 1; }')
    for (const [{ encode, decode }, depth] of [
      [avro, NESTING_MAX - 1],
      [protobuf, 100],
    ] as const) {
      assert.deepEqual(encode(decode(encode(nested(depth)))), encode(nested(depth)))
      assert.throws(() => encode(nested(depth + 1)), /more than \d+ levels/)
    }
    assert.throws(() => avro.decode(Buffer.alloc(1000, 2)), /more than 200 levels/)
    const deeper = codecOf('PROTOBUF', 'message M { optional bytes n = 1; }')
    const tooDeep = deeper.encode({ n: protobuf.encode(nested(100)).subarray(1) })
    assert.throws(() => protobuf.decode(tooDeep), /more than 100 levels/)
    const nulls = codecOf('AVRO', { type: 'array', items: 'null' })
    assert.throws(() => nulls.decode(Buffer.from('feffffff0f00', 'hex')), /more than 1000000 items/)
  })

  it('writes each varint as arithmetic on bigints does', () => {
    const random = new Choices(SEED)
    const varint = (bits: bigint): number[] =>
      bits < 128n ? [Number(bits)] : [Number(bits % 128n) + 128, ...varint(bits / 128n)]
    for (let count = 0; count < 3000; count++) {
      const value = random.integer(64, true)
      const big = BigInt(value)
      const output = new ByteWriter()
      output.varint(value)
      output.zigzag(value)
      const zigzag = big < 0n ? -2n * big - 1n : 2n * big
      assert.deepEqual([...output.finish()], [BigInt.asUintN(64, big), zigzag].flatMap(varint))
      const input = new ByteReader(output.finish())
      assert.deepEqual([input.int64(), input.zigzag()], [value, value])
    }
  })

  it('reads valid and invalid UTF-8 as Node.js does', () => {
    const random = new Choices(SEED)
    const edges = Buffer.from('007f808f909fa0bfc0c1c2dfe0e1edeff0f4f5ff', 'hex')
    const piece = () =>
      random.oneIn(4)
        ? Buffer.from(random.some(3, () => random.pick([...edges])))
        : Buffer.from(String.fromCodePoint(random.below(2 ** random.pick([7, 11, 16, 17]))))
    for (let count = shortOrLong(5000, 500_000); count > 0; count--) {
      const bytes = Buffer.concat(random.some(random.pick([2, 16]), piece))
      const padded = Buffer.concat([Buffer.of(0xe0), bytes, Buffer.of(0x80)])
      assert.equal(new ByteReader(padded, 1).text(bytes.length), bytes.toString())
    }
  })

  it('reads a float as the shortest decimal that has its value', () => {
    const random = new Choices(SEED)
    for (let count = shortOrLong(5000, 500_000); count > 0; count--) {
      const scaled =
        random.below(10 ** (1 + random.below(9))) * 2 ** -random.below(9) * 10 ** -random.below(12)
      const value = random.oneIn(4) ? random.bytes(4).readFloatLE() : Math.fround(scaled)
      if (Number.isSafeInteger(value) || Number.isNaN(value)) continue
      const decimals = Array.from({ length: 9 }, (_, at) => Number(value.toPrecision(at + 1)))
      assert.equal(
        shortestFloat(value),
        decimals.find((one) => Math.fround(one) === value),
      )
    }
  })
})
