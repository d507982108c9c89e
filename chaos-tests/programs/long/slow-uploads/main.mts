// Devices upload 50 records each, to a handler of 50 ms. The handlers of different devices run concurrently.
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'odradek/client'
import { app, json, string, topic } from 'odradek/streams'
import { startCluster } from 'odradek/testing'
import { until } from '../../terminal.mjs'

const cluster = await startCluster({ nodes: 1 })
const client = await connect({ brokers: cluster.brokers })
const options = { brokers: cluster.brokers, state: 'state', log: () => {} }
const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
const range = (length: number) => Array.from({ length }, (_, at) => at)

const uploads = numbers('uploads')
await client.admin.createTopics(['uploads'], { partitions: 1 })
await client.send(uploads, range(1600).map((at) => ({ key: `${Math.floor(at / 50)}`, value: at })))

type Start = (handle: () => Promise<void>) => Promise<{ close(): Promise<void> }>

async function measure(name: string, least: number, start: Start): Promise<void> {
  let [running, sum, done] = [0, 0, 0]
  const started = await start(async () => {
    sum += ++running
    await sleep(50)
    running--
    done++
  })
  await until('all records are handled', () => done === 1600)
  await started.close()
  console.error(name, sum / done)
  console.log(`${name} runs more than ${least} calls at a time:`, sum / done > least)
}

await measure('each', 10, (handle) =>
  app('devices', (t) => t.each('store', uploads, { concurrency: 16 }, handle)).start(options),
)
await measure('consume', 6, (handle) =>
  client.consume(uploads, { group: 'store', from: 'earliest', concurrency: 16 }, handle),
)
await client.close()
await cluster.stop()
