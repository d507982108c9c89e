// Yesterday's input has one timestamp from a fast clock, which makes no other record late.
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

await client.admin.createTopics(['clicks', 'counts'], { partitions: 1 })
const startMs = Math.floor(Date.now() / 60_000) * 60_000 - 86_400_000
const seconds = [0, 1800, ...range(100), 7200]
await client.send(numbers('clicks'), seconds.map((at) => ({ key: 'a', value: 1, timestampMs: startMs + at * 1000 })))
const running = await app('replay', (t) => {
  t.stream(numbers('clicks'))
    .window(tumbling('1m', { grace: 0 }))
    .count('minutes')
    .final()
    .to(numbers('counts'), (_, { key }) => key)
}).start(options)
await printSum('counts', 3)
await running.close()
await client.close()
await cluster.stop()
