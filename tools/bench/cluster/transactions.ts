/**
 * Measures transaction throughput and CPU cost. The producers are minimal, so that the results
 * reflect the brokers rather than a client library.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { until } from '../../../base/testing/until.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import {
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
} from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { initProducerId } from '../../../base/wire/messages/22-init-producer-id.ts'
import { endTxn } from '../../../base/wire/messages/26-end-txn.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import type { BrokerConnection } from '../../../libraries/client/connection.ts'
import { lookUpCoordinator, TRANSACTION_KEY } from '../../../libraries/client/coordinator.ts'
import { check } from '../../../libraries/client/errors.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import type { BenchmarkContext, Prepared, Results } from '../harness/benchmark.ts'
import { cpuSecondsOf, stealSeconds } from '../harness/measure.ts'
import { FRESH_WARM_SECONDS, usageOf, warmUp } from '../harness/warm-up.ts'

const TIMEOUT_MS = 20_000
const RETRY_BACKOFF_MS = 2
const PRODUCERS = 16
const VALUE = Buffer.alloc(100, 'v')

/** The API versions of KIP-890, with which the broker adds a partition at its first write. */
const VERSIONS = { produce: 12, end: 5 }

interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** A producer with one request in flight. Without a transactional id, it is only idempotent. */
class ThinProducer {
  readonly #cluster: Cluster
  readonly #id: string | null
  #coordinator: BrokerConnection | undefined
  #producerId = -1
  #epoch = -1
  readonly #sequences = new Map<string, number>()

  constructor(cluster: Cluster, id: string | null) {
    this.#cluster = cluster
    this.#id = id
  }

