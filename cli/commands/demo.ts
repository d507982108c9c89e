/**
 * odradek demo: produces orders at a steady rate, consumes them with a group of three, and prints
 * the counts every second while the user kills nodes.
 */
import type { Command } from 'commander'
import { type Cluster, check, KafkaError } from '../../client/cluster.ts'
import { ClientError } from '../../client/connection.ts'
import { Consumer } from '../../client/consumer.ts'
import { GroupMember } from '../../client/group-member.ts'
import { Producer } from '../../client/producer.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { TOPIC_ALREADY_EXISTS } from '../../wire/errors.ts'
import { ZERO_UUID } from '../../wire/schema.ts'
import {
  bootstrapOption,
  commandConfigOption,
  EXIT,
  exitCodeOf,
  numberIn,
  withCluster,
} from '../client/session.ts'
import { print, printStatus } from '../output.ts'
import { Tally } from './demo-tally.ts'

interface DemoOptions {
  readonly commandConfig?: string
  readonly bootstrap: string
  readonly rate: string
  readonly seconds?: string
  readonly keep?: boolean
  readonly topic?: string
}

/** The topic that the examples in docs/build/streams.md read. */
const TOPIC = 'orders'
const PARTITIONS = 6
const CONSUMERS = 3
const HEADINGS = [
  'SECONDS',
  'ACKED',
  'CONSUMED',
  'LAG',
  'LOST',
  'DUPLICATED',
  'REDELIVERED',
  'FAILED',
  'NODES',
]
const TICK_MS = 100
/** The maximum number of sends in flight. Further sends wait, as they would in an application. */
const SENDS_MAX = 50
const PAUSE_MS = 200
const READ_WITHIN_MS = 30_000
const SESSION_TIMEOUT_MS = 6000
const HEARTBEAT_MS = 1000
/** The request timeout, which bounds the delay that a stopped node can cause. */
const TIMEOUT_MS = '5000'
const RATE_MAX = 20_000
const SECONDS_MAX = 1_000_000_000
/** How long an order is retried, which is longer than a failover takes. */
const DELIVERY_TIMEOUT_MS = 15_000
/** How long acknowledgements may be absent before the demo reports it. */
const STALL_MS = 3000
/** After Ctrl-C: the time to finish the orders in flight, and the time until the process exits. */
const FINISH_WITHIN_MS = 1000
const EXIT_WITHIN_MS = 3000
const LEAVE_WITHIN_MS = 700
const USERS = 50
const AMOUNT_MAX = 100
/** The header that distinguishes this run's orders from other records in the topic. */
const RUN_HEADER = 'demo'

export function addDemoCommand(program: Command): void {
  program
    .command('demo')
    .description(
      'Produce and consume sample orders, counting lost and duplicated records while you ' +
        'kill nodes',
    )
    .addOption(bootstrapOption())
    .addOption(commandConfigOption())
    .option('--rate <n>', 'Orders to produce per second', '500')
    .option('--seconds <n>', 'Stop after this many seconds (default: run until Ctrl-C)')
    .option(
      '--topic <name>',
      'Topic to use, even if it exists (default: orders, or a generated name if that exists)',
    )
    .option('--keep', 'Keep the topic that the demo created instead of deleting it on exit')
    .action(demo)
}

async function demo(options: DemoOptions): Promise<void> {
  const rate = numberIn(options.rate, '--rate', 10, RATE_MAX)
  const seconds =
    options.seconds === undefined
      ? Number.POSITIVE_INFINITY
      : numberIn(options.seconds, '--seconds', 1, SECONDS_MAX)
  const end = new AbortController()
  let leftover = ''
  const interrupt = () => {
    end.abort()
    // Requests to nodes that are down must not delay the exit.
    const exit = () => {
      printStatus(`odradek: the cluster is not responding${leftover}`)
      process.exit(EXIT.interrupted)
    }
    setTimeout(exit, EXIT_WITHIN_MS).unref()
  }
  process.once('SIGINT', interrupt)
  process.once('SIGTERM', interrupt)
  const { bootstrap, commandConfig } = options
  const access = commandConfig === undefined ? {} : { commandConfig }
  const shared = { bootstrap, output: 'text', timeout: TIMEOUT_MS, ...access }
  await withCluster(shared, async (cluster) => {
    const { topic } = options
    const run = new Demo(cluster, { rate, seconds, signal: end.signal, ...(topic && { topic }) })
    const { lost, duplicated, lag } = await run.run(shared)
    const { unacknowledged } = run
    const isKept = options.keep === true || !run.isOwn
    // After Ctrl-C, the consumers do not get the time to catch up.
    const late = end.signal.aborted ? 0 : lag - lost
    const isHealthy = lost + duplicated + late + unacknowledged === 0
    if (!isHealthy) {
      printStatus(
        `${unacknowledged} orders were not acknowledged; of the others, ${lost} were lost, ` +
          `${duplicated} were duplicated, and ${lag - lost} were not consumed in time`,
      )
      process.exitCode = EXIT.unhealthy
    }
    if (isKept) return
    leftover = `; remove the demo's topic later with \`odradek topic delete ${run.topic}\``
    await run.remove().catch((error: unknown) => {
      if (!isExpected(error)) throw error
      printStatus(`odradek: ${(error as Error).message}${leftover}`)
      process.exitCode ??= exitCodeOf(error)
    })
    leftover = ''
  })
}

