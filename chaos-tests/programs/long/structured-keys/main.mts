// Counts by a key with two properties. Checking where the keys are must not walk each one again.
import { connect } from 'odradek/client'
import { app, json, topic } from 'odradek/streams'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

type Key = { region: string; id: number }
let reads = 0
const key = {
  name: 'json',
  encode: (one: Key) => Buffer.from(JSON.stringify(one)),
  decode(bytes: Uint8Array): Key {
    const { region, id } = JSON.parse(Buffer.from(bytes).toString()) as Key
    return { region, get id() { reads++; return id } }
  },
}
const visits = topic('visits', { key, value: json<number>() })
const cluster = await startCluster({ nodes: 1 })
const client = await connect({ brokers: cluster.brokers })
await client.admin.createTopics(['visits'], { partitions: 2 })
await client.send(visits, Array.from({ length: 10_000 }, (_, at) => ({ key: { region: 'eu', id: at % 100 }, value: at })))

let added = 0
const counter = app('counter', (t) => t.stream(visits).aggregate('counts', { init: () => 0, add: (count) => (added++, count + 1) }))
const running = await counter.start({ brokers: cluster.brokers, state: 'state', log: () => {} })
await until('all visits are counted', () => added === 10_000)
await running.close()
console.log('a key is walked at most twice per record:', Math.round(reads / added) <= 2)
await client.close()
await cluster.stop()
