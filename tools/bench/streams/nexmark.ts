/**
 * Measures a Nexmark query with exactly-once. It runs on one core against a dedicated node, whose
 * topics are filled in advance. Only the second half of the records is measured, to exclude JIT
 * compilation.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { app } from '../../../libraries/streams/app.ts'
import { inputsOf } from '../../../libraries/streams/graph/definition.ts'
import { type ServerProcess, startServer, temporaryDirectory } from '../../rig/processes.ts'
import { createTopics } from '../../rig/wire.ts'
import type { Results } from '../harness/benchmark.ts'
import { cpuSeconds, stealSeconds } from '../harness/measure.ts'
import { nexmarkEvents } from './nexmark-events.ts'
import { QUERIES, type Query } from './nexmark-queries.ts'

const PARTITIONS = 6
const BATCH_RECORDS = 1000
const NEXMARK_EVENTS_A_SECOND = 100_000
const TIMEOUT_MS = 20_000
const POLL_MS = 20
const LIMIT_MS = 300_000
const GROUP = 'load'

/** Measures a program that runs a Nexmark query, on the events of about this many seconds. */
export function measureNexmark(
  command: readonly string[],
  query: Query,
  seconds: number,
): Promise<Results> {
  return measureProgram(async (server, cluster, state) => {
    const names = ['people', 'auctions', 'bids', 'results']
    await createTopics(server.ports.kafka, [
      ...names.map((name) => ({ name, partitions: PARTITIONS })),
      { name: 'labels', partitions: PARTITIONS, configs: { 'cleanup.policy': 'compact' } },
    ])
    const read = inputsOf(app(GROUP, (t) => void QUERIES[query](t)))
    const count = seconds * NEXMARK_EVENTS_A_SECOND
    const producer = new Producer(cluster)
    let sending: Promise<unknown>[] = []
    let total = 0
    for (const { topic, key, value } of nexmarkEvents(count, Date.now() - count, 0.1)) {
      if (!read.includes(topic)) continue
      const record = {
        key: Buffer.from(key),
        value: Buffer.from(JSON.stringify(value)),
        timestampMs: value.atMs,
      }
      sending.push(producer.send(topic, [record]))
      if (++total % (PARTITIONS * BATCH_RECORDS) > 0) continue
      await Promise.all(sending)
      sending = []
    }
    await Promise.all(sending)
    return { total, command: [...command, server.bootstrap, query, state] }
  })
}

/** Fills the topics of a new node, and returns their number of records and what to run on them. */
type Prepare = (
  server: ServerProcess,
  cluster: Cluster,
  state: string,
) => Promise<{ total: number; command: string[] }>

async function measureProgram(prepare: Prepare): Promise<Results> {
  const server = await startServer({ peer: 'odradek' })
  const deps = { network: realNetwork, clock: realClock }
  const bootstrap = [server.bootstrap]
  const cluster = new Cluster(deps, { bootstrap, clientId: 'bench', timeoutMs: TIMEOUT_MS })
  const state = temporaryDirectory('streams')
  let program: ChildProcess | undefined
  try {
    const { total, command } = await prepare(server, cluster, state)
    program = await start(command)
    return await measure(cluster, program, total)
  } finally {
    if (program !== undefined) await end(program)
    await cluster.close()
    await server.remove()
    rmSync(state, { recursive: true, force: true })
  }
}

/** Pins a command to one core if `taskset` is available. */
export function onOneCore(command: readonly string[]): readonly string[] {
  const canPin = spawnSync('taskset', ['--version']).status === 0
  return canPin ? ['taskset', '-c', '0', ...command] : command
}

async function start(command: readonly string[]): Promise<ChildProcess> {
  const [name, ...rest] = onOneCore(command)
  return spawn(name!, rest, { stdio: ['ignore', 'ignore', 'inherit'] })
}

async function end(program: ChildProcess): Promise<void> {
  if (program.exitCode !== null) return
  const ended = new Promise((resolve) => program.once('exit', resolve))
  program.kill('SIGTERM')
  await ended
}

async function measure(cluster: Cluster, program: ChildProcess, total: number): Promise<Results> {
  const link = new CoordinatorLink(cluster, GROUP)
  const now = async () => {
    const done = await committed(link)
    return { done, cpu: cpuSeconds(program.pid!), steal: stealSeconds(), ms: performance.now() }
  }
  const sampleAt = async (count: number) => {
    let seen = await now()
    const isReached = async () => {
      seen = await now()
      if (seen.done >= count) return true
      if (program.exitCode === null) return false
      throw new Error(`the application exited with code ${program.exitCode}`)
    }
    const description = () => `${count} records are committed (${seen.done} so far)`
    await until(description, isReached, { timeoutMs: LIMIT_MS, intervalMs: POLL_MS })
    return seen
  }
  const half = await sampleAt(total / 2)
  const whole = await sampleAt(total)
  const count = whole.done - half.done
  return {
    'records/CPU-s': count / (whole.cpu - half.cpu),
    'records/s': (count / (whole.ms - half.ms)) * 1000,
    'stolen s': whole.steal - half.steal,
  }
}

async function committed(link: CoordinatorLink): Promise<number> {
  try {
    const options = { requireStable: false, timeoutMs: TIMEOUT_MS }
    const topics = await fetchCommitted(await link.connection(), GROUP, null, options)
    // The records of repartition topics are not input.
    const partitions = topics.flatMap((topic) =>
      topic.name.startsWith(GROUP) ? [] : topic.partitions,
    )
    return partitions.reduce((sum, { committedOffset }) => sum + Math.max(0, committedOffset), 0)
  } catch {
    // The group does not exist yet.
    return 0
  }
}
