import { app, json, string, topic } from 'odradek/streams'

const customers = topic('shop.public.customers', { key: string, value: json<{ name: string }>() })
const orders = topic('shop.public.orders', { key: string, value: json<{ customer: string; amount: string }>() })
const details = topic('order-details', { key: string, value: json<{ name: string; amount: string }>() })

await app('details', (t) => {
  t.table('orders', orders)
    .joinBy('named', t.table('customers', customers), (order) => order.customer, ({ amount }, { name }) => ({ name, amount }))
    .updates()
    .to(details)
}).start({ brokers: 'localhost:9092' })
