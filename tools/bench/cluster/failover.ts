/**
 * Measures the pause that a producer sees when one of three nodes fails. The producer sends one
 * record at a time with acks=all and retries quickly. The result is the longest gap between two
 * acknowledgements.
 */

import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { describeQuorum } from '../../../base/wire/messages/55-describe-quorum.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { NumberedWriter } from '../../rig/numbered-writer.ts'
import { type ServerProcess, sleep } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'

type Fault = 'kill' | 'stop' | 'restart'

const NODES = 3
const TOPIC = 'failover'
/** The observer's request timeout. It is generous, because the machine may be busy. */
const OBSERVER_TIMEOUT_MS = 5000
/**
 * As in our CLI, the producer abandons an unresponsive leader as soon as other nodes report a new
 * one, without waiting for this timeout.
 */
const WRITER_TIMEOUT_MS = 5000
const SETTLE_MS = 1500
const WAIT_LIMIT_MS = 60_000
const ACKS_AFTER = 20

/** Sends one record at a time to `target`, and records when each is acknowledged. */
function startWriter(cluster: Cluster, target: { partition: number }): NumberedWriter<number> {
  const producer = new Producer(cluster, { deliveryTimeoutMs: WAIT_LIMIT_MS })
  const value = Buffer.alloc(100)
  return new NumberedWriter(async () => {
    await producer.send(TOPIC, [{ value, partition: target.partition }])
    return performance.now()
  })
}

/** The id of the node that leads the Raft group. */
async function controllerOf(observer: Cluster): Promise<number> {
  const topics = [{ topicName: '__cluster_metadata', partitions: [{ partitionIndex: 0 }] }]
  const response = await observer.request(undefined, describeQuorum, { topics })
  const leader = response.topics[0]?.partitions[0]?.leaderId ?? -1
  if (leader < 0) throw new Error('the metadata quorum has no leader')
  return leader
}

async function inject(fault: Fault, node: ServerProcess): Promise<void> {
  if (fault === 'kill') await node.kill()
  else if (fault === 'stop') node.signal('SIGSTOP')
  else await node.stop()
}

/** A resumed node would report a stall, and stalls on most nodes lengthen the sessions. */
async function recover(fault: Fault, node: ServerProcess): Promise<void> {
  if (fault === 'stop') await node.kill()
  await node.start()
}

/**
 * Creates a topic with three replicas and waits until it accepts records. The first node leads all
 * partitions, unless `isSpread` distributes the leaders round-robin.
 */
export async function makeReplicatedTopic(
  group: ServerGroup,
  name: string,
  options: {
    partitions: number
    configs: Readonly<Record<string, string>>
    isSpread?: boolean
    /** The replicas of every partition, instead of those three. */
    brokerIds?: number[]
  },
): Promise<void> {
  const { partitions, configs, isSpread = false } = options
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const cluster = new Cluster(
    { network: realNetwork, clock: realClock },
    { bootstrap, clientId: 'bench', timeoutMs: WAIT_LIMIT_MS },
  )
  const assignments = Array.from({ length: partitions }, (_, partitionIndex) => ({
    partitionIndex,
    brokerIds:
      options.brokerIds ??
      [0, 1, 2].map((at) => 1 + ((at + (isSpread ? partitionIndex : 0)) % NODES)),
  }))
  const entries = Object.entries(configs).map(([key, value]) => ({ name: key, value }))
  await cluster.request(undefined, createTopics, {
    topics: [{ name, numPartitions: -1, replicationFactor: -1, assignments, configs: entries }],
    timeoutMs: WAIT_LIMIT_MS,
    validateOnly: false,
  })
  const producer = new Producer(cluster, { deliveryTimeoutMs: WAIT_LIMIT_MS })
  for (let partition = 0; partition < partitions; partition++) {
    await producer.send(name, [{ value: Buffer.from('first'), partition }])
  }
  await cluster.close()
}

interface Stage {
  readonly group: ServerGroup
  readonly observer: Cluster
  readonly writer: NumberedWriter<number>
  readonly target: { partition: number }
}

/** The outcome of one fault injected into the partition leader. */
interface Outcome {
  readonly gapMs: number
  readonly wasController: boolean
}

