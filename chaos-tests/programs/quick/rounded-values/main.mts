// Values that a codec converts to the nearest one of its type.
import { avro, protobuf, schemaRegistry } from 'odradek/schemas'
import { startCluster } from 'odradek/testing'

process.env['TZ'] = 'Europe/Berlin'
const cluster = await startCluster({ nodes: 1, schemaRegistry: true })
const registry = schemaRegistry({ url: cluster.schemaRegistryUrl! })
const nanos = 1_700_000_000_123 * 1e6
const halfEmoji = 'ok \u{1f44d}'.slice(0, 4)
const cases = [
  ['avro', 'float', 20000001],
  ['avro', 'float', 1e-50],
  ['avro', 'double', 2n ** 60n + 1n],
  ['avro', 'long', nanos],
  ['avro', ['null', 'long'], nanos],
  ['avro', 'string', halfEmoji],
  ['avro', { type: 'long', logicalType: 'timestamp-nanos' }, nanos],
  ['avro', { type: 'long', logicalType: 'local-timestamp-millis' }, new Date(86_400_000)],
  ['avro', { type: 'bytes', logicalType: 'decimal', precision: 30, scale: 2 }, 1e18],
  ['protobuf', 'float', 20000001],
  ['protobuf', 'int64', nanos],
  ['protobuf', 'fixed64', nanos],
  ['protobuf', 'string', halfEmoji],
] as const
for (const [at, [format, type, value]] of cases.entries()) {
  const schema =
    format === 'avro'
      ? { type: 'record', name: 'R', fields: [{ name: 'value', type }] }
      : `syntax = "proto3"; message R { ${type} value = 1; }`
  const codec = await { avro, protobuf }[format](registry, { subject: `s${at}`, schema, register: true })
  console.log(format, JSON.stringify(type), codec.decode(Buffer.from(codec.encode({ value }))))
}
await cluster.stop()
