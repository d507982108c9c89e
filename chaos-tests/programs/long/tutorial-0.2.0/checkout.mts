import { setTimeout as sleep } from 'node:timers/promises'
import { connect, json, string, topic } from 'odradek/client'

interface Order { id: number; customer: string; amount: number }
const orders = topic('orders', { key: string, value: json<Order>() })

const client = await connect({ brokers: 'localhost:9092' })
await client.admin.createTopics([orders], { partitions: 3, ifNotExists: true })

for (let id = 1; ; id++) {
  const customer = ['ann', 'bob', 'eve', 'joe'][id % 4]
  const order = { id, customer, amount: 10 * (1 + (id % 5)) }
  const { partition, offset } = await client.send(orders, { key: customer, value: order })
  console.log(`order ${id} is in partition ${partition} at offset ${offset}`)
  await sleep(200)
}
