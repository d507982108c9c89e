import { connect, json, string, topic } from 'odradek/client'
import { queue } from 'odradek/queue'

const orders = topic('orders', { key: string, value: json<{ id: number; customer: string }>() })
const client = await connect({ brokers: 'localhost:9092' })
const mails = queue('mails', json<{ to: string; order: number }>(), client)

await mails.work({ concurrency: 10, attempts: 3, backoff: '1s' }, async (mail, { attempt }) => {
  if (mail.order % 10 === 0 && attempt === 1) throw new Error('the mail server is busy')
  console.log(`mailed order ${mail.order} to ${mail.to} on attempt ${attempt}`)
})

await client.consume(orders, { group: 'receipts' }, async ({ value: order }) => {
  if (order !== null) await mails.add({ to: `${order.customer}@example.com`, order: order.id })
})
