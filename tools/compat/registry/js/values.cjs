// Usage: values.cjs URL STEPS. See ../values.suite.ts for the steps and their results.
const { readFileSync } = require('node:fs')
const { isDeepStrictEqual } = require('node:util')
const { createFileRegistry, fromBinary, fromJsonString, toBinary, toJson } = require('@bufbuild/protobuf')
const { FileDescriptorSetSchema } = require('@bufbuild/protobuf/wkt')
const confluent = require('@confluentinc/schemaregistry')

const [url, steps] = process.argv.slice(2)
const { VALUE } = confluent.SerdeType
const client = new confluent.SchemaRegistryClient({ baseURLs: [url] })
const CLASSES = { AVRO: 'Avro', JSON: 'Json', PROTOBUF: 'Protobuf' }
// This serializer leaves logical types as the types that they annotate.
const PARSERS = {
  $date: (text) => Date.parse(text) / 86_400_000,
  $instant: Date.parse,
  $bytes: (text) => Buffer.from(text, 'hex'),
}
const native = (_, value) => {
  const [tag] = Object.keys(value ?? {})
  return PARSERS[tag] ? PARSERS[tag](value[tag]) : value
}
const plain = (value) => JSON.parse(JSON.stringify(value))

async function run({ format, topic, schema, descriptors, message, json, value, hex }) {
  const registry = descriptors && createFileRegistry(fromBinary(FileDescriptorSetSchema, readFileSync(descriptors)))
  const type = registry?.getMessage(message)
  // Only encoding rounds a float to 32 bits.
  const given = type ? fromBinary(type, toBinary(type, fromJsonString(type, json, { registry }))) : value
  if (hex !== undefined) {
    const read = await new confluent[`${CLASSES[format]}Deserializer`](client, VALUE, {}).deserialize(topic, Buffer.from(hex, 'hex'))
    const shown = (one) => (type ? toJson(type, one, { registry }) : plain(one))
    return isDeepStrictEqual(shown(read), shown(given))
  }
  if (!type) await client.register(`${topic}-value`, { schemaType: format, schema })
  const serializer = new confluent[`${CLASSES[format]}Serializer`](client, VALUE, type ? { autoRegisterSchemas: true } : { useLatestVersion: true })
  if (type) serializer.registry.add(type)
  return (await serializer.serialize(topic, given)).toString('hex')
}

async function main() {
  const results = []
  for (const step of JSON.parse(steps, native)) results.push(await run(step))
  console.log(JSON.stringify(results))
}

main()
