/**
 * Application processes join, leave and are killed while the others keep working. Prints the
 * maximum record latency for partitions that keep their owner and for those that move.
 */
import assert from 'node:assert/strict'
import type { ChildProcess } from 'node:child_process'
import { delay } from '../../base/clock.ts'
import { realClock } from '../../base/real/clock.ts'
import { until } from '../../base/testing/until.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { partitionForKey } from '../../libraries/client/partitioner.ts'
import { startCluster } from '../../testing/cluster.ts'
import { Client } from './client.ts'
import { Programs } from './programs.ts'

/** An external cluster to test instead. It must not have the topics `numbers` and `totals` yet. */
const BROKERS = process.env['STREAMS_BROKERS']
const PARTITIONS = 6
const SEND_EVERY_MS = 10
const QUIET_MS = 2000
/** Catches only a stall. On a busy machine, starting a process alone can take 20 s. */
const MOVES_WITHIN_MS = 90_000

interface Seen {
  readonly key: string
  readonly count: number
  /** The id of the process that produced the result. */
  readonly by: number
  readonly atMs: number
  /** Latency since the input record was sent. */
  readonly waitedMs: number
}

/** Maximum latency in partitions that kept their owner, and in those that moved. */
interface Waits {
  readonly unmoved: number
  readonly moved: number
}

/** One key for each partition. */
const KEYS = Array.from({ length: PARTITIONS }, (_, partition) => {
  for (let i = 0; ; i++) {
    if (partitionForKey(Buffer.from(`key-${i}`), PARTITIONS) === partition) return `key-${i}`
  }
})

class Watch {
  readonly seen: Seen[] = []
  readonly #client: Client
  /** Maps each key to the process that produced its latest result. */
  readonly #owners = new Map<string, number>()
  #sent = 0
  #isOver = false
  #running: Promise<unknown> = Promise.resolve()

  constructor(client: Client) {
    this.#client = client
  }

  async start(): Promise<void> {
    await this.#send()
    this.#running = Promise.all([this.#sendAll(), this.#readAll()])
  }

  async stop(): Promise<void> {
    this.#isOver = true
    await this.#running
  }

  /** Number of records sent for each key. */
  get sent(): number {
    return this.#sent
  }

  /**
   * Applies `change`, waits until `count` processes share the partitions, and returns the maximum
   * latencies during the rebalance.
   */
  async measure(what: string, change: () => unknown, count: number): Promise<Waits> {
    const before = new Map(this.#owners)
    const startMs = realClock.monotonicMs()
    await change()
    const isShared = () => this.#isShared(count)
    await until(`${what} causes a rebalance`, isShared, { timeoutMs: MOVES_WITHIN_MS })
    await delay(realClock, QUIET_MS)
    const after = this.#owners
    const longest = (isMoved: boolean) => {
      const waits = this.seen
        .filter(({ atMs }) => atMs > startMs)
        .filter(({ key }) => (before.get(key) !== after.get(key)) === isMoved)
        .map(({ waitedMs }) => waitedMs)
      return Math.round(Math.max(0, ...waits))
    }
    const waits = { unmoved: longest(false), moved: longest(true) }
    process.stdout.write(
      `${what}: maximum latency ${waits.unmoved} ms in unmoved partitions, ` +
        `${waits.moved} ms in moved ones\n`,
    )
    return waits
  }

  #isShared(count: number): boolean {
    const sizes = new Map<number, number>()
    for (const by of this.#owners.values()) sizes.set(by, (sizes.get(by) ?? 0) + 1)
    return sizes.size === count && Math.max(...sizes.values()) === Math.ceil(PARTITIONS / count)
  }

  async #send(): Promise<void> {
    const nowMs = Math.round(realClock.monotonicMs())
    await this.#client.send(
      'numbers',
      KEYS.map((key) => [key, nowMs]),
    )
    this.#sent++
  }

  async #sendAll(): Promise<void> {
    while (!this.#isOver) {
      await this.#send()
      await delay(realClock, SEND_EVERY_MS)
    }
  }

  async #readAll(): Promise<void> {
    const { cluster } = this.#client
    const { partitions } = await cluster.topic('totals', { allowAutoTopicCreation: true })
    const options = { startAt: 'earliest', isolation: 'committed', maxWaitMs: 20 } as const
    const consumer = new Fetcher(cluster, options)
    await consumer.assign(partitions.map((_, partition) => ({ topic: 'totals', partition })))
    while (!this.#isOver || this.seen.length < this.#sent * KEYS.length) {
      for (const { key, value } of await consumer.poll()) {
        const atMs = realClock.monotonicMs()
        const { count, by, number } = JSON.parse(String(value))
        this.seen.push({ key: String(key), count, by, atMs, waitedMs: atMs - number })
        this.#owners.set(String(key), by)
      }
    }
  }
}

describe('chaos-tests/streams: moves', () => {
  it('keeps processing unmoved partitions while processes join, leave and are killed', async () => {
    const settings = { 'num.partitions': PARTITIONS, 'group.min.session.timeout.ms': 1000 }
    await using nodes = BROKERS === undefined ? await startCluster({ settings }) : undefined
    const bootstrap = BROKERS ?? nodes!.bootstrap
    const client = new Client(bootstrap.split(','))
    const programs = new Programs('totals.ts', bootstrap, 'exactly-once', '20ms')
    const watch = new Watch(client)
    try {
      await watch.start()
      const first = programs.start()
      await watch.measure('a process starts', () => {}, 1)
      const joining: ChildProcess[] = []
      const join = () => joining.push(programs.start())
      await watch.measure('another one joins', join, 2)
      await watch.measure('nothing changes', () => {}, 2)
      await watch.measure('a third one joins', join, 3)
      await watch.measure('one leaves', () => programs.end(first, 'SIGTERM'), 2)
      await watch.measure('one is killed', () => programs.end(joining[0]!, 'SIGKILL'), 1)
      await watch.stop()
      for (const key of KEYS) {
        const counts = watch.seen.filter((one) => one.key === key).map(({ count }) => count)
        assert.deepEqual(
          counts,
          Array.from({ length: watch.sent }, (_, i) => i + 1),
          `${key} in order, each once`,
        )
      }
    } catch (error) {
      throw new Error(`${String(error)}\n${programs.lines.join('')}`, { cause: error })
    } finally {
      await watch.stop().catch(() => undefined)
      await programs.endAll()
      await client.close()
    }
  })
})
