/**
 * Measures the latency of a producer that writes to all partitions of a topic while replicas move
 * at the default throttle. Idle periods alternate with emptying the fourth node and refilling it.
 */
import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { delay } from '../../../base/clock.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'

const PROGRAM = fileURLToPath(new URL('../../../node/odradek.cjs', import.meta.url))
const TOPIC = 'moved'
const PARTITIONS = 24
const VALUE = Buffer.alloc(1000, 'x')
/** 360 MB, of which each move of the fourth node copies three quarters. */
const FILL_SENDS = 360
const RECORDS_PER_FILL_SEND = 1000
const SEND_INTERVAL_MS = 4
const IDLE_MS = 10_000
const COMMANDS = [
  ['node', 'empty', '4'],
  ['cluster', 'rebalance'],
]

/** Returns no results for Kafka, which cannot plan a rebalance. */
export async function rebalanceBenchmark({ target }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const group = await ServerGroup.start({ ...target.options, count: 4 })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const options = { bootstrap, clientId: 'bench', timeoutMs: 60_000 }
  const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  const run = (...args: string[]) =>
    promisify(execFile)(process.execPath, [PROGRAM, ...args, '-b', bootstrap.join()])
  try {
    await run('topic', 'create', TOPIC, '--partitions', String(PARTITIONS))
    const producer = new Producer(cluster)
    for (let send = 0; send < FILL_SENDS; send++) {
      const record = { value: VALUE, partition: send % PARTITIONS }
      await producer.send(TOPIC, Array(RECORDS_PER_FILL_SEND).fill(record))
    }
    const idle = () => latenciesDuring(producer, delay(realClock, IDLE_MS))
    await idle()
    const idleMs: number[] = []
    const movingMs: number[] = []
    for (const command of COMMANDS) {
      idleMs.push(...(await idle()))
      movingMs.push(...(await latenciesDuring(producer, run(...command, '--yes', '--wait'))))
    }
    const p99Of = (all: number[]) => all.sort((a, b) => a - b)[Math.floor(all.length * 0.99)]!
    return {
      'produce p99 ms, idle': p99Of(idleMs),
      'produce p99 ms, moving': p99Of(movingMs),
      'p99 ratio': p99Of(movingMs) / p99Of(idleMs),
      'slowest ms, moving': movingMs.at(-1)!,
    }
  } finally {
    await cluster.close()
    await group.remove()
  }
}

/** Sends do not wait for each other, so a partition that stalls delays all of its records. */
async function latenciesDuring(producer: Producer, work: Promise<unknown>): Promise<number[]> {
  const sends: Promise<number>[] = []
  const timer = setInterval(() => {
    const sentMs = realClock.monotonicMs()
    const sent = producer.send(TOPIC, [{ value: VALUE, partition: sends.length % PARTITIONS }])
    sends.push(sent.then(() => realClock.monotonicMs() - sentMs))
  }, SEND_INTERVAL_MS)
  await work.finally(() => clearInterval(timer))
  return Promise.all(sends)
}
