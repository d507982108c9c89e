// A consumer closes during bursts of 60 records per key, after its handler has slowed from 35 to 700 ms.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, json, string, topic } from 'odradek/client'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

const uploads = topic('uploads', { key: string, value: json<number>() })
const cluster = await startCluster({ nodes: 1 })
const client = await connect({ brokers: cluster.brokers, log: () => {} })
await client.admin.createTopics(['uploads'], { partitions: 1 })
await client.send(uploads, Array.from({ length: 1200 }, (_, at) => ({ key: `${Math.floor(at / 60)}`, value: at })))

let callMs = 35
const handled: number[] = []
const consume = () =>
  client.consume(uploads, { group: 'store', concurrency: 16, closeTimeout: '10s' }, async ({ value }, { signal }) => {
    await sleep(callMs, undefined, { signal })
    if (handled.push(value!) === 10) callMs = 700
  })
const first = await consume()
await until('some records are handled', () => handled.length >= 10)
await first.close()

callMs = 0
const second = await consume()
await until('all records are handled', () => new Set(handled).size === 1200)
await second.close()
console.log('repeated:', handled.length - 1200)
await client.close()
await cluster.stop()
