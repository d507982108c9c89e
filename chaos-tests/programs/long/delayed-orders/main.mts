// Orders on a backlog find their rows, if delayed orders follow or their producer's clock is fast.
import { connect } from 'odradek/client'
import { app, json, string, topic } from 'odradek/streams'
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

await client.admin.createTopics(['prices', 'delayed', 'fast', 'delayed-out', 'fast-out'], { partitions: 1 })
const startMs = Date.now() - 86_400_000
for (const at of range(10)) {
  const timestampMs = startMs + at * 600_000
  const delayed = { key: 'other', value: 0, timestampMs: timestampMs - 400_000 }
  await client.send(numbers('prices'), { key: `${at}`, value: 1, timestampMs: timestampMs - 1000 })
  await client.send(numbers('delayed'), [{ key: `${at}`, value: 0, timestampMs }, delayed, delayed])
  await client.send(numbers('fast'), { key: `${at}`, value: 0, timestampMs: Date.now() + 300_000 })
}
for (const [name, count] of [['delayed', 30], ['fast', 10]] as const) {
  const running = await app(name, (t) => {
    t.stream(numbers(name))
      .leftLookup(t.table('prices', numbers('prices')), (_, price) => price ?? 0)
      .to(numbers(`${name}-out`))
  }).start(options)
  await printSum(`${name}-out`, count)
  await running.close()
}
await client.close()
await cluster.stop()
