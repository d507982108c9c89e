// Usage: driver.cjs CLIENT URL STEPS. See ../clients.suite.ts for the steps and their results.
const { create, createFileRegistry, fromBinary } = require('@bufbuild/protobuf')
const { FileDescriptorProtoSchema, FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const confluent = require('@confluentinc/schemaregistry')
const { SchemaRegistry } = require('@kafkajs/confluent-schema-registry')

const [client, url, steps] = process.argv.slice(2)
const { VALUE } = confluent.SerdeType
const field = { name: 'n', jsonName: 'n', number: 1, type: 5, label: 1 }
const file = { name: 'order.proto', package: 'shop', syntax: 'proto3', messageType: [{ name: 'Order', field: [field] }] }
const Order = createFileRegistry(create(FileDescriptorSetSchema, { file: [file] })).getMessage('shop.Order')
const CLASSES = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' }

function nestedType(descriptor, message) {
  const parsed = { ...fromBinary(FileDescriptorProtoSchema, Buffer.from(descriptor, 'base64')), name: 'nested.proto' }
  return createFileRegistry(create(FileDescriptorSetSchema, { file: [parsed] })).getMessage(message)
}

async function withConfluent({ format, schema, topic, n, hex, header, descriptor, message, normalize }) {
  const registry = new confluent.SchemaRegistryClient({ baseURLs: [url] })
  if (hex !== undefined) {
    const deserializer = new confluent[`${CLASSES[format]}Deserializer`](registry, VALUE, {})
    const headers = header ? { __value_schema_id: Buffer.from(header, 'hex') } : {}
    return (await deserializer.deserialize(topic, Buffer.from(hex, 'hex'), headers)).n
  }
  const isProtobuf = format === 'PROTOBUF'
  if (!isProtobuf) await registry.register(`${topic}-value`, { schemaType: format, schema })
  const serializer = new confluent[`${CLASSES[format]}Serializer`](registry, VALUE, {
    ...(isProtobuf ? { autoRegisterSchemas: true, normalizeSchemas: normalize } : { useLatestVersion: true }),
    ...(client === 'confluent-headers' && { schemaIdSerializer: confluent.HeaderSchemaIdSerializer }),
  })
  const type = descriptor === undefined ? Order : nestedType(descriptor, message)
  if (isProtobuf) serializer.registry.add(type)
  const headers = {}
  const bytes = await serializer.serialize(topic, isProtobuf ? create(type, { n }) : { n }, headers)
  return { hex: bytes.toString('hex'), header: headers.__value_schema_id?.toString('hex') }
}

async function withKafkaJs({ format, schema, topic, n, hex }) {
  const registry = new SchemaRegistry({ host: url })
  if (hex !== undefined) return (await registry.decode(Buffer.from(hex, 'hex'))).n
  const { id } = await registry.register({ type: format, schema }, { subject: `${topic}-value` })
  return { hex: (await registry.encode(id, { n })).toString('hex') }
}

async function main() {
  const results = []
  for (const step of JSON.parse(steps)) results.push(await (client === 'kafkajs' ? withKafkaJs : withConfluent)(step))
  console.log(JSON.stringify(results))
}

main()