  /** Builds the EndTxn request for the open transaction, so that it can be sent later. */
  endRequest(committed: boolean) {
    const producer = { producerId: this.#producerId, producerEpoch: this.#epoch }
    return { transactionalId: this.#id ?? '', ...producer, committed }
  }

  async open(): Promise<void> {
    this.#coordinator = await this.coordinator('')
    const response = await withRetries(() =>
      this.#coordinator!.request(
        initProducerId,
        {
          transactionalId: this.#id,
          transactionTimeoutMs: TIMEOUT_MS,
          producerId: -1,
          producerEpoch: -1,
        },
        TIMEOUT_MS,
      ),
    )
    this.#adoptEpoch(response)
  }

  /** Connects to the coordinator. Each `lane` gets its own connection. */
  async coordinator(lane: string): Promise<BrokerConnection> {
    if (this.#id === null) return await this.#cluster.any()
    for (;;) {
      const found = await lookUpCoordinator(this.#cluster, this.#id, undefined, TRANSACTION_KEY)
      if (found.errorCode === 0) return await this.#cluster.node(found.nodeId, `${this.#id}${lane}`)
      await sleep(100)
    }
  }

  /** Sends subsequent coordinator requests on this connection. */
  useCoordinator(connection: BrokerConnection): void {
    this.#coordinator = connection
  }

  async write({ topic, partition }: TopicPartition, values: readonly Buffer[]): Promise<void> {
    const name = `${topic}/${partition}`
    const baseSequence = this.#sequences.get(name) ?? 0
    const timestampMs = Date.now()
    const records = encodeBatch(
      values.map((value) => ({ timestampMs, key: null, value })),
      {
        producerId: this.#producerId,
        producerEpoch: this.#epoch,
        baseSequence,
        isTransactional: this.#id !== null,
      },
    )
    const { leaderId } = await this.#cluster.leader(topic, partition)
    const leader = await this.#cluster.node(leaderId, `${this.#producerId}`)
    const topicData = [{ name: topic, partitionData: [{ index: partition, records }] }]
    const body = { transactionalId: this.#id, acks: -1, timeoutMs: TIMEOUT_MS, topicData }
    const version = VERSIONS.produce
    await withRetries(async () => {
      const response = await leader.request(produce, body, TIMEOUT_MS, version)
      return { errorCode: response.responses[0]!.partitionResponses[0]!.errorCode }
    })
    this.#sequences.set(name, baseSequence + values.length)
  }

  async end(committed: boolean): Promise<void> {
    const body = this.endRequest(committed)
    const response = await withRetries(() =>
      this.#coordinator!.request(endTxn, body, TIMEOUT_MS, VERSIONS.end),
    )
    this.#adoptEpoch(response)
  }

  #adoptEpoch({ producerId, producerEpoch }: { producerId: number; producerEpoch: number }): void {
    this.#producerId = producerId
    this.#epoch = producerEpoch
    this.#sequences.clear()
  }
}

/** Errors that mean the previous transaction is still completing, or a broker is not ready. */
const RETRIABLE: ReadonlySet<number> = new Set([
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
])

/** Retries on retriable errors and throws on any other error. */
async function withRetries<T extends { readonly errorCode: number }>(
  send: () => Promise<T>,
): Promise<T> {
  for (;;) {
    const response = await send()
    if (!RETRIABLE.has(response.errorCode)) {
      check(response.errorCode, 'a transaction')
      return response
    }
    await sleep(RETRY_BACKOFF_MS)
  }
}

async function startNodes({ target }: BenchmarkContext, count: number) {
  const group = await ServerGroup.start({ ...target.options, count, readyTimeoutMs: 180_000 })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const world = { network: realNetwork, clock: realClock }
  const cluster = new Cluster(world, { bootstrap, clientId: 'bench', timeoutMs: TIMEOUT_MS })
  const close = async () => {
    await cluster.close()
    await group.remove()
  }
  return { cluster, pids: group.nodes.map((node) => node.pid), close }
}

async function withNodes<T>(
  context: BenchmarkContext,
  count: number,
  run: (cluster: Cluster, pids: readonly number[]) => Promise<T>,
): Promise<T> {
  const { cluster, pids, close } = await startNodes(context, count)
  return await run(cluster, pids).finally(close)
}

async function createAll(
  cluster: Cluster,
  names: readonly string[],
  partitions: number,
): Promise<void> {
  const shape = { numPartitions: partitions, replicationFactor: -1, assignments: [], configs: [] }
  const topics = names.map((name) => ({ name, ...shape }))
  const body = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false }
  const response = await cluster.request(undefined, createTopics, body)
  for (const { errorCode, name } of response.topics) check(errorCode, name ?? '')
  for (const name of names) {
    await until(`${name} has leaders`, async () =>
      (await cluster.leaders(name)).every((leader) => leader >= 0),
    )
  }
}

interface Measured {
  readonly perSecond: number
  readonly cpuUs: number
  /** Latencies in ascending order. */
  readonly tookMs: readonly number[]
}

/** Runs `work` in a loop for each producer, each on its own partition. */
async function measure(
  producers: readonly ThinProducer[],
  work: (producer: ThinProducer, partition: number) => Promise<void>,
  { seconds, warmSeconds, pids }: { seconds: number; warmSeconds: number; pids: readonly number[] },
): Promise<Measured> {
  const tookMs: number[] = []
  const fromMs = performance.now() + warmSeconds * 1000
  const untilMs = fromMs + seconds * 1000
  const lanes = producers.map(async (producer, partition) => {
    for (let beganMs = performance.now(); beganMs < untilMs; ) {
      await work(producer, partition)
      const nowMs = performance.now()
      if (beganMs >= fromMs && nowMs < untilMs) tookMs.push(nowMs - beganMs)
      beganMs = nowMs
    }
  })
  const measureCpu = async () => {
    await sleep(warmSeconds * 1000)
    const before = cpuSecondsOf(pids)
    await sleep(seconds * 1000)
    return cpuSecondsOf(pids) - before
  }
  const [cpu] = await Promise.all([measureCpu(), ...lanes])
  tookMs.sort((a, b) => a - b)
  return { perSecond: tookMs.length / seconds, cpuUs: (cpu * 1e6) / tookMs.length, tookMs }
}

async function openProducers(cluster: Cluster, count: number, prefix: string | null) {
  const ids = Array.from({ length: count }, (_, i) => (prefix === null ? null : `${prefix}-${i}`))
  const producers = ids.map((id) => new ThinProducer(cluster, id))
  for (const producer of producers) await producer.open()
  return producers
}

/** Measures single-record transactions on three nodes. */
export async function prepareTransactions(context: BenchmarkContext): Promise<Prepared> {
  const { cluster, pids, close } = await startNodes(context, 3)
  const work = async (producer: ThinProducer, partition: number) => {
    await producer.write({ topic: 'single', partition }, [VALUE])
    await producer.end(true)
  }
  try {
    await createAll(cluster, ['single'], PRODUCERS)
    const producers = await openProducers(cluster, PRODUCERS, 'single')
    await warmUp(usageOf(pids), FRESH_WARM_SECONDS[context.target.options.peer], (seconds) =>
      measure(producers, work, { seconds, warmSeconds: 0, pids }),
    )
  } catch (error) {
    await close()
    throw error
  }
  const run = async (): Promise<Results> => {
    // The connections of earlier producers may have expired while the peer was warmed up.
    const producers = await openProducers(cluster, PRODUCERS, 'single')
    const stealBefore = stealSeconds()
    const { perSecond, cpuUs, tookMs } = await measure(producers, work, { ...context, pids })
    return {
      'transactions/s': perSecond,
      'CPU us': cpuUs,
      'p50 ms': tookMs[tookMs.length >> 1] ?? 0,
      'p99 ms': tookMs[Math.floor(tookMs.length * 0.99)] ?? 0,
      'steal s': stealSeconds() - stealBefore,
    }
  }
  return { measure: run, close }
}

/** Returns the CPU seconds per second that all nodes together use when idle. */
async function idleCpu(pids: readonly number[], seconds: number): Promise<number> {
  const before = cpuSecondsOf(pids)
  await sleep(seconds * 1000)
  return (cpuSecondsOf(pids) - before) / seconds
}

/**
 * Measures the CPU cost of 1,000 records with and without a transaction, after subtracting idle
 * usage. Each variant runs twice, interleaved.
 */
export function transactionCostBenchmark(
  context: BenchmarkContext,
  { batches, valueBytes }: { readonly batches: number; readonly valueBytes: number },
): Promise<Results> {
  return withNodes(context, 3, async (cluster, pids) => {
    const lanes = 4
    await createAll(cluster, ['plain', 'whole'], lanes)
    const plain = await openProducers(cluster, lanes, null)
    const whole = await openProducers(cluster, lanes, 'whole')
    const values = Array<Buffer>(1000 / batches).fill(Buffer.alloc(valueBytes, 'v'))
    const send = async (producer: ThinProducer, topic: string, partition: number) => {
      for (let i = 0; i < batches; i++) await producer.write({ topic, partition }, values)
    }
    const transact = async (producer: ThinProducer, partition: number) => {
      await send(producer, 'whole', partition)
      await producer.end(true)
    }
    const idle = await idleCpu(pids, context.seconds)
    const costs = { plain: 0, whole: 0 }
    for (const name of ['plain', 'whole', 'whole', 'plain'] as const) {
      const { cpuUs, perSecond } = await (name === 'plain'
        ? measure(plain, (one, at) => send(one, 'plain', at), { ...context, pids })
        : measure(whole, transact, { ...context, pids }))
      costs[name] += (cpuUs - (idle * 1e6) / perSecond) / 2
    }
    const ratio = costs.whole / costs.plain
    return { 'CPU us': costs.whole, 'CPU us plain': costs.plain, 'of plain': ratio }
  })
}
