/**
 * Counts lost records while the user injects faults. It writes numbered records with acks=all to a
 * topic of its own, and keeps reading that topic from the start, so it also notices a record that
 * disappears after it was first read.
 */

import { createTopic } from '../../client/admin/setup.ts'
import { type Cluster, KafkaError } from '../../client/cluster.ts'
import { ClientError } from '../../client/connection.ts'
import { Consumer } from '../../client/consumer.ts'
import { Producer } from '../../client/producer.ts'
import type { LossProbe as Status } from '../../http/api/diagnosis.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { ZERO_UUID } from '../../wire/schema.ts'

export const PROBE_TOPIC = 'odradek-fault-probe'
/** Replication follows the cluster's defaults, but nothing may remove records. */
const SETTINGS = { 'cleanup.policy': 'delete', 'retention.ms': '-1', 'retention.bytes': '-1' }
const WRITE_PAUSE_MS = 200
const READ_PAUSE_MS = 1000
const POLL_MS = 50
const DELIVERY_TIMEOUT_MS = 15_000
/** How long the last records may take to be read back, before the probe gives up on them. */
const SETTLE_MS = 60_000

/** The state of one partition. Each has its own writer and reader, so that it delays no other. */
class Lane {
  readonly partition: number
  readonly acknowledged: { readonly value: string; readonly offset: number }[] = []
  sent = 0
  failed = 0
  isSending = false
  /** The result of the latest reading. */
  reading: { readonly found: number; readonly lost: number; readonly isShort: boolean } | undefined
  writeProblem: string | undefined
  readProblem: string | undefined

  constructor(partition: number) {
    this.partition = partition
  }

  get isSettled(): boolean {
    const { found = 0, lost = 0 } = this.reading ?? {}
    return !this.isSending && found + lost === this.acknowledged.length
  }
}

export class LossProbe {
  /** Resolves once the topic is deleted, or the probe is closed. */
  readonly finished: Promise<void>
  readonly #cluster: Cluster
  readonly #isWanted: () => boolean
  readonly #lanes: readonly Lane[]
  /** Tells this probe's records from those that an interrupted one left in the topic. */
  readonly #runId: string
  #isWriting = true
  #isRunning = true
  #problem: string | undefined

  /** Takes ownership of `cluster`. Writes while `isWanted`, then reads back the rest and ends. */
  constructor(cluster: Cluster, partitionCount: number, isWanted: () => boolean) {
    this.#cluster = cluster
    this.#isWanted = isWanted
    this.#lanes = Array.from({ length: partitionCount }, (_, partition) => new Lane(partition))
    this.#runId = cluster.clock.nowMs().toString(36)
    this.finished = this.#run()
  }

  get status(): Status {
    const sum = (countOf: (lane: Lane) => number) =>
      this.#lanes.reduce((total, lane) => total + countOf(lane), 0)
    const wasRead = this.#lanes.some(({ reading }) => reading !== undefined)
    const problems = this.#lanes.map((lane) => lane.writeProblem ?? lane.readProblem)
    return {
      topic: PROBE_TOPIC,
      isRunning: this.#isRunning,
      acknowledged: sum(({ acknowledged }) => acknowledged.length),
      readBack: sum(({ reading }) => reading?.found ?? 0),
      lost: wasRead ? sum(({ reading }) => reading?.lost ?? 0) : null,
      failed: sum(({ failed }) => failed),
      problem: this.#problem ?? (this.#isRunning ? problems.find(Boolean) : undefined) ?? null,
    }
  }

  /** Waits until every partition holds an acknowledged record, which a fault could then lose. */
  async whenWriting(timeoutMs: number): Promise<void> {
    const { clock } = this.#cluster
    const untilMs = clock.monotonicMs() + timeoutMs
    const isReady = () => this.#lanes.every(({ acknowledged }) => acknowledged.length > 0)
    while (this.#isActive && !isReady() && clock.monotonicMs() < untilMs)
      await this.#cluster.pause(POLL_MS)
  }

  /** Ends the probe early, and deletes its topic if the cluster does that in time. */
  async close(timeoutMs: number): Promise<void> {
    this.#isRunning = false
    const timer = this.#cluster.clock.after(timeoutMs, () => void this.#cluster.close())
    await this.finished.finally(() => timer.cancel())
  }

  get #isActive(): boolean {
    return this.#isRunning && !this.#cluster.isClosed
  }

