// A consumer meets a new schema while a proxy of the registry responds with 401 for three seconds.
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { connect, topic } from 'odradek/client'
import { avro, schemaRegistry } from 'odradek/schemas'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

const cluster = await startCluster({ nodes: 1, schemaRegistry: true })
let rejectsUntilMs: number | undefined
const proxy = createServer((incoming, response) => {
  const { url, method, headers } = incoming
  if (url!.startsWith('/schemas/')) rejectsUntilMs ??= Date.now() + 3000
  if (Date.now() < (rejectsUntilMs ?? 0)) return void response.writeHead(401).end('{"error_code":401}')
  const forwarded = request(`${cluster.schemaRegistryUrl}${url}`, { method, headers }, (from) => {
    from.pipe(response.writeHead(from.statusCode!, from.headers))
  })
  incoming.pipe(forwarded)
}).listen(0, '127.0.0.1')
await once(proxy, 'listening')
const registry = schemaRegistry({ url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}` })
const ordersWith = async (...names: string[]) => {
  const schema = { type: 'record', name: 'R', fields: names.map((name) => ({ name, type: 'int', default: 0 })) }
  return topic('orders', { value: await avro<object>(registry, { subject: 'orders-value', schema, register: true }) })
}
const orders = await ordersWith('id')
const client = await connect({ brokers: cluster.brokers })
await client.admin.createTopics(['orders'])
await client.send(await ordersWith('id', 'amount'), { value: { id: 1, amount: 2 } })
const values: unknown[] = []
await client.consume(orders, { group: 'billing', from: 'earliest' }, ({ value }) => void values.push(value))
await until('the order is handled', () => values.length > 0)
console.log(values, rejectsUntilMs !== undefined)
proxy.close().closeAllConnections()
await client.close()
await cluster.stop()
