// Adds the customer's name and city to each order.
//
//   npx odradek topic create customers
//   npx odradek topic create purchases
//   node docs/examples/streams/enriched-orders.ts
//   npx odradek produce customers -k c1 '{"name":"Ann","city":"Prague"}'
//   npx odradek produce purchases -k o1 '{"customer":"c1","amount":30}'
//   npx odradek consume enriched-orders --from-beginning
import { app, json, string, topic } from 'odradek/streams'

interface Order {
  customer: string
  amount: number
}
interface Customer {
  name: string
  city: string
}

const purchases = topic('purchases', { key: string, value: json<Order>() })
const customers = topic('customers', { key: string, value: json<Customer>() })
const enriched = topic('enriched-orders', {
  key: string,
  value: json<Order & Partial<Customer> & { id: string }>(),
})

const enricher = app('enriched-orders', (t) => {
  const people = t.table('people', customers)
  t.stream(purchases)
    .map((order, id) => ({ ...order, id }))
    // An order must be in the same partition as its customer.
    .keyBy('by-customer', (order) => order.customer, string)
    // Unlike `lookup`, this keeps the orders of unknown customers.
    .leftLookup(people, (order, customer) => ({ ...order, ...customer }))
    .to(enriched, (order) => order.id)
})
await enricher.start({ brokers: process.argv[2] ?? 'localhost:9092' })
