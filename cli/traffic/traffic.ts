/**
 * Produces numbered records at a steady rate with `odradek/client`, reads them back, and counts
 * losses and duplicates. `demo`, `dev`, `cluster verify` and the deployment checks use it.
 */
import { realRandom } from '../../base/real/random.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { clientOn } from '../../libraries/client/connected-client.ts'
import { ClientError, KafkaError, SendError } from '../../libraries/client/errors.ts'
import { bytes } from '../../libraries/client/topics/codec.ts'
import { type Topic, topic } from '../../libraries/client/topics/topic.ts'
import type { Client, ConsumerRecord, ProducerRecord } from '../../libraries/client/types.ts'
import { Tally } from './tally.ts'

type Bytes = ReturnType<typeof bytes.decode>

export interface TrafficOptions {
  readonly topic: string
  /** If set, each partition has a lane, so that it delays no other. Otherwise there is one lane. */
  readonly partitions?: number
  /** Records per second in each lane. */
  readonly rate: number
  /** The limit of sends in flight in each lane. Further ones wait, as in an application. */
  readonly sendsMax: number
  readonly deliveryTimeoutMs: number
  readonly recordOf: (number: number) => ProducerRecord<Bytes, Bytes>
  readonly onConsumed?: (number: number) => void
}

export interface Lane {
  readonly partition: number | undefined
  sends: number
  /** The error of the last send, unless it succeeded. */
  problem: string | undefined
  /** The monotonic time of the last acknowledgement, or of the start. */
  ackedMs: number
}

const TICK_MS = 30
const RETRY_MS = 200
const SESSION_TIMEOUT_MS = 6000
/** The header with the run's ID and the record's number. Other records of the topic are ignored. */
const HEADER = 'odradek-traffic'

export class Traffic {
  readonly client: Client
  readonly tally = new Tally()
  readonly lanes: readonly Lane[]
  /** The numbers of records that were sent, and whose send failed. */
  sent = 0
  failed = 0
  firstFailure: string | undefined
  longestSendMs = 0
  readonly #cluster: Cluster
  readonly #options: TrafficOptions
  readonly #topic: Topic<Bytes, Bytes>
  readonly #prefix = `${realRandom.bytes(6).toString('base64url')} `
  readonly #work = new Set<Promise<unknown>>()
  #longestPauseMs = 0
  #isClosed = false

  /** Takes ownership of `cluster`. It does not create the topic. */
  constructor(cluster: Cluster, options: TrafficOptions) {
    const { partitions, deliveryTimeoutMs } = options
    this.#cluster = cluster
    this.#options = options
    this.#topic = topic(options.topic, { key: bytes, value: bytes })
    this.client = clientOn(cluster, realRandom, { deliveryTimeoutMs, createsTopics: false })
    this.lanes = Array.from({ length: partitions ?? 1 }, (_, at) => {
      return { partition: partitions && at, sends: 0, problem: undefined, ackedMs: 0 }
    })
  }

  get isSending(): boolean {
    return this.lanes.some(({ sends }) => sends > 0)
  }

  /** Until `close`, sends records in each lane for which `isWanted` returns true. */
  produce(isWanted: (lane: Lane) => boolean): void {
    for (const lane of this.lanes) this.#track(this.#produce(lane, isWanted))
  }

  /** Adds a member to the consumer group. It runs until `close`. */
  consume(group: string): void {
    this.#track(this.#consume(group))
  }

