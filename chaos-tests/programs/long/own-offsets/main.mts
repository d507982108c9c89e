// The patterns of the guide to PostgreSQL: a relay that keeps its producer after a failed
// transaction, and a consumer that stores its offsets with its results.
import { connect, json, string, topic } from 'odradek/client'
import { odradek, startNode, until } from '../../terminal.mjs'

await startNode()
await odradek('topic create payments --partitions 1')
await odradek('group alter balances --config lag.max.wait.ms=-1')
const payments = topic('payments', { key: string, value: json<number>() })
const client = await connect({ brokers: process.env['BROKERS']! })

const relay = client.transactional('relay')
for (const value of [1, 2, -1, 4]) {
  await relay.transaction(async (tx) => {
    await tx.send(payments, [{ key: 'ann', value }])
    if (value < 0) throw new Error('The database failed')
  }).catch(() => console.log('aborted:', value))
}

const seen: unknown[] = []
const consumer = await client.consumeBatches(payments, {
  group: 'balances',
  attempts: 30,
  async onAssigned(partitions) {
    // The database has stored the first payment.
    for (const { partition } of partitions) await consumer.seek(payments, partition, '1')
  },
}, async ({ records }) => void seen.push(...records.map(({ value }) => value)))
await until('the last payment is read', () => seen.includes(4))
console.log(seen)
await client.close()
