/** A test application that counts records per second, grouped by the last digit of the key. */
import { app, json, string, topic, tumbling, type Windowed } from '../../libraries/streams/app.ts'

const [, , brokers = ''] = process.argv
const SESSION_TIMEOUT = '3s'

const numbers = topic('numbers', { key: string, value: json<number>() })
const totals = topic('totals', { key: json<Windowed<string>>(), value: json<number>() })

const counter = app('counter', (t) => {
  t.stream(numbers)
    .keyBy('by-digit', (_, key) => key.slice(-1), string)
    .window(tumbling('1s', { grace: '1h' }))
    .count('seconds')
    .updates()
    .to(totals)
})
const running = await counter.start({
  brokers,
  sessionTimeout: SESSION_TIMEOUT,
  // Commit very often, so that a kill interrupts a transaction.
  commitEvery: '1ms',
})
await running.finished
