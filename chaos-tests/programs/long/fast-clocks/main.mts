// All timestamps are ten minutes ahead of the wall clock. Windows close, timers fire and lookups find the rows of their time.
import { connect } from 'odradek/client'
import { app, json, string, topic, tumbling } from 'odradek/streams'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

const cluster = await startCluster({ nodes: 1 })
const client = await connect({ brokers: cluster.brokers })
const options = { brokers: cluster.brokers, state: 'state', log: () => {} }
const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const range = (length: number) => Array.from({ length }, (_, at) => at)

async function printSum(name: string, count: number): Promise<void> {
  let values: number[] = []
  await until(`${name} has ${count} records`, async () => {
    values = []
    for await (const { value } of client.read(numbers(name), { until: 'latest' })) values.push(value!)
    return values.length >= count
  })
  console.log(name, values.length, values.reduce((a, b) => a + b))
}

await client.admin.createTopics(['clicks', 'rows', 'counts', 'timers', 'matches'], { partitions: 1 })
const startMs = Math.floor(Date.now() / 10_000) * 10_000 + 600_000
const records = range(300).map((at) => ({ key: 'a', value: at, timestampMs: startMs + at * 1000 }))
for (const name of ['rows', 'clicks']) await client.send(numbers(name), records)
const apps = [
  app('windows', (t) => {
    t.stream(numbers('clicks')).window(tumbling('10s', { grace: 0 })).count('tens').final().to(numbers('counts'), (_, { key }) => key)
  }),
  app('timers', (t) => {
    t.each('remind', numbers('clicks'), { onTimer: ({ key, send }) => send(numbers('timers'), key, 1) }, (_, { timer }) => timer.in(500))
  }),
  app('lookups', (t) => {
    t.stream(numbers('clicks'))
      .keyBy('by-key', (_, key) => key, string)
      .leftLookup(t.table('rows', numbers('rows')), (click, row) => Number(click === row))
      .to(numbers('matches'))
  }),
]
const running = await Promise.all(apps.map((one) => one.start(options)))
await printSum('counts', 29)
await printSum('timers', 299)
await printSum('matches', 300)
await Promise.all(running.map((one) => one.close()))
await client.close()
await cluster.stop()
