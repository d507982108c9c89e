/**
 * Measures the followers of a feed, and `table.sync`, on three nodes. The producer runs in the same
 * process as the followers, so one clock times both.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../../../base/testing/until.ts'
import { connect, json, string, topic } from '../../../libraries/client/client.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { accessOf, clusterOf } from '../../../libraries/client/options/access.ts'
import type { Benchmark, BenchmarkContext, Prepared, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'
import { warmUpServers } from '../harness/warm-up.ts'
import { makeReplicatedTopic } from './failover.ts'
import { deleteTopic, sharedCluster } from './keyed.ts'

const FOLLOWERS = 10_000
const RATE = 5000
const PARTITIONS = 12
const TEXT = 'x'.repeat(50)

const socketCount = () =>
  process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length

const quantile = (values: readonly number[], share: number): number =>
  Float64Array.from(values).sort()[Math.floor((values.length - 1) * share)]!

async function prepareFollowers(context: BenchmarkContext): Promise<Prepared> {
  const group = await sharedCluster(context)
  const value = json<{ index: number; dueMs: number; text: string }>()
  const tokens = topic('feed-followers', { key: string, value })
  const shape = { partitions: PARTITIONS, configs: {}, isSpread: true }
  await makeReplicatedTopic(group, tokens.name, shape)
  const client = await connect({ brokers: group.bootstrap, handleSignals: false })
  const feed = await client.feed(tokens)
  let [latencies, sent] = [[] as number[], 0]
  const socketsBefore = socketCount()
  const followers = Array.from({ length: FOLLOWERS }, async (_, chat) => {
    let expected = chat
    for await (const { value } of feed.follow(`chat-${chat}`)) {
      assert.equal(value!.index, expected)
      expected += FOLLOWERS
      latencies.push(performance.now() - value!.dueMs)
    }
  })
  await sleep(500)
  const followerSockets = socketCount() - socketsBefore

  /** A record's latency counts from the time at which it was due, so a stall hides nothing. */
  async function run(seconds: number): Promise<Results> {
    latencies = []
    const [count, startMs, cpu] = [RATE * seconds, performance.now(), cpuSeconds(process.pid)]
    const sends: Promise<number>[] = []
    while (sends.length < count) {
      const dueMs = startMs + (1000 * sends.length) / RATE
      if (dueMs > performance.now()) await sleep(1)
      else {
        const record = {
          key: `chat-${sent % FOLLOWERS}`,
          value: { index: sent++, dueMs, text: TEXT },
        }
        sends.push(client.send(tokens, record).then(() => performance.now() - dueMs))
      }
    }
    const acknowledged = await Promise.all(sends)
    await until('the followers have every record', () => latencies.length >= count)
    return {
      'p50 ms': quantile(latencies, 0.5),
      'p99 ms': quantile(latencies, 0.99),
      'max ms': quantile(latencies, 1),
      'producer p50 ms': quantile(acknowledged, 0.5),
      'producer p99 ms': quantile(acknowledged, 0.99),
      'connections of followers': followerSockets,
      'client cores': (cpuSeconds(process.pid) - cpu) / seconds,
      'client MB': residentBytes(process.pid) / 1e6,
    }
  }
  await warmUpServers(
    context,
    group.nodes.map(({ pid }) => pid),
    run,
  )
  return {
    resume: () => run(1),
    measure: () => run(context.seconds),
    async close() {
      await Promise.all([client.close(), ...followers])
      await deleteTopic(group, tokens.name)
    },
  }
}

/** A round trip is a ListOffsets request to one leader, or to all three concurrently. */
async function prepareSync(context: BenchmarkContext): Promise<Prepared> {
  const group = await sharedCluster(context)
  const rows = topic('table-sync', { key: string, value: json<number>() })
  const configs = { 'cleanup.policy': 'compact' }
  const client = await connect({ brokers: group.bootstrap, handleSignals: false })
  await client.admin.createTopics([rows], { partitions: PARTITIONS, replicationFactor: 3, configs })
  const table = await client.table(rows)
  const cluster = clusterOf(accessOf('bench', { brokers: group.bootstrap }))
  const lookup = new Fetcher(cluster, { startAt: 'latest' })
  const timed = async (times: number[], work: () => Promise<unknown>) => {
    const startMs = performance.now()
    await work()
    times.push(performance.now() - startMs)
  }
  async function run(seconds: number): Promise<Results> {
    const [trips, idle, written]: [number[], number[], number[]] = [[], [], []]
    const [tripsToAll, all] = [[] as number[], [...Array(PARTITIONS).keys()]]
    const startMs = performance.now()
    while (performance.now() < startMs + 500 * seconds) {
      await timed(trips, () => lookup.offset(rows.name, trips.length % PARTITIONS, 'latest'))
      await timed(tripsToAll, () => lookup.offsets(rows.name, all, 'latest'))
      await timed(idle, () => table.sync())
    }
    do {
      const [key, value] = [`k${written.length % 100}`, performance.now()]
      await client.send(rows, { key, value })
      await timed(written, () => table.sync())
      assert.equal(table.get(key), value)
    } while (performance.now() < startMs + 1000 * seconds)
    return {
      'round trip p50 ms': quantile(trips, 0.5),
      'round trip to all p50 ms': quantile(tripsToAll, 0.5),
      'idle p50 ms': quantile(idle, 0.5),
      'idle p99 ms': quantile(idle, 0.99),
      'after a send p50 ms': quantile(written, 0.5),
      'after a send p99 ms': quantile(written, 0.99),
    }
  }
  await run(context.isShort ? 1 : 10)
  return {
    measure: () => run(context.seconds),
    async close() {
      await Promise.all([client.close(), cluster.close()])
      await deleteTopic(group, rows.name)
    },
  }
}

export const FEED_BENCHMARKS: readonly Benchmark[] = [
  { name: 'feed-followers', usesSharedCluster: true, prepare: prepareFollowers },
  { name: 'table-sync', usesSharedCluster: true, prepare: prepareSync },
]
