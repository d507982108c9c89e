/**
 * Measures a three-node cluster with thousands of replicated partitions: creating them, producing
 * to each, restarting a node, and deleting them. Also reports the longest event loop stall, how
 * often a broker was fenced, and the leader balance.
 */
import { readFileSync } from 'node:fs'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { produceFrame, recordBatch } from '../../rig/frames.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import { sendAll } from '../../rig/wire.ts'
import { removeTopics } from '../broker/deletions.ts'
import { type BenchmarkContext, labeled, type Results } from '../harness/benchmark.ts'
import { stepEnvironmentOf, stepsBetween } from '../harness/steps.ts'

const NODES = 3
/** Kafka rejects a request that generates more than 10,000 metadata records. */
const KAFKA_REQUESTS = 4
const WAIT_LIMIT_MS = 180_000
const POLL_MS = 100
/** Time for busy nodes to finish the work that follows a change. */
const SETTLE_MS = 3000

const TOPICS = 100
const PARTITIONS_PER_TOPIC = 100

interface Topics {
  readonly names: readonly string[]
  readonly partitions: number
}

export async function manyReplicasBenchmark(context: BenchmarkContext): Promise<Results> {
  const { target, isShort } = context
  const isOurs = target.options.peer === 'odradek'
  const group = await ServerGroup.start({
    ...target.options,
    count: NODES,
    readyTimeoutMs: WAIT_LIMIT_MS,
    ...(isOurs && { environmentOf: stepEnvironmentOf }),
  })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const deps = { network: realNetwork, clock: realClock }
  const observer = new Cluster(deps, { bootstrap, clientId: 'bench', timeoutMs: WAIT_LIMIT_MS })
  try {
    return await measure(group, observer, isShort ? 1 : TOPICS)
  } finally {
    await observer.close()
    await group.remove()
  }
}

async function measure(group: ServerGroup, observer: Cluster, count: number): Promise<Results> {
  const names = Array.from({ length: count }, (_, at) => `many-${at}`)
  const topics = { names, partitions: PARTITIONS_PER_TOPIC }
  const [, , last] = group.nodes
  await sleep(SETTLE_MS)
  const startedAtMs = Date.now()
  const requests = last!.peer === 'kafka' ? KAFKA_REQUESTS : 1
  const createdS = await timed(() => createAll(observer, topics, requests))
  const createdAtMs = Date.now()
  const writtenS = await timed(() => writeToEach(group, observer, topics))
  await sleep(SETTLE_MS)
  await waitUntilInSync(observer, names, WAIT_LIMIT_MS)
  const writtenAtMs = Date.now()
  const leaders = await leadersOf(observer, topics)
  const led = group.nodes.map((_, at) => leaders.filter((leader) => leader === at + 1).length)
  const fenced = countFences(group)
  const stopS = await timed(() => last!.stop())
  await sleep(SETTLE_MS)
  const returnS = await timed(() => last!.start())
  await waitUntilInSync(observer, names, WAIT_LIMIT_MS)
  const returnedAtMs = Date.now()
  await sleep(SETTLE_MS)
  await removeTopics(observer, names)
  await sleep(SETTLE_MS)
  const directories = group.nodes.map(({ directory }) => directory)
  const steps = (label: string, fromMs: number, untilMs?: number) =>
    last!.peer === 'odradek' && labeled(label, stepsBetween(directories, fromMs, untilMs))
  return {
    'created s': createdS,
    'written s': writtenS,
    'stop s': stopS,
    'return s': returnS,
    ...steps('creating', startedAtMs, createdAtMs),
    ...steps('writing', createdAtMs, writtenAtMs),
    ...steps('restarting', writtenAtMs, returnedAtMs),
    ...steps('deleting', returnedAtMs),
    fenced,
    'led by one at most': Math.max(...led),
  }
}

async function timed(run: () => Promise<unknown>): Promise<number> {
  const beganMs = performance.now()
  await run()
  return (performance.now() - beganMs) / 1000
}

/** Creates the topics and waits until every partition has a leader. */
async function createAll(
  observer: Cluster,
  { names, partitions }: Topics,
  requests: number,
): Promise<void> {
  const options = { numPartitions: partitions, replicationFactor: NODES }
  const topics = names.map((name) => ({ name, ...options, assignments: [], configs: [] }))
  const size = Math.ceil(topics.length / requests)
  for (let at = 0; at < topics.length; at += size) {
    const request = {
      topics: topics.slice(at, at + size),
      timeoutMs: WAIT_LIMIT_MS,
      validateOnly: false,
    }
    const response = await observer.request(undefined, createTopics, request, WAIT_LIMIT_MS)
    const bad = response.topics.find(({ errorCode }) => errorCode !== 0)
    if (bad !== undefined)
      throw new Error(`failed to create topic ${bad.name}: ${bad.errorMessage}`)
  }
  const areLed = async () =>
    (await leadersOf(observer, { names, partitions })).every((id) => id >= 0)
  await until('all partitions have leaders', areLed, {
    timeoutMs: WAIT_LIMIT_MS,
    intervalMs: POLL_MS,
  })
}

async function leadersOf(
  observer: Cluster,
  { names, partitions: length }: Topics,
): Promise<number[]> {
  const { topics } = await observer.metadata(names)
  return topics.flatMap(({ partitions }) => {
    const known = new Map(partitions.map((one) => [one.partitionIndex, one.leaderId]))
    return Array.from({ length }, (_, index) => known.get(index) ?? -1)
  })
}

/** Produces one record with acks=all to every partition, retrying until all succeed. */
async function writeToEach(group: ServerGroup, observer: Cluster, topics: Topics): Promise<void> {
  const batch = recordBatch({ values: [Buffer.from('x')] })
  const frames = topics.names.flatMap((name) =>
    Array.from({ length: topics.partitions }, (_, index) => produceFrame(name, index, batch, -1)),
  )
  const untilMs = performance.now() + WAIT_LIMIT_MS
  const missing = new Set(frames)
  while (missing.size > 0) {
    if (performance.now() > untilMs) throw new Error(`${missing.size} partitions are not writable`)
    const leaders = await leadersOf(observer, topics)
    const sent = group.nodes.map(async ({ ports }, at) => {
      const own = frames.filter((frame, i) => missing.has(frame) && leaders[i] === at + 1)
      const failed = new Set(own.length === 0 ? own : await sendAll(ports.kafka, own))
      for (const frame of own) if (!failed.has(frame)) missing.delete(frame)
    })
    await Promise.all(sent)
    if (missing.size > 0) await sleep(POLL_MS)
  }
}

function countFences(group: ServerGroup): number {
  const logs = group.nodes.map(({ logFile }) => readFileSync(logFile, 'utf8'))
  return logs.join('').split('controller.broker_fenced').length - 1
}
