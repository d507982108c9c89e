// The programs of docs/examples/streams, each on a backlog in three partitions.
import { odradek, records, start, startNode } from '../../terminal.mjs'

const START_MS = Date.UTC(2024, 0, 1)
function produce(topic: string, rows: [key: string, value: object, minute: number][]) {
  const lines = rows.map(([key, value, minute]) => JSON.stringify({ key, value: JSON.stringify(value), timestamp: START_MS + minute * 60_000 }))
  return odradek(`produce ${topic} -i json`, lines.join('\n'))
}
async function run(file: string, counts: Record<string, number>) {
  const program = start(file)
  for (const [topic, count] of Object.entries(counts)) console.log(`${topic}:\n${await records(topic, count)}`)
  await program.interrupt()
}

await startNode('num.partitions=3', 'log.retention.ms=-1')
await produce('clicks', [0, 1, 30, 120].map((minute) => ['ann', { page: '/home', atMs: minute * 60_000 }, 0]))
await run('clickstream-sessions.mts', { visits: 1 })

await produce('customers', [['c1', { name: 'Ann', city: 'Prague' }, 0]])
await produce('purchases', [['o1', { customer: 'c1', amount: 30 }, 1], ['o2', { customer: 'c2', amount: 5 }, 2]])
await run('enriched-orders.mts', { 'enriched-orders': 2 })

const uses = [['slow', 0], ['slow', 2], ['fast', 3], ['slow', 4], ['fast', 4], ['slow', 6], ['fast', 6], ['fast', 8]] as const
await produce('card-uses', uses.map(([card, minute]) => [card, { amount: 20 }, minute]))
await run('fraud-alert.mts', { 'fraud-alerts': 1 })

await produce('placed-orders', [['paid', { amount: 1 }, 0], ['late', { amount: 2 }, 0], ['never', { amount: 3 }, 0]])
await produce('payments', [['paid', { method: 'card' }, 5], ['late', { method: 'cash' }, 11]])
await run('matched-payments.mts', { 'paid-orders': 1, 'unpaid-orders': 2 })
