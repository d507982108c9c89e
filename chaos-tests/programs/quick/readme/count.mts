import { app, json, string, topic } from 'odradek/streams'

const greetings = topic('greetings', { key: string, value: string })
const totals = topic('totals', { key: string, value: json<number>() })
const counter = app('greeter', (t) => t.stream(greetings).count('per-key').updates().to(totals))
await counter.start({ brokers: 'localhost:9092' })
