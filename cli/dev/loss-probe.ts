/**
 * Counts lost records while the user injects faults. It sends traffic to a topic of its own, and
 * keeps reading that topic from the start, so it also notices a record that disappears after it
 * was first read.
 */

import type { LossProbe as Status } from '../../http/api/diagnosis.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { problemOf, Traffic } from '../traffic/traffic.ts'

export const PROBE_TOPIC = 'odradek-fault-probe'
/** Replication follows the cluster's defaults, but nothing may remove records. */
const SETTINGS = { 'cleanup.policy': 'delete', 'retention.ms': '-1', 'retention.bytes': '-1' }
/** Records per second in each partition. */
const RATE = 5
const POLL_MS = 50
const AUDIT_PAUSE_MS = 1000
const TIMEOUT_MS = 15_000
/** How long the last records may take to be read back, before the probe gives up on them. */
const SETTLE_MS = 60_000

export class LossProbe {
  /** Resolves once the topic is deleted, or the probe is closed. */
  readonly finished: Promise<void>
  readonly #cluster: Cluster
  readonly #traffic: Traffic
  readonly #isWanted: () => boolean
  readonly #partitions: readonly number[]
  readonly #auditProblems: (string | undefined)[] = []
  #isRunning = true
  #problem: string | undefined

  /** Takes ownership of `cluster`. Writes while `isWanted`, then reads back the rest and ends. */
  constructor(cluster: Cluster, partitions: number, isWanted: () => boolean) {
    this.#cluster = cluster
    this.#isWanted = isWanted
    this.#partitions = [...Array(partitions).keys()]
    this.#traffic = new Traffic(cluster, {
      topic: PROBE_TOPIC,
      partitions,
      rate: RATE,
      sendsMax: 1,
      deliveryTimeoutMs: TIMEOUT_MS,
      recordOf: (number) => ({ value: Buffer.from(String(number)) }),
    })
    this.finished = this.#run()
  }

  get status(): Status {
    const { tally, lanes, failed } = this.#traffic
    const problems = [...lanes.map(({ problem }) => problem), ...this.#auditProblems]
    return {
      topic: PROBE_TOPIC,
      isRunning: this.#isRunning,
      acknowledged: tally.acked,
      readBack: this.#readBack,
      lost: tally.audits.size > 0 ? tally.lost : null,
      failed,
      problem: this.#problem ?? (this.#isRunning ? problems.find(Boolean) : undefined) ?? null,
    }
  }

  /** Waits until every partition holds an acknowledged record, which a fault could then lose. */
  async whenWriting(timeoutMs: number): Promise<void> {
    const { clock } = this.#cluster
    const untilMs = clock.monotonicMs() + timeoutMs
    const isReady = () => this.#partitions.every((one) => this.#traffic.tally.ackedIn(one) > 0)
    while (this.#isRunning && !isReady() && clock.monotonicMs() < untilMs) {
      await this.#cluster.pause(POLL_MS)
    }
  }

  /** Ends the probe early, and deletes its topic if the cluster does that in time. */
  async close(timeoutMs: number): Promise<void> {
    this.#isRunning = false
    const timer = this.#cluster.clock.after(timeoutMs, () => void this.#traffic.close())
    await this.finished.finally(() => timer.cancel())
  }

  get #readBack(): number {
    return [...this.#traffic.tally.audits.values()].reduce((sum, { found }) => sum + found, 0)
  }

  async #run(): Promise<void> {
    const traffic = this.#traffic
    const create = () => createTopic(this.#cluster, PROBE_TOPIC, this.#partitions.length, SETTINGS)
    do {
      this.#problem = await problemOf(create())
      if (this.#problem !== undefined) await this.#cluster.pause(AUDIT_PAUSE_MS)
    } while (this.#problem !== undefined && this.#isRunning && this.#isWanted())
    let audits: Promise<void>[] = []
    if (this.#problem === undefined) {
      traffic.produce(({ partition }) => {
        const isShort = traffic.tally.audits.get(partition!)?.isShort === true
        return this.#isRunning && (this.#isWanted() || isShort)
      })
      audits = this.#partitions.map((partition) => this.#audit(partition))
      await this.#untilSettled()
    }
    this.#isRunning = false
    await problemOf(traffic.client.admin.deleteTopics([PROBE_TOPIC]))
    await Promise.all([traffic.close(), ...audits])
  }

  async #untilSettled(): Promise<void> {
    const { clock } = this.#cluster
    const { tally } = this.#traffic
    for (let wantedMs = clock.monotonicMs(); this.#isRunning; await this.#cluster.pause(POLL_MS)) {
      if (this.#isWanted()) wantedMs = clock.monotonicMs()
      else if (!this.#traffic.isSending && this.#readBack + tally.lost === tally.acked) return
      else if (clock.monotonicMs() - wantedMs > SETTLE_MS) {
        this.#problem = 'Some records could not be read back, so the count is incomplete'
        return
      }
    }
  }

  async #audit(partition: number): Promise<void> {
    while (this.#isRunning) {
      const isEmpty = this.#traffic.tally.ackedIn(partition) === 0
      if (!isEmpty)
        this.#auditProblems[partition] = await this.#traffic.audit(partition, TIMEOUT_MS)
      await this.#cluster.pause(isEmpty ? POLL_MS : AUDIT_PAUSE_MS)
    }
  }
}
