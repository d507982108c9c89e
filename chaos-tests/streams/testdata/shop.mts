import { app, json, string, topic } from 'odradek/streams'

interface Order { user: string; amount: number }
const orders = topic('orders', { key: string, value: json<Order>() })
const vips = topic('vips', { key: string, value: json<{ spent: number }>() })

const shop = app('shop', (t) => {
  t.each('spending', orders, { state: json<number>(), attempts: 5, deadLetter: 'orders-dead' }, async (order, { key, state, send }) => {
    const spent = (state.get() ?? 0) + order.amount
    state.set(spent)
    if (spent >= 1000) send(vips, key, { spent })
  })
})
await shop.start({ brokers: 'localhost:9092' })
