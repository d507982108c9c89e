// The join of the guide to PostgreSQL, with the records that Debezium would write.
import { connect, json, string, topic } from 'odradek/client'
import { odradek, records, start, startNode } from '../../terminal.mjs'

await startNode()
for (const name of ['shop.public.customers', 'shop.public.orders', 'order-details'])
  await odradek(`topic create ${name} --partitions 2 --config cleanup.policy=compact`)
const client = await connect({ brokers: process.env['BROKERS']! })
const table = (name: string) => topic(`shop.public.${name}`, { key: string, value: json<object>() })
await client.send(table('customers'), [{ key: '7', value: { name: 'Ann' } }])
await client.send(table('orders'), [{ key: '1', value: { customer: '7', amount: '9.90' } }])
await client.close()

const details = start('details.mts')
console.log(await records('order-details', 1))
console.log('exit code:', await details.interrupt())
