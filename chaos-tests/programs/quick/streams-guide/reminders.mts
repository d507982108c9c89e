import { app, json, string, topic } from 'odradek/streams'

const orders = topic('orders', { key: string, value: json<{ amount: number }>() })
const payments = topic('payments', { key: string, value: json<{ method: string }>() })
const unpaid = topic('unpaid', { key: string, value: json<number>() })

const reminders = app('reminders', (t) => {
  t.each('match', { order: orders, payment: payments }, {
    state: json<number | 'paid'>(),
    ttl: '1d',
    idle: '30s',
    onTimer: ({ key, state, send }) => {
      const amount = state.get()
      if (typeof amount === 'number') send(unpaid, key, amount)
    },
  }, ({ from, value }, { state, timer }) => {
    if (from === 'payment') {
      state.set('paid')
      timer.cancel()
    } else if (state.get() !== 'paid') {
      state.set(value.amount)
      timer.in('10m')
    }
  })
})
await reminders.start({ brokers: 'localhost:9092' })
