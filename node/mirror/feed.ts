/**
 * Fetches from the mirror's source for all partitions that a node copies. A partition is fetched
 * only while its copy waits for batches, so the node holds no more than one round of responses.
 */
import { CorruptionError, messageOf } from '../../base/errors.ts'
import { nextTurn } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher, type PartitionEnd, type Truncation } from '../../libraries/client/fetcher.ts'
import { isTransient } from '../../libraries/client/retry.ts'

const POLL_BYTES = 4 * 1024 * 1024
/** A pause after a poll that was smaller than this keeps live traffic from causing a busy loop. */
const SMALL_POLL_BYTES = 64 * 1024
const PAUSE_MS = 20
const THROTTLE_STEP_MS = 200

/** One partition's reader. The feed calls it until it unsubscribes. */
export interface Subscriber {
  readonly topic: string
  readonly partition: number
  readonly sourceTopicId: string
  readonly firstOffset: number
  readonly isWaiting: boolean
  onEnd(end: PartitionEnd): void
  /** Receives verified batches. */
  onBatches(batches: Buffer): void
  /** The source has responded for the partition, and has sent no partition any bytes. */
  onIdle(): void
  /** The position was out of range and has moved to the log start, or the source has diverged. */
  onMoved(move: Truncation): void
  onFailure(message: string, isTemporary: boolean): void
}

export interface FeedDeps extends Pick<World, 'trackAllocation'> {
  /** The bytes per second that may be fetched. */
  rate(): number
}

const nameOf = ({ topic, partition }: Pick<Subscriber, 'topic' | 'partition'>) =>
  `${topic}/${partition}`

export class Feed {
  readonly cluster: Cluster
  readonly #fetcher: Fetcher
  readonly #deps: FeedDeps
  readonly #wanted = new Map<string, Subscriber>()
  /** The subscribers to which the fetcher's positions belong. It changes only between polls. */
  #assigned = new Map<string, Subscriber>()
  /** The subscribers for which a response has arrived in the current poll. */
  readonly #answered = new Set<Subscriber | undefined>()
  #isChanged = false
  #isRunning = false

  constructor(cluster: Cluster, deps: FeedDeps) {
    this.cluster = cluster
    this.#deps = deps
    const of = (topic: string, partition: number) => this.#current({ topic, partition })
    const onMoved = (move: Truncation) => this.#current(move)?.onMoved(move)
    this.#fetcher = new Fetcher(cluster, {
      startAt: 'earliest',
      isolation: 'uncommitted',
      get pollBytes() {
        return Math.ceil(Math.min(POLL_BYTES, deps.rate() / 2))
      },
      isFull: ({ topic, partition }) => of(topic, partition)?.isWaiting !== true,
      onEndOffset: (topic, partition, end) => {
        this.#answered.add(of(topic, partition))
        of(topic, partition)?.onEnd(end)
      },
      onFailure: (topic, partition, error) =>
        of(topic, partition)?.onFailure(describe(error), isTransient(error)),
      onReset: onMoved,
      onTruncation: onMoved,
    })
  }

  subscribe(subscriber: Subscriber): void {
    const { topic: name, sourceTopicId: id } = subscriber
    this.cluster.pin({ name, id, partitions: [], learnedMs: 0 })
    if (this.cluster.known(name)?.id !== id) this.cluster.suspect(name)
    this.#wanted.set(nameOf(subscriber), subscriber)
    this.#isChanged = true
    this.#fetcher.wake()
    if (!this.#isRunning) void this.#run()
  }

  unsubscribe(subscriber: Subscriber): void {
    if (this.#wanted.get(nameOf(subscriber)) !== subscriber) return
    this.#wanted.delete(nameOf(subscriber))
    this.#isChanged = true
  }

  #current(place: Pick<Subscriber, 'topic' | 'partition'>): Subscriber | undefined {
    const subscriber = this.#assigned.get(nameOf(place))
    return subscriber === this.#wanted.get(nameOf(place)) ? subscriber : undefined
  }

  async #run(): Promise<void> {
    const { cluster } = this
    this.#isRunning = true
    for (;;) {
      // The copies append what they have received, and ask for more.
      await nextTurn(cluster.clock)
      if (cluster.isClosed || this.#wanted.size === 0) break
      if (this.#isChanged) await this.#assign()
      const startedMs = cluster.clock.monotonicMs()
      const sizeBytes = await this.#poll()
      this.#deps.trackAllocation?.(sizeBytes)
      if (sizeBytes < SMALL_POLL_BYTES) await cluster.pause(PAUSE_MS)
      while (!cluster.isClosed) {
        const leftMs =
          startedMs + (1000 * sizeBytes) / this.#deps.rate() - cluster.clock.monotonicMs()
        if (leftMs < 1) break
        await cluster.pause(Math.min(leftMs, THROTTLE_STEP_MS))
      }
    }
    this.#isRunning = false
  }

  #assign(): Promise<void> {
    const kept = this.#fetcher.positions().filter((position) => this.#current(position))
    const added = [...this.#wanted.values()]
      .filter((subscriber) => !this.#current(subscriber))
      .map(({ topic, partition, firstOffset }) => ({ topic, partition, offset: firstOffset }))
    this.#assigned = new Map(this.#wanted)
    this.#isChanged = false
    return this.#fetcher.assign([...kept, ...added])
  }

  /** Returns the number of bytes that have arrived. */
  async #poll(): Promise<number> {
    // Each failure has been passed to the subscribers that it concerns.
    const fetched = await this.#fetcher.pollBatches().catch(() => undefined)
    if (fetched?.length === 0) for (const subscriber of this.#answered) subscriber?.onIdle()
    this.#answered.clear()
    let sizeBytes = 0
    for (const batches of fetched ?? []) {
      const { source, start, end } = batches
      sizeBytes += end - start
      if (start < end) this.#current(batches)?.onBatches(source.subarray(start, end))
    }
    return sizeBytes
  }
}

function describe(error: unknown): string {
  if (!(error instanceof CorruptionError))
    return `Cannot fetch from the source: ${messageOf(error)}`
  return `A batch in the source is corrupt or has message format 0 or 1 (${error.message})`
}
