// Groups each user's page views into visits, and reports a visit after 30 minutes of inactivity.
//
//   npx odradek topic create clicks
//   node docs/examples/streams/clickstream-sessions.ts
//   npx odradek produce clicks -k ann '{"page":"/home","atMs":0}'
//   npx odradek produce clicks -k ann '{"page":"/shop","atMs":60000}'
//   npx odradek produce clicks -k ann '{"page":"/home","atMs":7200000}'
//   npx odradek consume visits --from-beginning
import { app, json, session, string, topic } from 'odradek/streams'

const clicks = topic('clicks', { key: string, value: json<{ page: string; atMs: number }>() })
const visits = topic('visits', { key: string, value: json<{ pages: number; seconds: number }>() })

const sessions = app('clickstream-sessions', (t) => {
  t.stream(clicks, { time: (click) => click.atMs })
    .window(session('30m', { grace: '1m' }))
    .count('pages')
    .final()
    .map((pages, { startMs, endMs }) => ({ pages, seconds: (endMs - startMs) / 1000 }))
    .to(visits, (_, { key }) => key)
})
await sessions.start({ brokers: process.argv[2] ?? 'localhost:9092' })
