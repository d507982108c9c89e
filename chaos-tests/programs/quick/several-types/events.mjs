import { anyOf, avro, schemaRegistry } from 'odradek/schemas'
import { startCluster } from 'odradek/testing'

const cluster = await startCluster({ nodes: 1, schemaRegistry: true })
const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
const codecOf = (name = '') => {
  const schema = { type: 'record', name, fields: [{ name: 'id', type: 'int' }] }
  return avro(registry, { topic: 'orders', strategy: 'TopicRecordNameStrategy', schema, register: true })
}
const events = anyOf({ created: await codecOf('shop.Created'), deleted: await codecOf('shop.Deleted') })
console.log(events.decode(Buffer.from(events.encode({ type: 'deleted', value: { id: 1 } }))))
await cluster.stop()
