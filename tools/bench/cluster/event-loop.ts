/**
 * The CPU time of the event loop with TLS, which limits a node on a large machine, beside that of
 * the whole process. The nodes have two network threads.
 */
import { readFileSync } from 'node:fs'
import { connect, string, topic } from '../../../libraries/client/client.ts'
import { sleep } from '../../rig/processes.ts'
import { LARGE_BATCHES, LOAD, type LoadJob } from '../clients/load-job.ts'
import type { Benchmark, Results } from '../harness/benchmark.ts'
import {
  cpuSecondsOf,
  loopSecondsOf,
  peakResidentBytes,
  type Run,
  runLoadProcess,
} from '../harness/measure.ts'
import { startWithTls, type TlsAccess } from '../harness/tls-cluster.ts'
import { warmUpServers } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = topic('loop', { key: string, value: string })
const SHORT_LIVED = { 'segment.bytes': '33554432', 'retention.bytes': '67108864' }
const PROPERTIES = { 'num.network.threads': '2', 'log.segment.delete.delay.ms': '1000' }
/** In each partition, of which consumers leave out the last, so that every response is full. */
const BACKLOG_BATCHES = { written: 140, read: 120 }
const KEYED = { producers: 8, recordsPerSecond: 2000, partitions: 12, value: 'x'.repeat(200) }

type Measure = (seconds: number, warmSeconds: number) => Promise<Results>

const pidsOf = ({ group }: TlsAccess): number[] => group.nodes.map(({ pid }) => pid)

function benchmark(
  name: string,
  count: number,
  setup: (access: TlsAccess) => Promise<Measure>,
): Benchmark {
  return {
    name,
    async prepare(context) {
      const { options } = context.target
      const properties = { ...options.properties, ...PROPERTIES }
      const access = await startWithTls({ ...options, properties }, count)
      try {
        const measure = await setup(access)
        await warmUpServers(context, pidsOf(access), (seconds) => measure(seconds, 0))
        return {
          measure: () => measure(context.seconds, context.warmSeconds),
          close: () => access.group.remove(),
        }
      } catch (error) {
        await access.group.remove()
        throw error
      }
    },
  }
}

async function load(access: TlsAccess, part: Partial<LoadJob>): Promise<Run> {
  const port = Number(access.bootstrap.split(':')[1])
  const common = { port, authority: access.authority, topic: TOPIC.name, warmSeconds: 0 }
  const job = { ...LOAD, ...LARGE_BATCHES, ...common, seconds: 120, ...part }
  const run = await runLoadProcess(job, pidsOf(access))
  if (run.error !== undefined) throw new Error(run.error)
  return run
}

function perGigabyte(access: TlsAccess, job: Partial<LoadJob>): Measure {
  return async (seconds, warmSeconds) => {
    const run = await load(access, { ...job, seconds, warmSeconds })
    return {
      'event loop s/GB': run.loopSeconds / (run.bytes / 1e9),
      'CPU s/GB': run.cpuSeconds / (run.bytes / 1e9),
      'MB/s': run.bytes / 1e6 / run.seconds,
      'peak MB': run.peakBytes / 1e6,
    }
  }
}

function createOnOneNode({ group }: TlsAccess, settings = {}): Promise<void> {
  const configs = { ...settings, ...(group.nodes[0]!.peer === 'odradek' && { flush: 'none' }) }
  const { partitions } = LARGE_BATCHES
  return makeReplicatedTopic(group, TOPIC.name, { partitions, configs, brokerIds: [1] })
}

async function large(access: TlsAccess): Promise<Measure> {
  await createOnOneNode(access, SHORT_LIVED)
  return perGigabyte(access, { recordCount: 256 })
}

async function backlog(access: TlsAccess): Promise<Measure> {
  const { recordCount } = LARGE_BATCHES
  await createOnOneNode(access)
  await load(access, { toOffset: BACKLOG_BATCHES.written * recordCount, isOnce: true })
  const toOffset = BACKLOG_BATCHES.read * recordCount
  return perGigabyte(access, { kind: 'consume', connections: 3, partitionBytes: 2 ** 20, toOffset })
}

async function single(access: TlsAccess): Promise<Measure> {
  await createOnOneNode(access, SHORT_LIVED)
  const job = { connections: 1, inFlight: 1, recordCount: 1, valueBytes: 100 }
  return async (seconds, warmSeconds) => {
    const { p50Ms, p99Ms } = await load(access, { ...job, seconds, warmSeconds })
    return { 'p50 ms': p50Ms, 'p99 ms': p99Ms }
  }
}

async function keyed(access: TlsAccess): Promise<Measure> {
  const { producers, recordsPerSecond, partitions, value } = KEYED
  await makeReplicatedTopic(access.group, TOPIC.name, { partitions, configs: {}, isSpread: true })
  const pids = pidsOf(access)
  const tls = { ca: readFileSync(access.authority, 'utf8') }
  const options = { brokers: access.bootstrap, tls, handleSignals: false, log: () => {} }
  return async (seconds, warmSeconds) => {
    const clients = await Promise.all(Array.from({ length: producers }, () => connect(options)))
    const send = async (time: number): Promise<number> => {
      const sent: Promise<unknown>[] = []
      const startMs = performance.now()
      while (sent.length < time * recordsPerSecond) {
        await sleep(1)
        while (sent.length < ((performance.now() - startMs) * recordsPerSecond) / 1000)
          sent.push(clients[sent.length % producers]!.send(TOPIC, { key: `${sent.length}`, value }))
      }
      return (await Promise.all(sent)).length
    }
    try {
      await send(warmSeconds)
      const [loopBefore, cpuBefore] = [loopSecondsOf(pids), cpuSecondsOf(pids)]
      const records = await send(seconds)
      return {
        'event loop µs/record': ((loopSecondsOf(pids) - loopBefore) * 1e6) / records,
        'CPU µs/record': ((cpuSecondsOf(pids) - cpuBefore) * 1e6) / records,
        'peak MB': Math.max(...pids.map(peakResidentBytes)) / 1e6,
      }
    } finally {
      await Promise.all(clients.map((client) => client.close()))
    }
  }
}

export const EVENT_LOOP_BENCHMARKS: readonly Benchmark[] = [
  benchmark('loop-large', 1, large),
  benchmark('loop-keyed', 3, keyed),
  benchmark('loop-backlog', 1, backlog),
  benchmark('loop-single', 1, single),
]