  /** Reads a partition from its start into `tally.audits`. Returns the problem if that failed. */
  async audit(partition: number, timeoutMs: number): Promise<string | undefined> {
    if (this.#isClosed) return undefined
    const timeout = new AbortController()
    const timer = this.#cluster.clock.after(timeoutMs, () => {
      const text = `${this.#topic.name}-${partition} could not be read within ${timeoutMs} ms`
      timeout.abort(new ClientError('timeout', text))
    })
    const records = this.#numbered(partition, timeout.signal)
    return problemOf(this.tally.audit(partition, records)).finally(() => timer.cancel())
  }

  /** Returns the longest gap between a lane's acknowledgements since the previous call. */
  takePauseMs(): number {
    const nowMs = this.#cluster.clock.monotonicMs()
    const open = this.lanes.map(({ ackedMs }) => nowMs - ackedMs)
    const longestMs = Math.max(this.#longestPauseMs, ...open)
    this.#longestPauseMs = 0
    return longestMs
  }

  /** Fails the sends in flight, and resolves when the consumers have left. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([this.client.close(), this.#cluster.close(), ...this.#work])
  }

  /** An unexpected error is left unhandled until `close`, and so ends the process. */
  #track(work: Promise<unknown>): void {
    const tracked: Promise<unknown> = work.then(() => this.#work.delete(tracked))
    this.#work.add(tracked)
  }

  async #produce(lane: Lane, isWanted: (lane: Lane) => boolean): Promise<void> {
    const { clock } = this.#cluster
    const { rate, sendsMax } = this.#options
    lane.ackedMs = clock.monotonicMs()
    for (let due = 1, lastMs = lane.ackedMs; !this.#isClosed; await this.#cluster.pause(TICK_MS)) {
      const nowMs = clock.monotonicMs()
      // After a stall, it catches up by at most one second.
      due = isWanted(lane) ? Math.min(due + ((nowMs - lastMs) / 1000) * rate, rate) : 0
      lastMs = nowMs
      if (due < 1 || lane.sends >= sendsMax) continue
      this.#track(this.#send(lane, Math.floor(due)))
      due %= 1
    }
  }

  async #send(lane: Lane, count: number): Promise<void> {
    const { clock } = this.#cluster
    const [first, startMs] = [this.sent, clock.monotonicMs()]
    const records = Array.from({ length: count }, (_, at) => ({
      ...this.#options.recordOf(first + at),
      partition: lane.partition,
      headers: { [HEADER]: `${this.#prefix}${first + at}` },
    }))
    this.sent += count
    lane.sends++
    const acknowledged = this.client.send(this.#topic, records).then((places) => {
      for (const [at, place] of places.entries()) this.tally.ack(first + at, place)
      const nowMs = clock.monotonicMs()
      this.#longestPauseMs = Math.max(this.#longestPauseMs, nowMs - lane.ackedMs)
      lane.ackedMs = nowMs
    })
    lane.problem = await problemOf(acknowledged)
    lane.sends--
    this.longestSendMs = Math.max(this.longestSendMs, clock.monotonicMs() - startMs)
    // A send that `close` has cut short is unacknowledged, but the cluster did not fail it.
    if (lane.problem === undefined || this.#isClosed) return
    this.failed += count
    this.firstFailure ??= lane.problem
  }

  async #consume(group: string): Promise<void> {
    const options = { group, sessionTimeout: SESSION_TIMEOUT_MS }
    while (!this.#isClosed) {
      const started = this.client.consume(this.#topic, options, (record) => {
        const number = this.#numberOf(record)
        this.tally.read(number, record)
        if (number !== undefined) this.#options.onConsumed?.(number)
      })
      await problemOf(started.then(({ done }) => done))
      await this.#cluster.pause(RETRY_MS)
    }
  }

  async *#numbered(partition: number, signal: AbortSignal) {
    const options = { partitions: [partition], until: 'latest', signal } as const
    for await (const record of this.client.read(this.#topic, options)) {
      yield [this.#numberOf(record), record.offset] as const
    }
  }

  #numberOf({ headers }: ConsumerRecord<Bytes, Bytes>): number | undefined {
    const text = headers[HEADER]?.toString()
    return text?.startsWith(this.#prefix) ? Number(text.slice(this.#prefix.length)) : undefined
  }
}

/** Returns the message of an error that a cluster with faults causes. Any other is a bug. */
export async function problemOf(work: Promise<unknown>): Promise<string | undefined> {
  try {
    await work
    return undefined
  } catch (error) {
    if (isExpected(error)) return error.message
    throw error
  }
}

export function isExpected(error: unknown): error is Error {
  return error instanceof KafkaError || error instanceof ClientError || error instanceof SendError
}
