/**
 * The rows of the codecs. Only our side writes and reads a schema ID, protobufjs does not validate
 * the values that it encodes, and `JSON.parse` rounds long numbers.
 */
import assert from 'node:assert/strict'
import { Ajv } from 'ajv'
import avsc from 'avsc'
import protobufjs from 'protobufjs'
import { type Codec, json } from '../../../libraries/client/client.ts'
import { avro, jsonSchema, protobuf, schemaRegistry } from '../../../libraries/schemas/schemas.ts'
import { startCluster } from '../../../testing/start-cluster.ts'
import type { BenchmarkContext } from '../harness/benchmark.ts'
import type { Row } from './rows.ts'
import {
  avroSchemaOf,
  batchOf,
  jsonSchemaOf,
  protobufSchemaOf,
  SHAPES,
  type Shape,
} from './shapes.ts'

interface Coder {
  encode(value: object): Uint8Array
  decode(bytes: Buffer): unknown
}

/** A small record has about 200 bytes as JSON, and a large one about 10 KB. */
const SMALL_PER_LARGE = 50
/** Each side codes this many small records per round, or as much data in large ones. */
const SMALL_COUNT = 20_000
const DISTINCT_SMALL = 1000

const FORMATS = [
  {
    name: 'json() beside JSON.stringify and JSON.parse',
    create: <T>() => json<unknown>() as Codec<T>,
    schemaOf: () => '',
    peerOf: (): Coder => ({
      encode: (value) => Buffer.from(JSON.stringify(value)),
      decode: (bytes) => JSON.parse(bytes.toString()),
    }),
  },
  {
    name: 'JSON Schema beside ajv',
    create: jsonSchema,
    schemaOf: ({ type }: Shape) => JSON.stringify(jsonSchemaOf(type)),
    peerOf(schema: string): Coder {
      const validate = new Ajv().compile(JSON.parse(schema))
      const valid = (value: unknown) => (validate(value) ? value : assert.fail('invalid'))
      return {
        encode: (value) => Buffer.from(JSON.stringify(valid(value))),
        decode: (bytes) => valid(JSON.parse(bytes.toString())),
      }
    },
  },
  {
    name: 'Protobuf beside protobufjs',
    create: protobuf,
    schemaOf: ({ type }: Shape) => protobufSchemaOf(type),
    peerOf(schema: string, shape: Shape): Coder {
      const type = protobufjs.parse(schema).root.lookupType(shape.type.name)
      return {
        encode: (value) => type.encode(value).finish(),
        decode: (bytes) => type.decode(bytes),
      }
    },
  },
  {
    name: 'Avro beside avsc',
    create: avro,
    schemaOf: ({ type }: Shape) => JSON.stringify(avroSchemaOf(type)),
    peerOf(schema: string): Coder {
      const type = avsc.Type.forSchema(JSON.parse(schema))
      return { encode: (value) => type.toBuffer(value), decode: (bytes) => type.fromBuffer(bytes) }
    },
  },
]

export async function* codecRows({ isShort }: BenchmarkContext): AsyncIterable<Row> {
  await using cluster = await startCluster({ schemaRegistry: true })
  const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
  let subjects = 0
  for (const format of FORMATS) {
    for (const [name, small] of Object.entries(SHAPES)) {
      for (const scale of [1, SMALL_PER_LARGE]) {
        const shape = scale === 1 ? small : batchOf(small, scale)
        const schema = format.schemaOf(shape)
        const subject = `wide-${++subjects}`
        yield* rowsOf(
          `${format.name}, ${name}, ${scale === 1 ? 'small' : 'large'}`,
          await format.create<object>(registry, { subject, schema, register: true }),
          format.peerOf(schema, shape),
          Array.from({ length: DISTINCT_SMALL / scale }, (_, index) => shape.valueAt(index)),
          isShort ? 1 : SMALL_COUNT / DISTINCT_SMALL,
        )
      }
    }
  }
}

function rowsOf(name: string, ours: Coder, peer: Coder, values: object[], passes: number): Row[] {
  // Each side reads back all that it writes, and both write about as much.
  const sizes = [ours, peer].map((coder) => {
    const records = values.map((value) => Buffer.from(coder.encode(value)))
    for (const bytes of records) {
      assert.deepEqual(Buffer.from(coder.encode(coder.decode(bytes) as object)), bytes, name)
    }
    return Buffer.concat(records).length
  })
  assert.ok(Math.abs(sizes[0]! / sizes[1]! - 1) < 0.1, `${name}: the sizes are ${sizes}`)
  const repeated =
    <T>(inputs: T[], code: (input: T) => unknown) =>
    () => {
      for (let pass = 0; pass < passes; pass++) inputs.map(code)
    }
  const encoding = (coder: Coder) => repeated(values, (value) => coder.encode(value))
  const decoding = (coder: Coder) =>
    repeated(
      values.map((value) => Buffer.from(coder.encode(value))),
      (bytes) => coder.decode(bytes),
    )
  return [
    { name: `${name}, encode`, clock: 'cpu', ours: encoding(ours), peer: encoding(peer) },
    { name: `${name}, decode`, clock: 'cpu', ours: decoding(ours), peer: decoding(peer) },
  ]
}