async function makeTopic(observer: Cluster): Promise<void> {
  const topic = { name: TOPIC, numPartitions: NODES, replicationFactor: NODES }
  await observer.request(
    undefined,
    createTopics,
    {
      topics: [{ ...topic, assignments: [], configs: [] }],
      timeoutMs: WAIT_LIMIT_MS,
      validateOnly: false,
    },
    WAIT_LIMIT_MS,
  )
}

async function measureOne(
  { group, observer, writer, target }: Stage,
  fault: Fault,
  wantsController: boolean,
): Promise<Outcome> {
  await waitUntilInSync(observer, [TOPIC], WAIT_LIMIT_MS)
  const leaders = await observer.leaders(TOPIC)
  const controller = await controllerOf(observer)
  // If no partition has the desired kind of leader, use the first partition.
  const wanted = leaders.findIndex((leader) => (leader === controller) === wantsController)
  const partition = Math.max(0, wanted)
  const leader = leaders[partition]!
  const node = group.nodes[leader - 1]!
  const wasController = leader === controller
  target.partition = partition
  await sleep(SETTLE_MS)
  const countBefore = writer.count
  await inject(fault, node)
  await writer.untilMore(ACKS_AFTER)
  await sleep(SETTLE_MS)
  const times = writer.acknowledged.slice(countBefore - 1)
  const gapMs = times.slice(1).reduce((most, atMs, at) => Math.max(most, atMs - times[at]!), 0)
  // If the leader did not change, the run did not measure a failover.
  if ((await observer.leaders(TOPIC))[partition] === leader)
    throw new Error(`node ${leader} still leads`)
  await recover(fault, node)
  return { gapMs, wasController }
}

/**
 * Injects `count` faults into the leader of the producer's partition. Every second fault targets a
 * leader that is also the controller.
 */
async function faults(group: ServerGroup, fault: Fault, count: number): Promise<Outcome[]> {
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const deps = { network: realNetwork, clock: realClock }
  const clientOf = (clientId: string, timeoutMs: number) =>
    new Cluster(deps, { bootstrap, clientId, timeoutMs })
  const observer = clientOf('observer', OBSERVER_TIMEOUT_MS)
  const own = clientOf('failover', WRITER_TIMEOUT_MS)
  const target = { partition: 0 }
  let writer: NumberedWriter<number> | undefined
  const outcomes: Outcome[] = []
  try {
    await makeTopic(observer)
    writer = startWriter(own, target)
    for (let i = 0; i < count; i++) {
      outcomes.push(await measureOne({ group, observer, writer, target }, fault, i % 2 === 1))
    }
    await waitUntilInSync(observer, [TOPIC], WAIT_LIMIT_MS)
  } finally {
    await writer?.stop()
    await own.close()
    await observer.close()
  }
  return outcomes
}

async function failoverBenchmark(
  { target }: BenchmarkContext,
  fault: Fault,
  count: number,
): Promise<Results> {
  const group = await ServerGroup.start({ ...target.options, count: NODES })
  let outcomes: Outcome[]
  try {
    outcomes = await faults(group, fault, count)
  } catch (error) {
    // Keep the nodes' directories, so that their logs can be inspected.
    await Promise.all(group.nodes.map((node) => node.kill()))
    const logs = group.nodes.map(({ logFile }) => logFile).join(' ')
    throw new Error(`${error instanceof Error ? error.message : error}; see ${logs}`, {
      cause: error,
    })
  }
  await group.remove()
  const sorted = outcomes.map(({ gapMs }) => gapMs).sort((a, b) => a - b)
  return {
    'p50 ms': sorted[Math.floor(sorted.length / 2)]!,
    'p90 ms': sorted[Math.floor(sorted.length * 0.9)]!,
    'max ms': sorted.at(-1)!,
    faults: count,
    'of the controller': outcomes.filter(({ wasController }) => wasController).length,
  }
}

const DEFAULT_FAULTS: readonly (readonly [Fault, number])[] = [
  ['kill', 20],
  ['stop', 10],
  ['restart', 10],
]

export const FAILOVER_BENCHMARKS: readonly Benchmark[] = DEFAULT_FAULTS.map(([fault, count]) => ({
  name: `failover-${fault}`,
  run: (context) => failoverBenchmark(context, fault, context.faults ?? count),
}))
