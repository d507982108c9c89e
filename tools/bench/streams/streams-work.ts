/**
 * The application that streams.ts measures. Arguments: BOOTSTRAP WORK GUARANTEE STATE.
 * `StreamsLoad.java` is the Kafka Streams equivalent.
 */
import { app, json, string, topic, tumbling } from '../../../libraries/streams/app.ts'

interface Order {
  readonly user: string
  readonly amount: number
  readonly item: string
}

const [, , brokers = '', work, guarantee, state = ''] = process.argv
const orders = topic('orders', { key: string, value: json<Order>() })
const payments = topic('payments', { key: string, value: json<Order>() })
const doubled = topic('doubled', { key: string, value: json<Order>() })

const load = app('load', (t) => {
  const stream = t.stream(orders)
  if (work === 'json') {
    stream.map(({ user, amount, item }) => ({ user, amount: amount * 2, item })).to(doubled)
  } else if (work === 'join') {
    const window = { after: '10s', grace: '1s' } as const
    stream
      .join('paid', t.stream(payments), window, ({ user, item }, { amount }) => ({
        user,
        amount,
        item,
      }))
      .to(doubled)
  } else {
    stream.window(tumbling('1m', { grace: '10s' })).count('counts')
  }
})
const running = await load.start({
  brokers,
  guarantee: guarantee === 'exactly-once' ? 'exactly-once' : 'at-least-once',
  commitEvery: '100ms',
  state,
})
await running.finished
