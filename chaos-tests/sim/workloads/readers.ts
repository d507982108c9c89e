/** Clients that consume all partitions of a topic, or poll their latest offsets. */
import { type ConsumedRecord, Fetcher } from '../../../libraries/client/fetcher.ts'
import type { ClientContext } from './client-context.ts'
import { decodePayload } from './payload.ts'

export interface ReaderSpec {
  readonly kind: 'reader'
  readonly topic: string
  readonly partitions: number
  readonly pauseMs: number
  readonly maxWaitMs: number
  readonly timeoutMs: number
  readonly rack?: string
}

export interface PartitionOffset {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** Wraps a consumer to record its polls and to resume from the same position after an error. */
export class Reading {
  readonly #context: ClientContext
  readonly #session: string
  readonly #consumer: Fetcher
  #places: readonly PartitionOffset[] = []

  constructor(context: ClientContext, session: string, consumer: Fetcher) {
    this.#context = context
    this.#session = session
    this.#consumer = consumer
  }

  get places(): readonly PartitionOffset[] {
    return this.#places
  }

  /** A partition without an `offset` is read from its first record. */
  async assign(
    partitions: readonly { topic: string; partition: number; offset?: number | undefined }[],
  ): Promise<void> {
    await this.#consumer.assign(partitions)
    this.#places = copyOf(this.#consumer.positions())
  }

  /** Polls once and records the result. Returns false if the poll failed. */
  async poll(): Promise<boolean> {
    const { recorder } = this.#context
    const startMs = recorder.nowMs
    const before = this.#places
    let records: ConsumedRecord[]
    try {
      records = await this.#consumer.poll()
    } catch (error) {
      recorder.unread(this.#context.name, error)
      await this.#consumer.assign(before)
      return false
    }
    this.#places = copyOf(this.#consumer.positions())
    before.forEach(({ topic, partition, offset }, index) => {
      const toOffset = this.#places[index]!.offset
      const own = records.filter((one) => one.topic === topic && one.partition === partition)
      if (own.length === 0 && toOffset === offset) return
      // The read began when its fetch was sent, which may have been during an earlier poll.
      const ageMs =
        this.#context.world.clock.monotonicMs() - this.#consumer.fetchedMs(topic, partition)
      recorder.add({
        op: 'poll',
        client: this.#context.name,
        session: this.#session,
        topic,
        partition,
        fromOffset: offset,
        toOffset,
        records: own.map((record) => [record.offset, decodePayload(record.value)]),
        startMs: Math.min(startMs, recorder.nowMs - ageMs),
        endMs: recorder.nowMs,
      })
    })
    return true
  }
}

export async function runReader(context: ClientContext, spec: ReaderSpec): Promise<void> {
  const cluster = context.connect(spec.timeoutMs)
  const { maxWaitMs, rack } = spec
  const options = {
    startAt: 'earliest',
    maxWaitMs,
    ...(rack === undefined ? {} : { rack }),
  } as const
  const consumer = new Fetcher(cluster, options)
  const reading = new Reading(context, context.name, consumer)
  const partitions = Array.from({ length: spec.partitions }, (_, partition) => {
    return { topic: spec.topic, partition }
  })
  let isAssigned = false
  while (!context.isOver) {
    try {
      if (!isAssigned) await reading.assign(partitions)
      isAssigned = true
      if (!(await reading.poll())) await context.pause(100)
    } catch {
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

export interface WatcherSpec {
  readonly kind: 'watcher'
  readonly topic: string
  readonly partitions: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

/** Repeatedly requests the latest offset of a random partition. */
export async function runWatcher(context: ClientContext, spec: WatcherSpec): Promise<void> {
  const { recorder, random } = context
  const cluster = context.connect(spec.timeoutMs)
  const consumer = new Fetcher(cluster, { startAt: 'latest' })
  while (!context.isOver) {
    const partition = random.below(spec.partitions)
    const { name: client } = context
    const startMs = recorder.nowMs
    try {
      const offset = await consumer.offset(spec.topic, partition, 'latest')
      const endMs = recorder.nowMs
      recorder.add({ op: 'latest', client, topic: spec.topic, partition, offset, startMs, endMs })
    } catch {
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

function copyOf(places: readonly PartitionOffset[]): PartitionOffset[] {
  return places.map(({ topic, partition, offset }) => ({ topic, partition, offset }))
}