interface DemoRun {
  readonly rate: number
  readonly seconds: number
  readonly signal: AbortSignal
  /** If undefined, the demo creates its own topic. */
  readonly topic?: string
}

/** The options needed to connect another client to the same cluster. */
type Shared = Parameters<typeof withCluster>[0]

export class Demo {
  topic = TOPIC
  readonly tally = new Tally()
  readonly #name: string
  /** Whether this run created the topic. */
  #isOwn = false
  readonly #cluster: Cluster
  readonly #run: DemoRun
  #startedMs = 0
  /** The clients of the consumers. */
  readonly #clients = new Set<Cluster>()
  #failed = 0
  #order = 0
  #sends = 0
  #isDone = false
  #nodes = 0
  #lastAckMs = 0
  #isStalled = false

  constructor(cluster: Cluster, run: DemoRun) {
    this.#cluster = cluster
    this.#run = run
    this.#name = `demo-orders-${cluster.clock.nowMs().toString(36)}`
  }

  get isOwn(): boolean {
    return this.#isOwn
  }

  /** The number of orders that have failed or are still waiting for an acknowledgement. */
  get unacknowledged(): number {
    return this.#order - this.tally.acked
  }

  /** Runs until the time is up and everything has been consumed, then returns the totals. */
  async run(shared: Shared): Promise<{ lost: number; duplicated: number; lag: number }> {
    await this.#makeTopic()
    this.#startedMs = this.#cluster.clock.monotonicMs()
    printStatus(
      `producing ${this.#run.rate} orders per second to ${this.topic}; try killing a node`,
    )
    print(row(...HEADINGS))
    const readers = Array.from({ length: CONSUMERS }, () =>
      withCluster(shared, (cluster) => this.#consume(cluster)),
    )
    const shown = this.#show()
    await this.#produce()
    const { signal } = this.#run
    const isFinished = () => this.#sends === 0 && this.tally.lag === 0
    await this.#until(() => isFinished() || signal.aborted, READ_WITHIN_MS)
    await this.#until(isFinished, FINISH_WITHIN_MS)
    this.#isDone = true
    // A consumer that is waiting for a node that is down is not awaited.
    await Promise.race([Promise.all([...readers, shown]), this.#cluster.pause(LEAVE_WITHIN_MS)])
    for (const client of this.#clients) void client.close()
    this.#print()
    const { lost, duplicated, lag } = this.tally
    return { lost, duplicated, lag }
  }

  /** Deletes the topic if this run created it. */
  async remove(): Promise<void> {
    if (!this.#isOwn) return
    const topics = [{ name: this.topic, topicId: ZERO_UUID }]
    const controller = await this.#cluster.controller()
    await controller.request(
      deleteTopics,
      { topics, topicNames: [this.topic], timeoutMs: this.#cluster.options.timeoutMs },
      this.#cluster.options.timeoutMs,
    )
  }

  /** Creates the topic. An existing `orders` topic is used only if the user named it. */
  async #makeTopic(): Promise<void> {
    const { topic } = this.#run
    this.topic = topic ?? TOPIC
    this.#isOwn = await this.#make(this.topic)
    if (this.#isOwn || topic !== undefined) return
    this.topic = this.#name
    this.#isOwn = await this.#make(this.topic)
  }

  /** Creates a topic. Returns false if it already exists. */
  async #make(name: string): Promise<boolean> {
    const controller = await this.#cluster.controller()
    const { timeoutMs } = this.#cluster.options
    const topic = { name, numPartitions: PARTITIONS, replicationFactor: -1 }
    const response = await controller.request(
      createTopics,
      { topics: [{ ...topic, assignments: [], configs: [] }], timeoutMs, validateOnly: false },
      timeoutMs,
    )
    const made = response.topics[0]
    if (made?.errorCode === TOPIC_ALREADY_EXISTS) return false
    check(made?.errorCode ?? -1, made?.errorMessage ?? name)
    return true
  }

  async #produce(): Promise<void> {
    const producer = new Producer(this.#cluster, { deliveryTimeoutMs: DELIVERY_TIMEOUT_MS })
    this.#lastAckMs = this.#elapsedMs()
    while (!this.#isOver()) {
      const due = Math.floor((this.#elapsedMs() / 1000) * this.#run.rate)
      const count = Math.min(due - this.#order, this.#run.rate)
      if (count > 0 && this.#sends < SENDS_MAX) void this.#send(producer, count)
      await this.#cluster.pause(TICK_MS)
    }
  }

  async #send(producer: Producer, count: number): Promise<void> {
    const orders = Array.from({ length: count }, () => this.#order++)
    this.#sends++
    try {
      const headers = [{ key: RUN_HEADER, value: Buffer.from(this.#name) }]
      const records = orders.map((order) => {
        const user = `user-${order % USERS}`
        const amount = 1 + ((order * 37) % AMOUNT_MAX)
        const value = Buffer.from(JSON.stringify({ order, user, amount }))
        return { key: Buffer.from(user), value, headers }
      })
      const places = await producer.send(this.topic, records)
      for (const [at, place] of places.entries()) this.tally.ack(orders[at]!, place)
      this.#lastAckMs = this.#elapsedMs()
    } catch (error) {
      if (!isExpected(error)) throw error
      this.#failed += count
    } finally {
      this.#sends--
    }
  }

  async #consume(cluster: Cluster): Promise<void> {
    this.#clients.add(cluster)
    const consumer = new Consumer(cluster, { startAt: 'earliest', maxWaitMs: PAUSE_MS })
    const member = new GroupMember(cluster, {
      group: this.#name,
      topics: [this.topic],
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      heartbeatMs: HEARTBEAT_MS,
    })
    try {
      while (!this.#isDone) {
        try {
          if (member.mustRejoin) await consumer.assign(await member.join())
          for (const { partition, offset, value, headers } of await consumer.poll()) {
            if (!headers.some((one) => String(one.value) === this.#name)) continue
            const { order } = JSON.parse(value?.toString() ?? '{}') as { order: number }
            this.tally.read(order, { partition, offset })
          }
          for (const { partition, offset } of consumer.positions()) {
            this.tally.passed(partition, offset)
          }
          await member.commit(consumer.positions())
        } catch (error) {
          if (!isExpected(error)) throw error
          await cluster.pause(PAUSE_MS)
        }
      }
    } finally {
      await member.close()
    }
  }

  async #show(): Promise<void> {
    for (let second = 1; !this.#isDone; second++) {
      await this.#until(() => this.#isDone || this.#elapsedMs() >= second * 1000, 1000)
      void this.#countNodes()
      if (this.#isDone) return
      this.#print()
      this.#reportStall()
    }
  }

  #reportStall(): void {
    const isStalled = this.#elapsedMs() - this.#lastAckMs >= STALL_MS
    if (isStalled === this.#isStalled || this.#isOver()) return
    this.#isStalled = isStalled
    if (isStalled) {
      printStatus(
        `no order has been acknowledged for ${STALL_MS / 1000} s; orders are retried for ` +
          `${DELIVERY_TIMEOUT_MS / 1000} s, and \`odradek cluster health\` may show why`,
      )
    } else printStatus('orders are acknowledged again')
  }

  async #countNodes(): Promise<void> {
    try {
      const { brokers } = await this.#cluster.metadata([])
      // Without a quorum, the metadata keeps listing nodes that are down.
      const tried = await Promise.allSettled(
        brokers.map(({ nodeId }) => this.#cluster.node(nodeId)),
      )
      this.#nodes = tried.filter(({ status }) => status === 'fulfilled').length
    } catch (error) {
      if (!isExpected(error)) throw error
      this.#nodes = 0
    }
  }

  #print(): void {
    const { acked, consumed, lag, lost, duplicated, readAgain } = this.tally
    const seconds = (this.#elapsedMs() / 1000).toFixed(0)
    print(
      row(seconds, acked, consumed, lag, lost, duplicated, readAgain, this.#failed, this.#nodes),
    )
  }

  #elapsedMs(): number {
    return this.#cluster.clock.monotonicMs() - this.#startedMs
  }

  #isOver(): boolean {
    return this.#run.signal.aborted || this.#elapsedMs() >= this.#run.seconds * 1000
  }

  async #until(isSo: () => boolean, limitMs: number): Promise<void> {
    const untilMs = this.#elapsedMs() + limitMs
    while (!isSo() && this.#elapsedMs() < untilMs) await this.#cluster.pause(TICK_MS)
  }
}

/** Whether an error is expected from a cluster with faults. Any other is a bug in the demo. */
function isExpected(error: unknown): boolean {
  return error instanceof KafkaError || error instanceof ClientError
}

function row(...cells: readonly (string | number)[]): string {
  return cells.map((cell) => String(cell).padStart(12)).join('')
}
