/**
 * Measures latency on a lightly loaded three-node cluster: 10 MB/s with acks=all, sent as one batch
 * of 50 records of 1,000 bytes every 5 ms, like a producer with linger.ms=5. Latency runs from
 * sending a batch to its acknowledgement, and to its arrival at a consumer. It excludes the linger
 * time of up to 5 ms. The producer and consumer are our own and share the CPU with the nodes.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { quantile } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { makeReplicatedTopic } from './failover.ts'

const TOPIC = 'paced'
const PARTITIONS = 6
const BATCH_RECORDS = 50
const VALUE_BYTES = 1000
const PERIOD_MS = 5
const WAIT_MS = 30_000
/** Each value begins with its send time, taken from this process's `performance.now()`. */
const TIME_BYTES = 8

export async function pacedBenchmark({
  target,
  seconds,
  warmSeconds,
}: BenchmarkContext): Promise<Results> {
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  try {
    await makeReplicatedTopic(group, TOPIC, { partitions: PARTITIONS, configs: {} })
    const bootstrap = group.nodes.map((node) => node.bootstrap)
    const options = { bootstrap, clientId: 'bench', timeoutMs: WAIT_MS }
    const deps = { network: realNetwork, clock: realClock }
    const clusters = [new Cluster(deps, options), new Cluster(deps, options)] as const
    try {
      return await measure(clusters, { seconds, warmSeconds })
    } finally {
      for (const cluster of clusters) await cluster.close()
    }
  } finally {
    await group.remove()
  }
}

async function measure(
  [sending, reading]: readonly [Cluster, Cluster],
  { seconds, warmSeconds }: { seconds: number; warmSeconds: number },
): Promise<Results> {
  const consumer = new Fetcher(reading, { startAt: 'latest' })
  const partitions = Array.from({ length: PARTITIONS }, (_, partition) => partition)
  await consumer.assign(partitions.map((partition) => ({ topic: TOPIC, partition })))
  const beginMs = performance.now()
  const fromMs = beginMs + warmSeconds * 1000
  const untilMs = fromMs + seconds * 1000
  const acked: number[] = []
  const seen: number[] = []
  let isOver = false
  const watching = (async () => {
    while (!isOver) {
      for (const { value } of await consumer.poll()) {
        const sentMs = timeOf(value)
        if (sentMs >= fromMs) seen.push(performance.now() - sentMs)
      }
    }
  })()
  const producer = new Producer(sending, { deliveryTimeoutMs: WAIT_MS })
  const sends: Promise<void>[] = []
  let sent = 0
  for (let atMs = beginMs; atMs < untilMs; atMs += PERIOD_MS) {
    const early = atMs - performance.now()
    if (early > 0) await sleep(early)
    const sentMs = performance.now()
    const partition = sent++ % PARTITIONS
    const records = Array.from({ length: BATCH_RECORDS }, () => ({
      value: valueSentAt(sentMs),
      partition,
    }))
    sends.push(
      producer.send(TOPIC, records).then(() => {
        if (sentMs >= fromMs) acked.push(performance.now() - sentMs)
      }),
    )
  }
  await Promise.all(sends)
  const tookSeconds = (performance.now() - beginMs) / 1000
  await sleep(PERIOD_MS * PARTITIONS)
  isOver = true
  await watching
  return {
    'MB/s': (sent * BATCH_RECORDS * VALUE_BYTES) / 1e6 / tookSeconds,
    'ack p50 ms': quantile(acked, 0.5),
    'ack p99 ms': quantile(acked, 0.99),
    'seen p50 ms': quantile(seen, 0.5),
    'seen p99 ms': quantile(seen, 0.99),
  }
}

function valueSentAt(sentMs: number): Buffer {
  const value = Buffer.alloc(VALUE_BYTES)
  value.writeDoubleBE(sentMs, 0)
  return value
}

function timeOf(value: Uint8Array | null): number {
  if (value === null || value.length < TIME_BYTES) return 0
  return new DataView(value.buffer, value.byteOffset, TIME_BYTES).getFloat64(0)
}
