import { connect, topic } from 'odradek/client'
import { avro, schemaRegistry } from 'odradek/schemas'
import { startCluster } from 'odradek/testing'

const cluster = await startCluster({ nodes: 1, schemaRegistry: true })
const registry = schemaRegistry({ url: cluster.schemaRegistryUrl })
const schema = { type: 'record', name: 'Order', fields: [{ name: 'amount', type: 'int' }] }
const value = await avro(registry, { subject: 'orders-value', schema, register: true })
const orders = topic('orders', { value })

const client = await connect({ brokers: cluster.brokers })
await client.admin.createTopics(['orders'])
await client.send(orders, { value: { amount: 120 } })
for await (const record of client.read(orders, { until: 'latest' })) console.log(record.value)
await client.close()
await cluster.stop()
