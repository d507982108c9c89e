/** One client's producer and consumer, as processes, with their topics and their ledger. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { getPriority, setPriority } from 'node:os'
import { createInterface } from 'node:readline'
import { until } from '../../../base/testing/until.ts'
import { string, topic } from '../../../libraries/client/client.ts'
import type { Command, YearClient } from './clients.ts'
import { Ledger, type Stored } from './ledger.ts'
import type { Site } from './site.ts'

const PARTITIONS = { orders: 3, audit: 3, events: 1 }
export type TopicName = keyof typeof PARTITIONS
const TOPICS = Object.keys(PARTITIONS) as TopicName[]
/** The age at which a segment of `events` is rolled. */
export const SEGMENT_MS = 500
/** Twelve keys reach every partition with each client's default partitioner. */
const KEYS = 12
/** How long a consumer may take for a record before the operator writes another. It grows. */
const NUDGE_MS = 500
const OPERATOR = 'operator'
const WAIT = { timeoutMs: 240_000, intervalMs: 50 }
type Role = 'produce' | 'consume'

const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export class Application implements Disposable {
  readonly client: YearClient
  readonly ledger: Ledger
  readonly #command: Command
  readonly #site: Site
  readonly #logPrefix: string
  readonly #processes = new Map<Role, ChildProcess>()
  #isDisposed = false

  constructor(client: YearClient, command: Command, site: Site, logPrefix: string) {
    this.client = client
    this.ledger = new Ledger(client)
    this.#command = command
    this.#site = site
    this.#logPrefix = logPrefix
  }

  topic(name: TopicName) {
    return topic(`${this.client.name}.${name}`, { key: string, value: string })
  }

  /** Creates the topics, and waits until all their replicas and the group's coordinator work. */
  async setUp(): Promise<void> {
    const { admin } = this.#site.operator
    await admin.createTopics(
      TOPICS.map((name) => ({
        name: this.topic(name).name,
        partitions: PARTITIONS[name],
        configs: name === 'events' ? { 'segment.ms': `${SEGMENT_MS}` } : {},
      })),
    )
    await Promise.all(TOPICS.map((name) => this.#readLogs(name)))
    await admin.listGroupOffsets(this.client.name)
  }

  isRunning(role: Role): boolean {
    return this.#processes.has(role)
  }

  start(role: Role): void {
    if (this.#isDisposed) throw new Error('The application has dropped out')
    const { name, isIdempotent } = this.client
    const topics = TOPICS.map((one) => this.topic(one).name)
    const rest = role === 'consume' ? topics : isIdempotent ? ['idempotent'] : []
    const [file, ...words] = this.#command.words
    const child = spawn(file!, [...words, role, this.#site.bootstrap, name, ...rest], {
      env: { ...process.env, ...this.#command.environment },
    })
    // Two dozen clients that start together must not starve the brokers.
    setPriority(child.pid!, Math.min(19, getPriority() + 10))
    running.add(child)
    this.#processes.set(role, child)
    child.stdin.on('error', () => {})
    child.stderr.on('data', (chunk: Buffer) => this.#log(chunk))
    createInterface({ input: child.stdout }).on('line', (line) => this.#onLine(line))
    child.once('close', () => {
      running.delete(child)
      this.#processes.delete(role)
    })
  }

  /** Lets the process close its client, and waits until it has exited. */
  async stop(role: Role): Promise<void> {
    const child = this.#processes.get(role)
    if (child === undefined) return
    child.stdin!.end()
    await once(child, 'close', { signal: AbortSignal.timeout(WAIT.timeoutMs) })
  }

  /** Starts one call with `count` records for each topic, and does not wait for it. */
  send(topics: readonly TopicName[], count = KEYS): void {
    const words = this.ledger.send(topics.length * count).map((id, at) => {
      return `${this.topic(topics[Math.floor(at / count)]!).name}:key${at % KEYS}:${id}`
    })
    this.#processes.get('produce')?.stdin?.write(`${words.join(' ')}\n`)
  }

  async untilSettled(): Promise<void> {
    await until(
      () => `the last ${this.ledger.unsettledCount} sends have settled`,
      () => {
        if (!this.isRunning('produce')) throw new Error('The producer has exited')
        return this.ledger.unsettledCount === 0
      },
      WAIT,
    )
  }

  /** Writes one record as another program would. */
  async writeAsOperator(name: TopicName, partition: number): Promise<void> {
    const record = { key: OPERATOR, value: OPERATOR, partition }
    await this.#site.operator.send(this.topic(name), record)
  }

  /** Waits for the sends, and compares them with the logs. */
  async checkStored(): Promise<void> {
    await this.untilSettled()
    const logs = await Promise.all(TOPICS.map((name) => this.#readLogs(name)))
    this.ledger.checkStored(logs.flat())
  }

  /**
   * Waits until the consumer has reached the end of each partition, and checks that it has skipped
   * no retained record. The operator keeps writing, so that a consumer that has jumped to the end
   * shows that. A new group may start anywhere.
   */
  async checkRead({ isNew = false } = {}): Promise<void> {
    const checks = TOPICS.map(async (name) => {
      const ranges = await this.#site.operator.admin.listOffsets(this.topic(name))
      const check = async ({ partition, earliest, latest }: (typeof ranges)[number]) => {
        const place = `${this.topic(name).name} ${partition}`
        const startMs = performance.now()
        let nudges = 0
        await until(
          `the consumer has reached ${place} ${latest - 1}`,
          async () => {
            if (this.ledger.hasReached(place, latest - 1)) return true
            if (!this.isRunning('consume')) {
              this.ledger.report('stopped', 'The consumer has exited')
              this.start('consume')
            }
            if (performance.now() - startMs < NUDGE_MS * (nudges + 1) ** 1.5) return false
            await this.writeAsOperator(name, partition)
            nudges++
            return false
          },
          WAIT,
        )
        this.ledger.checkRead(place, isNew ? this.ledger.firstRead(place) : earliest, latest)
      }
      await Promise.all(ranges.map(check))
    })
    await Promise.all(checks)
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true
    for (const child of this.#processes.values()) child.kill('SIGKILL')
  }

  async #readLogs(name: TopicName): Promise<Stored[]> {
    const { operator } = this.#site
    // A record with `acks=1` is surely readable once a later record with `acks=all` is.
    const { partitions } = await operator.admin.describeTopic(this.topic(name))
    await Promise.all(partitions.map(({ partition }) => this.writeAsOperator(name, partition)))
    const all = operator.read(this.topic(name), { from: 'earliest', until: 'latest' })
    return Array.fromAsync(all, ({ topic, partition, offset, value }) => {
      const id = value === OPERATOR ? null : Number(value)
      return { partition: `${topic} ${partition}`, offset, id }
    })
  }

  #onLine(line: string): void {
    const [word, first, ...rest] = line.split(' ')
    if (word === 'acked') this.ledger.settle(Number(first))
    else if (word === 'failed') this.ledger.settle(Number(first), rest.join(' '))
    else if (word === 'read') this.ledger.read(`${first} ${rest[0]}`, Number(rest[1]))
    else this.#log(`${line}\n`)
  }

  #log(output: string | Buffer): void {
    appendFileSync(`${this.#logPrefix}-${this.client.name}.log`, output)
  }
}
