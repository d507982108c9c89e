/*
 * Transactions: how many a second, what one costs the nodes, and whether the end of one that arrives
 * late harms the next. The producers here are thin, so that the nodes are measured and not a client.
 */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { readCommitted, textOf } from '../../chaos-tests/cluster/java-program.ts'
import { sleep } from '../../chaos-tests/cluster/processes.ts'
import { ServerGroup } from '../../chaos-tests/cluster/server-group.ts'
import { produce } from '../../kafka/api/00-produce.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { initProducerId } from '../../kafka/api/22-init-producer-id.ts'
import { addPartitionsToTxn } from '../../kafka/api/24-add-partitions-to-txn.ts'
import { endTxn } from '../../kafka/api/26-end-txn.ts'
import { Cluster, check } from '../../kafka/client/cluster.ts'
import type { BrokerConnection } from '../../kafka/client/connection.ts'
import { lookUpCoordinator, TRANSACTION_KEY } from '../../kafka/client/coordinator.ts'
import { encodeBatch } from '../../log/format/records.ts'
import {
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
} from '../../wire/errors.ts'
import { cpuSecondsOf, stealSeconds } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'

const TIMEOUT_MS = 20_000
const ASK_AGAIN_MS = 2
const PRODUCERS = 16
const VALUE = Buffer.alloc(100, 'v')
const TRIALS = 1000
const TOPICS = ['a', 'b']

/** Of clients that name partitions first and keep their epoch, and of those that do not (KIP-890). */
const OLD = { produce: 11, addPartitions: 3, end: 4 }
const NEW = { produce: 12, end: 5 }

interface Place {
  readonly topic: string
  readonly partition: number
}

/** A producer with one request under way. Without a transactional id it is an idempotent one. */
class ThinProducer {
  readonly #cluster: Cluster
  readonly #id: string | null
  readonly #isOld: boolean
  #coordinator: BrokerConnection | undefined
  #producerId = -1
  #epoch = -1
  readonly #sequences = new Map<string, number>()
  /** Old ones: of the open transaction. */
  readonly #added = new Set<string>()

  constructor(cluster: Cluster, id: string | null, isOld = false) {
    this.#cluster = cluster
    this.#id = id
    this.#isOld = isOld
  }

  get endVersion(): number {
    return this.#isOld ? OLD.end : NEW.end
  }

