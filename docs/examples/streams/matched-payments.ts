// Matches each order with a payment within ten minutes, and reports the orders that have none.
// Both topics are keyed by the order's ID.
//
//   npx odradek topic create placed-orders
//   npx odradek topic create payments
//   node docs/examples/streams/matched-payments.ts
//   npx odradek produce placed-orders -k o1 '{"amount":30}'
//   npx odradek produce payments -k o1 '{"method":"card"}'
//   npx odradek consume paid-orders --from-beginning
import { app, json, string, topic } from 'odradek/streams'

interface Order {
  amount: number
}
interface Payment {
  method: string
}

const orders = topic('placed-orders', { key: string, value: json<Order>() })
const payments = topic('payments', { key: string, value: json<Payment>() })
const paid = topic('paid-orders', { key: string, value: json<Order & Payment>() })
const unpaid = topic('unpaid-orders', { key: string, value: json<Order>() })

const matcher = app('matched-payments', (t) => {
  // With `idle`, an order is reported as unpaid even if no further record arrives.
  const placed = t.stream(orders, { idle: '10s' })
  const received = t.stream(payments, { idle: '10s' })
  const window = { after: '10m', grace: '1m' } as const
  const joined = placed.join('paid', received, window, (order, payment) => {
    return { ...order, ...payment }
  })
  joined.matched().to(paid)
  joined.unmatched('left').to(unpaid)
})
await matcher.start({ brokers: process.argv[2] ?? 'localhost:9092' })
