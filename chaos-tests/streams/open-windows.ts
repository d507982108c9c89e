/** Holds a window or a join record for each key. Arguments: BOOTSTRAP KIND STATE. */
import { app, json, session, sliding, string, topic, tumbling } from '../../streams/app.ts'

const [, , brokers = '', kind, state = ''] = process.argv
const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const [events, replies, results] = [numbers('events'), numbers('replies'), numbers('results')]
const NO_GRACE = { grace: 0 }

const crowd = app('crowd', (t) => {
  const stream = t.stream(events)
  if (kind === 'join') {
    stream
      .join('pairs', t.stream(replies), { after: '1m', ...NO_GRACE }, (a, b) => a + b)
      .unmatched('left')
      .to(results)
    return
  }
  const windowed =
    kind === 'session'
      ? stream.window(session('1m', NO_GRACE))
      : stream.window(kind === 'sliding' ? sliding('1m', NO_GRACE) : tumbling('1m', NO_GRACE))
  windowed
    .count('counts')
    .final()
    .to(results, (_, { key }) => key)
})
const running = await crowd.start({ brokers, state, sessionTimeout: '30s' })
await running.finished
