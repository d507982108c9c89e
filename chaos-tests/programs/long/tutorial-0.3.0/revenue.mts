import { app, json, string, topic, tumbling } from 'odradek/streams'

const orders = topic('orders', { key: string, value: json<{ amount: number }>() })

const revenue = app('revenue', (t) => ({
  perMinute: t.stream(orders)
    .keyBy('all-orders', () => 'shop', string)
    .window(tumbling('1m', { grace: '5s' }))
    .aggregate('per-minute', { init: () => 0, add: (sum, order) => sum + order.amount }),
}))

const running = await revenue.start({ brokers: 'localhost:9092', commitEvery: '1s' })
for await (const { key, value } of running.stores.perMinute.watch()) {
  console.log(`revenue from ${new Date(key.startMs).toISOString()}: ${value}`)
}
