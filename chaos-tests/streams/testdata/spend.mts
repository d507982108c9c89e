import { app, json, string, topic, tumbling } from 'odradek/streams'

const orders = topic('orders', { key: string, value: json<{ user: string; amount: number }>() })
const spend = app('spend', (t) => ({
  perUser: t.stream(orders)
    .keyBy('orders-by-user', (order) => order.user, string)
    .window(tumbling('1m', { grace: '10s' }))
    .aggregate('spend-1m', { init: () => 0, add: (sum, order) => sum + order.amount }),
}))
await using running = await spend.start({ brokers: 'localhost:9092' })
for await (const { key, value } of running.stores.perUser.watch()) console.log(key.key, key.startMs, value)