  /** The end of the transaction that is open now, as it may be sent at any time. */
  endRequest(committed: boolean) {
    const producer = { producerId: this.#producerId, producerEpoch: this.#epoch }
    return { transactionalId: this.#id ?? '', ...producer, committed }
  }

  async open(): Promise<void> {
    this.#coordinator = await this.coordinator('')
    const answer = await again(() =>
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
    this.#follow(answer)
    this.#added.clear()
  }

  /** A connection of its own for each `lane`. */
  async coordinator(lane: string): Promise<BrokerConnection> {
    if (this.#id === null) return await this.#cluster.any()
    for (;;) {
      const found = await lookUpCoordinator(this.#cluster, this.#id, undefined, TRANSACTION_KEY)
      if (found.errorCode === 0) return await this.#cluster.node(found.nodeId, `${this.#id}${lane}`)
      await sleep(100)
    }
  }

  /** From now on ends are sent on this one. */
  useCoordinator(connection: BrokerConnection): void {
    this.#coordinator = connection
  }

  async write({ topic, partition }: Place, values: readonly Buffer[]): Promise<void> {
    const name = `${topic}/${partition}`
    if (this.#id !== null && this.#isOld && !this.#added.has(name))
      await this.#add(topic, partition)
    this.#added.add(name)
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
    const version = this.#isOld ? OLD.produce : NEW.produce
    await again(async () => {
      const answer = await leader.request(produce, body, TIMEOUT_MS, version)
      return { errorCode: answer.responses[0]!.partitionResponses[0]!.errorCode }
    })
    this.#sequences.set(name, baseSequence + values.length)
  }

  async #add(topic: string, partition: number): Promise<void> {
    const body = {
      v3AndBelowTransactionalId: this.#id ?? '',
      v3AndBelowProducerId: this.#producerId,
      v3AndBelowProducerEpoch: this.#epoch,
      v3AndBelowTopics: [{ name: topic, partitions: [partition] }],
    }
    await again(async () => {
      const version = OLD.addPartitions
      const answer = await this.#coordinator!.request(addPartitionsToTxn, body, TIMEOUT_MS, version)
      const result = answer.resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!
      return { errorCode: result.partitionErrorCode }
    })
  }

  async end(committed: boolean): Promise<void> {
    const body = this.endRequest(committed)
    const answer = await again(() =>
      this.#coordinator!.request(endTxn, body, TIMEOUT_MS, this.endVersion),
    )
    this.#added.clear()
    if (!this.#isOld) this.#follow(answer)
  }

  #follow({ producerId, producerEpoch }: { producerId: number; producerEpoch: number }): void {
    this.#producerId = producerId
    this.#epoch = producerEpoch
    this.#sequences.clear()
  }
}

/** The transaction before has not ended everywhere; a coordinator, or replicas, are not there yet. */
const PASSING: ReadonlySet<number> = new Set([
  CONCURRENT_TRANSACTIONS,
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
])

/** Until the answer is final. Throws its error. */
async function again<T extends { readonly errorCode: number }>(ask: () => Promise<T>): Promise<T> {
  for (;;) {
    const answer = await ask()
    if (!PASSING.has(answer.errorCode)) {
      check(answer.errorCode, 'a transaction')
      return answer
    }
    await sleep(ASK_AGAIN_MS)
  }
}

async function withNodes<T>(
  { target }: RowContext,
  count: number,
  run: (cluster: Cluster, pids: readonly number[]) => Promise<T>,
): Promise<T> {
  const group = await ServerGroup.start({ ...target.options, count, readyTimeoutMs: 180_000 })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const world = { network: realNetwork, clock: realClock }
  const cluster = new Cluster(world, { bootstrap, clientId: 'bench', timeoutMs: TIMEOUT_MS })
  try {
    return await run(
      cluster,
      group.nodes.map((node) => node.pid),
    )
  } finally {
    await cluster.close()
    await group.remove()
  }
}

async function make(cluster: Cluster, names: readonly string[], partitions: number): Promise<void> {
  const shape = { numPartitions: partitions, replicationFactor: -1, assignments: [], configs: [] }
  const topics = names.map((name) => ({ name, ...shape }))
  const body = { topics, timeoutMs: TIMEOUT_MS, validateOnly: false }
  const answer = await cluster.request(undefined, createTopics, body)
  for (const { errorCode, name } of answer.topics) check(errorCode, name ?? '')
  for (const name of names) {
    while (!(await cluster.leaders(name)).every((leader) => leader >= 0)) await sleep(20)
  }
}

interface Measured {
  readonly perSecond: number
  readonly cpuUs: number
  /** Sorted. */
  readonly tookMs: readonly number[]
}

/** Each producer does its work again and again, in a partition of its own. */
async function measure(
  producers: readonly ThinProducer[],
  work: (producer: ThinProducer, partition: number) => Promise<void>,
  { seconds, warmSeconds, pids }: { seconds: number; warmSeconds: number; pids: readonly number[] },
): Promise<Measured> {
  const tookMs: number[] = []
  const fromMs = performance.now() + warmSeconds * 1000
  const untilMs = fromMs + seconds * 1000
  let cpuBefore = cpuSecondsOf(pids)
  const lanes = producers.map(async (producer, partition) => {
    for (let beganMs = performance.now(); beganMs < untilMs; ) {
      await work(producer, partition)
      const nowMs = performance.now()
      if (beganMs >= fromMs && nowMs < untilMs) tookMs.push(nowMs - beganMs)
      beganMs = nowMs
    }
  })
  await sleep(warmSeconds * 1000)
  cpuBefore = cpuSecondsOf(pids)
  await sleep(seconds * 1000)
  const cpu = cpuSecondsOf(pids) - cpuBefore
  await Promise.all(lanes)
  tookMs.sort((a, b) => a - b)
  return { perSecond: tookMs.length / seconds, cpuUs: (cpu * 1e6) / tookMs.length, tookMs }
}

async function opened(cluster: Cluster, count: number, prefix: string | null) {
  const ids = Array.from({ length: count }, (_, i) => (prefix === null ? null : `${prefix}-${i}`))
  const producers = ids.map((id) => new ThinProducer(cluster, id))
  for (const producer of producers) await producer.open()
  return producers
}

/** One record each, on three nodes. */
export function transactionsRow(context: RowContext): Promise<Figures> {
  return withNodes(context, 3, async (cluster, pids) => {
    await make(cluster, ['single'], PRODUCERS)
    const producers = await opened(cluster, PRODUCERS, 'single')
    const stealBefore = stealSeconds()
    const work = async (producer: ThinProducer, partition: number) => {
      await producer.write({ topic: 'single', partition }, [VALUE])
      await producer.end(true)
    }
    const { perSecond, cpuUs, tookMs } = await measure(producers, work, { ...context, pids })
    return {
      'transactions/s': perSecond,
      'CPU us': cpuUs,
      'p50 ms': tookMs[tookMs.length >> 1] ?? 0,
      'p99 ms': tookMs[Math.floor(tookMs.length * 0.99)] ?? 0,
      'steal s': stealSeconds() - stealBefore,
    }
  })
}

/** Of all nodes together, when nobody asks for anything. */
async function idleCpu(pids: readonly number[], seconds: number): Promise<number> {
  const before = cpuSecondsOf(pids)
  await sleep(seconds * 1000)
  return (cpuSecondsOf(pids) - before) / seconds
}

/**
 * What 1,000 records cost the nodes in a transaction, and without one, beyond what they need when they
 * are idle; in turn, twice.
 */
export function transactionCostRow(
  context: RowContext,
  { batches, valueBytes }: { readonly batches: number; readonly valueBytes: number },
): Promise<Figures> {
  return withNodes(context, 3, async (cluster, pids) => {
    const lanes = 4
    await make(cluster, ['plain', 'whole'], lanes)
    const plain = await opened(cluster, lanes, null)
    const whole = await opened(cluster, lanes, 'whole')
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

interface Trial {
  readonly value: string
  readonly isCommitted: boolean
}

/**
 * The end of a transaction is sent again on another connection, since there was no answer; what was
 * sent first arrives in the midst of the next transaction.
 */
export function delayedEndRow(context: RowContext): Promise<Figures> {
  const count = context.faults ?? TRIALS
  return withNodes(context, 1, async (cluster) => {
    await make(cluster, TOPICS, 1)
    const trials: Trial[] = []
    for (const isOld of [true, false]) {
      const id = isOld ? 'old' : 'new'
      let producer = new ThinProducer(cluster, id, isOld)
      await producer.open()
      for (let i = 0; i < count / 2; i++) {
        // All four kinds of pairs.
        const pair = [i % 2 === 0, i % 4 < 2].map((isCommitted, at) => {
          return { value: `${id}-${i}-${at}`, isCommitted }
        })
        trials.push(...pair)
        try {
          await delayEnd(producer, pair[0]!, pair[1]!, `${i}`)
        } catch {
          // What came late has harmed it; the next one fences it.
          producer = new ThinProducer(cluster, id, isOld)
          await producer.open()
        }
      }
    }
    return await judge(cluster, trials)
  })
}

async function delayEnd(producer: ThinProducer, first: Trial, next: Trial, lane: string) {
  const [a, b] = TOPICS.map((topic) => ({ topic, partition: 0 }))
  const late = await producer.coordinator(`-late-${lane}`)
  producer.useCoordinator(late)
  await producer.write(a!, [Buffer.from(first.value)])
  await producer.write(b!, [Buffer.from(first.value)])
  const request = producer.endRequest(first.isCommitted)
  const current = await producer.coordinator(`-${lane}`)
  producer.useCoordinator(current)
  await producer.end(first.isCommitted)
  await producer.write(a!, [Buffer.from(next.value)])
  await late.request(endTxn, request, TIMEOUT_MS, producer.endVersion)
  late.close()
  await producer.write(b!, [Buffer.from(next.value)])
  await producer.end(next.isCommitted)
}

async function judge(cluster: Cluster, trials: readonly Trial[]): Promise<Figures> {
  const found = await Promise.all(
    TOPICS.map(async (topic) => {
      const records = await readCommitted(cluster, topic)
      return new Set(records.map(({ value }) => textOf(value)))
    }),
  )
  let torn = 0
  let lost = 0
  for (const { value, isCommitted } of trials) {
    const counts = found.filter((values) => values.has(value)).length
    if (isCommitted && counts === 0) lost++
    else if (counts !== (isCommitted ? TOPICS.length : 0)) torn++
  }
  return { trials: trials.length / 2, torn, lost }
}