  async #run(): Promise<void> {
    const cluster = this.#cluster
    const create = () => createTopic(cluster, PROBE_TOPIC, this.#lanes.length, SETTINGS)
    do {
      this.#problem = await problemOf(create)
      if (this.#problem !== undefined) await this.#cluster.pause(READ_PAUSE_MS)
    } while (this.#problem !== undefined && this.#isActive && this.#isWanted())
    const workers = this.#problem === undefined ? this.#lanes : []
    const work = workers.flatMap((lane) => [this.#write(lane), this.#read(lane)])
    await this.#untilSettled()
    this.#isRunning = false
    await problemOf(() => this.#deleteTopic())
    await cluster.close()
    await Promise.all(work)
  }

  async #untilSettled(): Promise<void> {
    const { clock } = this.#cluster
    let wantedMs = clock.monotonicMs()
    while (this.#isActive && (this.#isWriting || !this.#lanes.every((one) => one.isSettled))) {
      if (this.#isWriting) wantedMs = clock.monotonicMs()
      if (clock.monotonicMs() - wantedMs > SETTLE_MS) {
        this.#problem = 'Some records could not be read back, so the count is incomplete'
        return
      }
      await this.#cluster.pause(WRITE_PAUSE_MS)
      this.#isWriting = this.#isWanted()
    }
  }

  async #write(lane: Lane): Promise<void> {
    const options = {
      acks: -1,
      deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
      createsTopics: false,
    } as const
    const producer = new Producer(this.#cluster, options)
    while (this.#isActive) {
      // If the log ends before an acknowledged offset, only more records can prove a loss.
      if (this.#isWriting || lane.reading?.isShort) {
        const value = `${this.#runId} ${lane.sent++}`
        const record = { value: Buffer.from(value), partition: lane.partition }
        lane.isSending = true
        lane.writeProblem = await problemOf(async () => {
          const [delivered] = await producer.send(PROBE_TOPIC, [record])
          lane.acknowledged.push({ value, offset: delivered!.offset })
        })
        lane.isSending = false
        if (lane.writeProblem !== undefined) lane.failed++
      }
      await this.#cluster.pause(WRITE_PAUSE_MS)
    }
  }

  async #read(lane: Lane): Promise<void> {
    while (this.#isActive) {
      if (lane.acknowledged.length > 0) lane.readProblem = await problemOf(() => this.#check(lane))
      await this.#cluster.pause(lane.reading === undefined ? WRITE_PAUSE_MS : READ_PAUSE_MS)
    }
  }

  async #check(lane: Lane): Promise<void> {
    const { partition } = lane
    const expected = [...lane.acknowledged]
    const options = { startAt: 'earliest', maxWaitMs: POLL_MS, lane: `probe-${partition}` } as const
    const consumer = new Consumer(this.#cluster, options)
    const endOffset = await consumer.offset(PROBE_TOPIC, partition, 'latest')
    await consumer.assign([{ topic: PROBE_TOPIC, partition }])
    const values = new Set<string>()
    while (consumer.positions()[0]!.offset < endOffset) {
      if (!this.#isActive) return
      for (const { value } of await consumer.poll()) values.add(String(value))
    }
    // A deposed leader may report an old end offset, so the records past it are not yet lost.
    const missing = expected.filter(({ value }) => !values.has(value))
    const lost = missing.filter(({ offset }) => offset < endOffset).length
    lane.reading = { found: expected.length - missing.length, lost, isShort: lost < missing.length }
  }

  async #deleteTopic(): Promise<void> {
    const { timeoutMs } = this.#cluster.options
    const topics = [{ name: PROBE_TOPIC, topicId: ZERO_UUID }]
    const body = { topics, topicNames: [PROBE_TOPIC], timeoutMs }
    await this.#cluster.askAny(deleteTopics, () => body)
  }
}

/** Returns the message of an error that a cluster with faults causes. Any other is a bug. */
async function problemOf(work: () => Promise<unknown>): Promise<string | undefined> {
  try {
    await work()
    return undefined
  } catch (error) {
    if (error instanceof KafkaError || error instanceof ClientError) return error.message
    throw error
  }
}
