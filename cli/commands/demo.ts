/**
 * odradek demo: produces orders at a steady rate, consumes them with a group of three, and prints
 * the counts every second while the user kills nodes.
 */

import type { Command } from 'commander'
import { commandOf } from '../../base/shell-command.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { deleteTopic } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import {
  bootstrapOption,
  commandConfigOption,
  durationIn,
  EXIT,
  exitCodeOf,
  numberIn,
  withCluster,
} from '../client/session.ts'
import { print, printStatus } from '../output.ts'
import { Tally } from '../traffic/tally.ts'
import { isExpected, Traffic } from '../traffic/traffic.ts'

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
/** The number of sends that start in about 5 s. */
const SENDS_MAX = 160
const READ_WITHIN_MS = 30_000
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
      : durationIn(options.seconds, '--seconds', 's', 1000, 1000 * SECONDS_MAX) / 1000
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
    const { lost, duplicated, lag } = await run.run()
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
    leftover =
      `; remove the demo's topic later with ` +
      `\`${commandOf('odradek topic delete', [run.topic])}\``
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

export class Demo {
  topic = TOPIC
  /** Resolves when the consumers have left, which `run` awaits only briefly. */
  closed: Promise<void> = Promise.resolve()
  readonly #name: string
  /** Whether this run created the topic. */
  #isOwn = false
  readonly #cluster: Cluster
  readonly #run: DemoRun
  #startedMs = 0
  #traffic: Traffic | undefined
  #isDone = false
  #nodes = 0
  #isStalled = false

  constructor(cluster: Cluster, run: DemoRun) {
    this.#cluster = cluster
    this.#run = run
    this.#name = `demo-orders-${cluster.clock.nowMs().toString(36)}`
  }

  get isOwn(): boolean {
    return this.#isOwn
  }

  get tally(): Tally {
    return this.#traffic?.tally ?? new Tally()
  }

  /** The number of orders that have failed or are still waiting for an acknowledgement. */
  get unacknowledged(): number {
    return (this.#traffic?.sent ?? 0) - this.tally.acked
  }

  /** Runs until the time is up and everything has been consumed, then returns the totals. */
  async run(): Promise<{ lost: number; duplicated: number; lag: number }> {
    const { rate, signal } = this.#run
    await this.#createTopic()
    const traffic = new Traffic(this.#cluster.sibling(), {
      topic: this.topic,
      rate,
      sendsMax: SENDS_MAX,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      recordOf: orderOf,
    })
    this.#traffic = traffic
    this.#startedMs = this.#cluster.clock.monotonicMs()
    printStatus(`producing ${rate} orders per second to ${this.topic}; try killing a node`)
    print(row(...HEADINGS))
    for (let count = 0; count < CONSUMERS; count++) traffic.consume(this.#name)
    traffic.produce(() => !this.#isOver())
    const shown = this.#show()
    await this.#until(() => this.#isOver(), Number.POSITIVE_INFINITY)
    const isFinished = () => !traffic.isSending && traffic.tally.lag === 0
    await this.#until(() => isFinished() || signal.aborted, READ_WITHIN_MS)
    await this.#until(isFinished, FINISH_WITHIN_MS)
    this.#isDone = true
    this.closed = traffic.close()
    // A consumer that is waiting for a node that is down is not awaited.
    await Promise.race([Promise.all([this.closed, shown]), this.#cluster.pause(LEAVE_WITHIN_MS)])
    this.#print()
    const { lost, duplicated, lag } = traffic.tally
    return { lost, duplicated, lag }
  }

  /** Deletes the topic if this run created it. */
  async remove(): Promise<void> {
    if (this.#isOwn) await deleteTopic(remoteRequests(this.#cluster), this.topic)
  }

  /** An existing `orders` topic is used only if the user named it. */
  async #createTopic(): Promise<void> {
    const { topic } = this.#run
    this.topic = topic ?? TOPIC
    this.#isOwn = await createTopic(this.#cluster, this.topic, PARTITIONS, {})
    if (this.#isOwn || topic !== undefined) return
    this.topic = this.#name
    this.#isOwn = await createTopic(this.#cluster, this.topic, PARTITIONS, {})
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
    const isStalled =
      this.#cluster.clock.monotonicMs() - this.#traffic!.lanes[0]!.ackedMs >= STALL_MS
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
      row(
        seconds,
        acked,
        consumed,
        lag,
        lost,
        duplicated,
        readAgain,
        this.#traffic!.failed,
        this.#nodes,
      ),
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

function orderOf(order: number): { key: Buffer; value: Buffer } {
  const user = `user-${order % USERS}`
  const amount = 1 + ((order * 37) % AMOUNT_MAX)
  return { key: Buffer.from(user), value: Buffer.from(JSON.stringify({ order, user, amount })) }
}

function row(...cells: readonly (string | number)[]): string {
  return cells.map((cell) => String(cell).padStart(12)).join('')
}
