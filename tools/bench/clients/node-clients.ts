/**
 * Compares `odradek/client` with the other Node clients, in thousands of records per second of
 * client CPU time. Each client runs in a new process of the same Node binary. The peers are
 * installed from the lock files in tools/compat/ on the first run, which also compiles librdkafka.
 */
import { fileURLToPath } from 'node:url'
import { prepareServer } from '../../rig/processes.ts'
import { prepareConfluentJs, prepareNode22, run } from '../../rig/toolchains.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import type { ClientJob } from './node-client-program.ts'

const PROGRAM = fileURLToPath(new URL('./node-client-program.js', import.meta.url))
const VALUE_BYTES = [100, 1000]
const PEERS = ['kafkajs', 'confluent', 'platformatic'] as const

export async function nodeClientsBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const { node, directory: platformatic } = await prepareNode22()
  const directories = { platformatic, confluent: await prepareConfluentJs(node) }
  const properties = { 'num.partitions': '6', 'group.initial.rebalance.delay.ms': '0' }
  const server = await prepareServer({ ...target.options, properties })
  const results: Record<string, number> = {}
  try {
    await server.start()
    for (const valueBytes of VALUE_BYTES) {
      const rates: Record<string, Results> = {}
      for (const client of ['odradek', ...PEERS] as const) {
        rates[client] = await measure(node, {
          client,
          valueBytes,
          brokers: server.bootstrap,
          directories,
        })
      }
      for (const [work, own] of Object.entries(rates['odradek']!)) {
        const row = `${work}, ${valueBytes} B`
        for (const [client, rate] of Object.entries(rates))
          results[`${row}, ${client}`] = rate[work]!
        const best = Math.max(...PEERS.map((peer) => rates[peer]![work]!))
        results[`${row}, ratio to the best peer`] = own / best
      }
    }
    return results
  } finally {
    await server.remove()
  }
}

async function measure(node: string, job: ClientJob): Promise<Results> {
  const { code, stdout, stderr } = await run(node, [PROGRAM, JSON.stringify(job)])
  if (code !== 0) throw new Error(`${job.client} failed: ${stderr}`)
  return JSON.parse(stdout.trim().split('\n').at(-1)!) as Results
}
