/**
 * Measures how long a group coordinator takes to load a partition of __consumer_offsets that holds
 * a million commits of 20,000 offsets. Runs alternate between loading from the table of latest
 * offsets and replaying the whole log.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../../libraries/client/coordinator.ts'
import { metric } from '../../rig/nodes.ts'
import { prepareServer, type ServerProcess, sleep } from '../../rig/processes.ts'
import { createTopics } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, residentBytes } from '../harness/measure.ts'

const GROUPS = 200
const PARTITIONS = 100
const ROUNDS = 50
const CONCURRENCY = 20
const RESTARTS = 3
const TIMEOUT_MS = 60_000
const QUIET_MS = 3000
const MIN_BYTES = 'offsets.table.min.bytes'

/** Returns no results for Kafka, which does not expose the metrics that this benchmark reads. */
export async function coordinatorLoadBenchmark({ target }: BenchmarkContext): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const properties: Record<string, string> = { 'offsets.topic.num.partitions': '1' }
  const options = { ...target.options, properties, readyTimeoutMs: 180_000 }
  const server = await prepareServer(options)
  try {
    await server.start()
    const cpuBefore = cpuSeconds(server.pid)
    await commitAll(server)
    const committedSeconds = cpuSeconds(server.pid) - cpuBefore
    const tableSeconds = await untilQuiet(server)
    const took: Record<string, number[]> = { table: [], log: [] }
    for (let i = 0; i < 2 * RESTARTS; i++) {
      const from = i % 2 === 0 ? 'table' : 'log'
      properties[MIN_BYTES] = from === 'table' ? '16777216' : '-1'
      await server.stop()
      await server.start()
      took[from]!.push(await loadMs(server))
      const tables = await metric(server.ports.http, 'odradek_coordinator_table_loads_total')
      if (tables !== (from === 'table' ? 1 : 0))
        throw new Error(`expected the coordinator to load its state from the ${from}`)
    }
    const median = (values: number[]) => values.sort((a, b) => a - b)[values.length >> 1]!
    return {
      'from the table ms': median(took['table']!),
      'from the log ms': median(took['log']!),
      'commits CPU s': committedSeconds,
      'rest of the table CPU s': tableSeconds,
      'memory MB': residentBytes(server.pid) / 1e6,
    }
  } finally {
    await server.remove()
  }
}

async function commitAll(server: ServerProcess): Promise<void> {
  const errors = await createTopics(server.ports.kafka, [{ name: 'read', partitions: PARTITIONS }])
  if (errors?.[0] !== 0) throw new Error(`CreateTopics failed with error codes ${errors}`)
  const world = { network: realNetwork, clock: realClock }
  const options = { bootstrap: [server.bootstrap], clientId: 'bench', timeoutMs: TIMEOUT_MS }
  const cluster = new Cluster(world, options)
  try {
    while ((await commit(new CoordinatorLink(cluster, 'group-0'), 0, 0)) !== 0) await sleep(100)
    let next = 0
    const worker = async (_: unknown, index: number) => {
      const link = new CoordinatorLink(cluster, `group-${index}`)
      for (let at = next++; at < GROUPS * ROUNDS; at = next++) {
        const error = await commit(link, at % GROUPS, Math.floor(at / GROUPS))
        if (error !== 0) throw new Error(`OffsetCommit failed with error code ${error}`)
      }
    }
    await Promise.all(Array.from({ length: CONCURRENCY }).map(worker))
  } finally {
    await cluster.close()
  }
}

async function commit(link: CoordinatorLink, group: number, offset: number): Promise<number> {
  const partitions = Array.from({ length: PARTITIONS }, (_, partitionIndex) => {
    return { partitionIndex, committedOffset: offset, committedMetadata: '' }
  })
  const body = { groupId: `group-${group}`, memberId: '', topics: [{ name: 'read', partitions }] }
  const limits = { timeoutMs: TIMEOUT_MS, newestVersion: COMMIT_BY_NAME }
  const { topics } = await link.ask(offsetCommit, () => body, limits)
  return topics[0]!.partitions.find(({ errorCode }) => errorCode !== 0)?.errorCode ?? 0
}

/** Waits until writes to the offsets table stop. Returns the CPU seconds used meanwhile. */
async function untilQuiet(server: ServerProcess): Promise<number> {
  const before = cpuSeconds(server.pid)
  const count = () => metric(server.ports.http, 'odradek_store_op_seconds_count', 'op="batch"')
  for (let last = -1, now = await count(); now !== last; now = await count()) {
    last = now
    await sleep(QUIET_MS)
  }
  return cpuSeconds(server.pid) - before
}

async function loadMs(server: ServerProcess): Promise<number> {
  const name = 'odradek_coordinator_load_seconds'
  while ((await metric(server.ports.http, `${name}_count`)) === 0) await sleep(20)
  return (await metric(server.ports.http, `${name}_sum`)) * 1000
}
