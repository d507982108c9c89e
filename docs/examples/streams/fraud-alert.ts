// Raises an alert when a card is used for the fourth time within any five minutes.
//
//   npx odradek topic create card-uses
//   node docs/examples/streams/fraud-alert.ts
//   for use in 1 2 3 4; do npx odradek produce card-uses -k card-7 '{"amount":20}'; done
//   npx odradek consume fraud-alerts --from-beginning
import { app, json, sliding, string, topic } from 'odradek/streams'

const uses = topic('card-uses', { key: string, value: json<{ amount: number }>() })
const alerts = topic('fraud-alerts', {
  key: string,
  value: json<{ uses: number; untilMs: number }>(),
})

const detector = app('fraud-alert', (t) => {
  t.stream(uses)
    .window(sliding('5m', { grace: '10s' }))
    .count('uses')
    // By default, a commit emits only a window's last count, which could skip from 3 to 5.
    .updates({ every: 'record' })
    .filter((count) => count === 4)
    .map((count, { endMs }) => ({ uses: count, untilMs: endMs }))
    .to(alerts, (_, { key }) => key)
})
await detector.start({ brokers: process.argv[2] ?? 'localhost:9092' })
