/**
 * Measures the longest stall of a node while 1,000 members form one consumer group (KIP-848) and
 * leave it, and while 10,000 groups are created, listed and emptied.
 */
import { Worker } from 'node:worker_threads'
import { COORDINATOR_LOAD_IN_PROGRESS, NONE, NOT_COORDINATOR } from '../../../base/wire/errors.ts'
import { listGroups } from '../../../base/wire/messages/16-list-groups.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { consumerGroupHeartbeat } from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { consumerGroupDescribe } from '../../../base/wire/messages/69-consumer-group-describe.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import type { BrokerConnection } from '../../../libraries/client/connection.ts'
import { lookUpCoordinator } from '../../../libraries/client/coordinator.ts'
import { check } from '../../../libraries/client/errors.ts'
import { clientOf } from '../../rig/java-program.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import type { PingerData } from '../harness/pinger.ts'

const MEMBERS = 1000
const GROUPS = 10_000
const PARTITIONS = 1000
const CONNECTIONS = 50
const TIMEOUT_MS = 60_000

/** A member that accepts each assignment immediately, and consumes nothing. */
class ThinMember {
  partitionCount = 0
  readonly #connection: BrokerConnection
  readonly #identity: { readonly groupId: string; readonly memberId: string }
  #epoch = 0
  #unacknowledged: { topicId: string; partitions: readonly number[] }[] | null = null

  constructor(connection: BrokerConnection, groupId: string, memberId: string) {
    this.#connection = connection
    this.#identity = { groupId, memberId }
  }

  /** Returns the time until the next heartbeat. */
  async heartbeat(topic: string, memberEpoch = this.#epoch): Promise<number> {
    const joining = { rebalanceTimeoutMs: TIMEOUT_MS, subscribedTopicNames: [topic] }
    const request = { ...this.#identity, memberEpoch, topicPartitions: this.#unacknowledged }
    const body = memberEpoch === 0 ? { ...request, ...joining, topicPartitions: [] } : request
    const response = await this.#connection.request(consumerGroupHeartbeat, body, TIMEOUT_MS)
    if (
      response.errorCode === COORDINATOR_LOAD_IN_PROGRESS ||
      response.errorCode === NOT_COORDINATOR
    ) {
      await sleep(100)
      return this.heartbeat(topic, memberEpoch)
    }
    check(response.errorCode, response.errorMessage ?? 'a heartbeat')
    this.#epoch = response.memberEpoch
    this.#unacknowledged = response.assignment && [...response.assignment.topicPartitions]
    if (this.#unacknowledged === null) return response.heartbeatIntervalMs
    this.partitionCount = this.#unacknowledged[0]?.partitions.length ?? 0
    return 0
  }
}

async function oneLargeGroup(connections: readonly BrokerConnection[]): Promise<number> {
  const startedMs = performance.now()
  const members = Array.from({ length: MEMBERS }, (_, i) => {
    return new ThinMember(connections[i % CONNECTIONS]!, 'large', `member-${i}`)
  })
  let isBalanced = false
  const running = members.map(async (member) => {
    while (!isBalanced) await sleep(await member.heartbeat('wide'))
  })
  const watch = async () => {
    while (members.some((one) => one.partitionCount !== PARTITIONS / MEMBERS)) await sleep(50)
    isBalanced = true
    return performance.now() - startedMs
  }
  const [tookMs] = await Promise.all([watch(), ...running])
  const request = { groupIds: ['large'], includeAuthorizedOperations: false }
  await connections[0]!.request(consumerGroupDescribe, request, TIMEOUT_MS)
  await Promise.all(members.map((member) => member.heartbeat('wide', -1)))
  return tookMs
}

async function manySmallGroups(connections: readonly BrokerConnection[]): Promise<void> {
  const inEachGroup = (memberEpoch: number) =>
    Promise.all(
      connections.map(async (connection, first) => {
        for (let i = first; i < GROUPS; i += CONNECTIONS) {
          await new ThinMember(connection, `small-${i}`, 'only').heartbeat('narrow', memberEpoch)
        }
      }),
    )
  await inEachGroup(0)
  await connections[0]!.request(listGroups, { statesFilter: [], typesFilter: [] }, TIMEOUT_MS)
  await inEachGroup(-1)
}

async function prepare(cluster: Cluster): Promise<BrokerConnection[]> {
  const topics = Object.entries({ wide: PARTITIONS, narrow: 8 }).map(([name, numPartitions]) => {
    return { name, numPartitions, replicationFactor: 1, assignments: [], configs: [] }
  })
  const body = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false }
  const created = await (await cluster.any()).request(createTopics, body, TIMEOUT_MS)
  for (const { errorCode, name } of created.topics) check(errorCode, name ?? '')
  for (;;) {
    const { errorCode, nodeId } = await lookUpCoordinator(cluster, 'large')
    if (errorCode === NONE && (await cluster.leaders('wide')).every((leader) => leader >= 0)) {
      return Promise.all(
        Array.from({ length: CONNECTIONS }, (_, i) => cluster.node(nodeId, `${i}`)),
      )
    }
    await sleep(100)
  }
}

export async function manyGroupsBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const group = await ServerGroup.start({ ...target.options, count: 1, readyTimeoutMs: 180_000 })
  const { bootstrap } = group.nodes[0]!
  const cluster = clientOf(bootstrap)
  const longest = new Float64Array(new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT))
  let pinger: Worker | undefined
  try {
    const connections = await prepare(cluster)
    const workerData: PingerData = { port: Number(bootstrap.split(':')[1]), longest }
    pinger = new Worker(new URL('../harness/pinger.js', import.meta.url), { workerData })
    const balancedMs = await oneLargeGroup(connections)
    const large = { 'balanced ms': balancedMs, 'stall ms, one group': longest[0]! }
    longest[0] = 0
    await manySmallGroups(connections)
    return { ...large, 'stall ms, many groups': longest[0]! }
  } finally {
    await pinger?.terminate()
    await cluster.close()
    await group.remove()
  }
}
