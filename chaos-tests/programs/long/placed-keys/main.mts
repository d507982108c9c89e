// Programs whose keys are not where the default partitioner puts them, and whose results are right.
import { crc32 } from 'node:zlib'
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

await client.admin.createTopics(['tenants', 'web', 'shop'], { partitions: 3 })
await client.admin.createTopics(['orders', 'payments'], { partitions: 3 })
const startMs = Math.floor(Date.now() / 60_000) * 60_000 - 600_000
const write = (name: string, timestampMs: number, place: (key: string, at: number) => number) =>
  client.send(
    numbers(name),
    range(300).map((at) => {
      const key = `key ${name === 'tenants' ? at % 20 : at}`
      return { key, value: 1, timestampMs: timestampMs + at, partition: place(key, at) }
    }),
  )

await write('tenants', startMs, (_, at) => at % 3)
// Both topics of the join had two partitions at first.
for (const [timestampMs, count] of [[startMs, 2], [startMs + 120_000, 3]] as const) {
  for (const name of ['orders', 'payments']) await write(name, timestampMs, (key) => crc32(key) % count)
}
for (const name of ['web', 'shop']) await write(name, startMs, (key) => crc32(key) % 3)

const placed = (name: string) => app(name, (t) => {
  t.each('tenant', numbers('tenants'), { state: json<number>() }, (_, { key, state, send }) => {
    state.set((state.get() ?? 0) + 1)
    send(numbers(`${name}-counts`), key, state.get()!)
  })
  t.stream(numbers('orders'))
    .join('paid', t.stream(numbers('payments')), { after: '10s', grace: '1s' }, () => 1)
    .to(numbers(`${name}-pairs`))
  t.stream(numbers('web'))
    .merge(t.stream(numbers('shop')))
    .window(tumbling('1m', { grace: '1s' }))
    .count('minutes')
    .updates({ every: 'record' })
    .to(numbers(`${name}-visits`), (_, { key }) => key)
})
for (const count of [1, 3]) {
  const name = `instances-${count}`
  await client.admin.createTopics(['counts', 'pairs', 'visits'].map((one) => `${name}-${one}`))
  const instances = await Promise.all(range(count).map((at) => placed(name).start({ ...options, state: `state-${at}` })))
  await printSum(`${name}-counts`, 300)
  await printSum(`${name}-pairs`, 600)
  await printSum(`${name}-visits`, 600)
  await Promise.all(instances.map((one) => one.close()))
}
await client.close()
await cluster.stop()
