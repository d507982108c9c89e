/** A test application that emits the running count and sum of each key. */
import { app, type Duration, json, string, topic } from '../../libraries/streams/app.ts'

const [, , brokers = '', guarantee, commitEvery = '1ms'] = process.argv
/**
 * The session timeout. Apache Kafka rejects values below 6 s unless its
 * group.min.session.timeout.ms is lowered.
 */
const SESSION_TIMEOUT = '3s'

interface Total {
  readonly count: number
  readonly sum: number
}

const numbers = topic('numbers', { key: string, value: json<number>() })
/** `number` is the input value, and `by` is the id of the process that handled it. */
const totals = topic('totals', {
  key: string,
  value: json<Total & { number: number; by: number }>(),
})

const adder = app('adder', (t) => {
  t.each('total', numbers, { state: json<Total>() }, (number, { key, state, send }) => {
    const { count, sum } = state.get() ?? { count: 0, sum: 0 }
    const total = { count: count + 1, sum: sum + number }
    state.set(total)
    send(totals, key, { ...total, number, by: process.pid })
  })
})
const running = await adder.start({
  brokers,
  sessionTimeout: SESSION_TIMEOUT,
  // The default commits very often, so that a kill interrupts a transaction.
  commitEvery: commitEvery as Duration,
  ...(guarantee === 'at-least-once' && { guarantee }),
})
await running.finished
