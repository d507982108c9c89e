// The first record of a partition is 30 minutes ahead, and closes no window of the punctual ones that come later.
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

await client.admin.createTopics(['clicks', 'seen', 'counts'], { partitions: 1 })
const startMs = Math.floor(Date.now() / 1000) * 1000
const send = (aheadMs: number[]) => client.send(numbers('clicks'), aheadMs.map((ms) => ({ key: 'a', value: 1, timestampMs: startMs + ms })))
const running = await app('future', (t) => {
  const clicks = t.stream(numbers('clicks'))
  clicks.to(numbers('seen'))
  clicks.window(tumbling('1s', { grace: 0 })).count('seconds').final().to(numbers('counts'), (_, { key }) => key)
}).start(options)
await send([1_800_000])
await printSum('seen', 1)
await send([...range(100), 2000])
await printSum('counts', 1)
await running.close()
await client.close()
await cluster.stop()
