/** Measures the time from the start of a node's process to its first acknowledged record. */
import { until } from '../../../base/testing/until.ts'
import { prepareServer } from '../../rig/processes.ts'
import { createTopics, waitUntilWritable } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

export async function startBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const server = await prepareServer({ ...target.options, readyTimeoutMs: 120_000 })
  const topic = { name: 'first', partitions: 1 }
  try {
    await server.format()
    const begin = performance.now()
    await server.launch()
    const isCreated = async () => (await createTopics(server.ports.kafka, [topic]))?.[0] === 0
    await until('the topic is created', isCreated, { intervalMs: 2 })
    await waitUntilWritable(server.ports.kafka, [topic])
    const fresh = performance.now() - begin
    await server.stop()
    const again = performance.now()
    await server.launch()
    await waitUntilWritable(server.ports.kafka, [topic])
    return { 'fresh s': fresh / 1000, 'restart s': (performance.now() - again) / 1000 }
  } finally {
    await server.remove()
  }
}
