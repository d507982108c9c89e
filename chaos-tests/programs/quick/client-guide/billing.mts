import { connect, json, string, topic } from 'odradek/client'

const orders = topic('orders', { key: string, value: json<{ amount: number }>() })
const invoices = topic('invoices', { key: string, value: json<{ total: number }>() })

const client = await connect({ brokers: 'localhost:9092' })
process.once('SIGINT', () => client.close())
await client.admin.createTopics([orders, invoices], { partitions: 6, ifNotExists: true })
await client.send(orders, { key: 'ann', value: { amount: 120 } })

const options = { group: 'billing', from: 'earliest', concurrency: 16 } as const
const consumer = await client.consume(orders, options, async ({ key, value }) => {
  if (value === null) return
  await client.send(invoices, { key, value: { total: value.amount * 1.2 } })
})
await consumer.done
