/**
 * Holds state for each key in `events`. Windows and timers emit it when they close, and rows when
 * their key arrives in `replies`. Arguments: BOOTSTRAP KIND STATE.
 */
import {
  app,
  json,
  session,
  sliding,
  string,
  topic,
  tumbling,
} from '../../libraries/streams/app.ts'

const [, , brokers = '', kind, state = ''] = process.argv
const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const [events, replies, results] = [numbers('events'), numbers('replies'), numbers('results')]
const NO_GRACE = { grace: 0 }

const crowd = app('crowd', (t) => {
  if (kind === 'each') {
    t.each('rows', { events, replies }, { state: json<number>() }, ({ from, value }, context) => {
      if (from === 'events') context.state.set(value)
      else context.send(results, context.key, context.state.get() ?? 0)
    })
    return
  }
  if (kind === 'timers') {
    t.each(
      'rows',
      events,
      {
        state: json<number>(),
        ttl: '1d',
        onTimer: ({ key, state, send }) => send(results, key, state.get() ?? 0),
      },
      (value, { state, timer }) => {
        state.set(value)
        timer.in('1m')
      },
    )
    return
  }
  if (kind === 'count' || kind === 'table') {
    const rows = kind === 'table' ? t.table('rows', events) : t.stream(events).count('rows')
    t.stream(replies)
      .leftLookup(rows, (_, row) => row ?? 0)
      .to(results)
    return
  }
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
