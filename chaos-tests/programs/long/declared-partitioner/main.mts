// An application declares how its keys are placed, and reads its health.
import { connect } from 'odradek/client'
import { app, string, topic } from 'odradek/streams'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

const cluster = await startCluster({ nodes: 1 })
const client = await connect({ brokers: cluster.brokers })
const visits = topic('visits', { key: string, value: string })
await client.admin.createTopics([visits], { partitions: 3 })
const keys = Array.from({ length: 30 }, (_, at) => `user ${at}`)
await client.send(visits, keys.map((key) => ({ key, value: 'home', partition: 0 })))

for (const partitioner of [undefined, 'any', 'java'] as const) {
  const running = await app(`visits-${partitioner}`, (t) => ({
    counts: t.stream(visits, { partitioner }).count('counts'),
  })).start({ brokers: cluster.brokers, state: 'state', log: () => {} })
  const finished = running.finished.catch(() => {})
  if (partitioner === 'java') await finished
  else if (partitioner === undefined) await until('it is reported', () => running.health().status === 'degraded')
  else for (const key of keys) await until(`${key} is counted`, async () => (await running.allStores.counts.get(key)) === 1)
  const { status, isReady } = running.health()
  console.log(partitioner, status, isReady)
  await running.close().catch(() => {})
}
await client.close()
await cluster.stop()
