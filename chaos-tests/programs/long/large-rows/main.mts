// A table is grouped whose rows have 1.5 MB that its codec ignores.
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

await client.admin.createTopics(['people'], { partitions: 1, configs: { 'max.message.bytes': '2000000' } })
await client.admin.createTopics(['ages'], { partitions: 1 })
const value = {
  name: 'age',
  encode: (row: { age: number }) => Buffer.from(JSON.stringify(row)),
  decode: (bytes: Buffer) => ({ age: JSON.parse(String(bytes)).age as number }),
}
const people = topic('people', { key: string, value })
const running = await app('large', (t) => {
  t.table('people', people)
    .groupBy('by-age', ({ age }) => `${age}`, string)
    .count('ages')
    .updates({ every: 'record' })
    .to(numbers('ages'))
}).start(options)
for (const [at, key] of ['ann', 'bob'].entries()) {
  const row = { age: 30, photo: 'x'.repeat(1_500_000) }
  await client.send(people, { key, value: row })
  await printSum('ages', at + 1)
}
await running.close()
await client.close()
await cluster.stop()
