/**
 * Measures a scrape of /metrics on a node that leads 2,000 partitions: how long it takes, and how
 * long it blocks the event loop, as seen in the latency of another client.
 */
import { Worker } from 'node:worker_threads'
import { prepareServer } from '../../rig/processes.ts'
import { createTopics, waitUntilWritable } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds } from '../harness/measure.ts'
import type { PingerData } from '../harness/pinger.ts'

const SCRAPES = 20
const QUIET_MS = 1000
const TOPICS = Array.from({ length: 20 }, (_, i) => ({ name: `scraped-${i}`, partitions: 100 }))
/** Returns no results for Kafka, which has no /metrics endpoint. */
export async function scrapeBenchmark({ target }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const server = await prepareServer({ ...target.options, readyTimeoutMs: 180_000 })
  try {
    await server.start()
    const errors = await createTopics(server.ports.kafka, TOPICS)
    if (errors?.some((error) => error !== 0) !== false)
      throw new Error(`CreateTopics failed with error codes ${errors}`)
    await waitUntilWritable(server.ports.kafka, TOPICS)
    return await measure(server.pid, server.ports)
  } finally {
    await server.remove()
  }
}

async function measure(pid: number, ports: { kafka: number; http: number }): Promise<Results> {
  const url = `http://127.0.0.1:${ports.http}/metrics`
  const scrape = async () => (await (await fetch(url)).arrayBuffer()).byteLength
  for (let i = 0; i < SCRAPES; i++) await scrape()
  const longest = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT))
  const workerData: PingerData = { port: ports.kafka, longest }
  const pinger = new Worker(new URL('../harness/pinger.js', import.meta.url), { workerData })
  try {
    await new Promise((resolve) => setTimeout(resolve, QUIET_MS))
    const quietMs = longest[0]!
    const took: number[] = []
    const waited: number[] = []
    let bytes = 0
    const cpuBefore = cpuSeconds(pid)
    for (let i = 0; i < SCRAPES; i++) {
      longest[0] = 0
      const begin = performance.now()
      bytes = await scrape()
      took.push(performance.now() - begin)
      waited.push(longest[0]!)
    }
    const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!
    return {
      'page KB': bytes / 1000,
      'scrape ms': median(took),
      'held ms': median(waited),
      'held at most ms': Math.max(...waited),
      'held without ms': quietMs,
      'CPU ms': ((cpuSeconds(pid) - cpuBefore) * 1000) / SCRAPES,
    }
  } finally {
    await pinger.terminate()
  }
}
