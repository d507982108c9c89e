/**
 * Searches 1 GB of JSON over HTTP for a record that does not exist. Measures the speed of the scan,
 * and what it does to the latency of a producer on the same node.
 */
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { prepareServer } from '../../chaos-tests/cluster/processes.ts'
import { createTopics, waitUntilWritable } from '../../chaos-tests/cluster/wire.ts'
import { ApiClient } from '../../http/testing/api-client.ts'
import { Cluster } from '../../kafka/client/cluster.ts'
import { Producer } from '../../kafka/client/producer.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const TOPICS = [
  { name: 'searched', partitions: 6 },
  { name: 'written', partitions: 1 },
]
const RECORDS = 1_000_000
const RECORDS_PER_SEND = 2000
const NOTE = 'lorem ipsum '.repeat(80)
const PAUSE_MS = 2

/** Returns no results for Kafka, which has no search. */
export async function recordSearch({ target, seconds }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const server = await prepareServer(target.options)
  const options = { bootstrap: [server.bootstrap], clientId: 'bench', timeoutMs: 60_000 }
  const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  try {
    await server.start()
    await createTopics(server.ports.kafka, TOPICS)
    await waitUntilWritable(server.ports.kafka, TOPICS)
    const producer = new Producer(cluster)
    await fill(producer)
    const api = new ApiClient(`http://127.0.0.1:${server.ports.http}`)
    const firstPageMs = await timed(api.call('records', { topic: 'searched' }))
    const idleMs = await p99During(producer, delay(realClock, 1000 * seconds))
    const search = timed(searchAll(api))
    const searchingMs = await p99During(producer, search)
    return {
      'first page ms': firstPageMs,
      'records/s': (1000 * RECORDS) / (await search),
      'produce p99 ms, idle': idleMs,
      'produce p99 ms, searching': searchingMs,
    }
  } finally {
    await cluster.close()
    await server.remove()
  }
}

async function fill(producer: Producer): Promise<void> {
  for (let first = 0; first < RECORDS; first += RECORDS_PER_SEND) {
    const records = Array.from({ length: RECORDS_PER_SEND }, (_, at) => ({
      key: Buffer.from(`u-${first + at}`),
      value: Buffer.from(JSON.stringify({ id: first + at, amount: at, note: NOTE })),
    }))
    await producer.send('searched', records)
  }
}

async function searchAll(api: ApiClient): Promise<void> {
  let cursor: string | undefined
  do {
    const request = { topic: 'searched', filter: 'value.amount < 0', cursor }
    for await (const { event, data } of api.events('search', request)) {
      if (event === 'failure') throw new Error(data.error)
      if (event !== 'end') continue
      if (data.failures[0] !== undefined) throw new Error(data.failures[0].error)
      cursor = data.cursor ?? undefined
    }
  } while (cursor !== undefined)
}

async function timed(work: Promise<unknown>): Promise<number> {
  const startedMs = realClock.monotonicMs()
  await work
  return realClock.monotonicMs() - startedMs
}

async function p99During(producer: Producer, work: Promise<unknown>): Promise<number> {
  let isOver = false
  const stop = () => {
    isOver = true
  }
  work.then(stop, stop)
  const timesMs: number[] = []
  while (!isOver) {
    timesMs.push(await timed(producer.send('written', [{ value: Buffer.from(NOTE) }])))
    await delay(realClock, PAUSE_MS)
  }
  return timesMs.sort((a, b) => a - b)[Math.floor(0.99 * timesMs.length)]!
}
