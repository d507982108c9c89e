/** Generates load while nodes restart, with one producer and a one-member consumer group. */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { until } from '../../base/testing/until.ts'
import { Traffic } from '../../cli/traffic/traffic.ts'
import { Cluster } from '../../libraries/client/cluster.ts'

const PARTITIONS = [0, 1, 2, 3, 4, 5]
/** Records per second in each partition. */
const RATE = 900
const VALUE = Buffer.alloc(1000, '.')
/** The limit of in-flight sends per partition, so that an overloaded cluster is loaded evenly. */
const SENDS_MAX = 64
const DRAIN_MS = 120_000
/** Reading gets time in proportion to the records, because a slow run leaves more of them. */
const READ_MS_PER_RECORD = 0.1

export interface LoadResult {
  readonly sent: number
  readonly failures: readonly string[]
  readonly longestSendMs: number
  readonly lost: number
  readonly doubled: number
  /** The number of records that the consumer group did not receive. */
  readonly unseen: number
  readonly megabytesPerSecond: number
}

export class Load {
  readonly #topic: string
  readonly #traffic: Traffic
  #startedMs = 0
  #isStopping = false

  constructor(bootstrap: readonly string[], topic: string) {
    const options = { bootstrap, clientId: 'deploy-check', timeoutMs: 30_000 }
    this.#topic = topic
    this.#traffic = new Traffic(new Cluster({ network: realNetwork, clock: realClock }, options), {
      topic,
      partitions: PARTITIONS.length,
      rate: RATE,
      sendsMax: SENDS_MAX,
      deliveryTimeoutMs: DRAIN_MS,
      recordOf: () => ({ value: VALUE }),
    })
  }

  /** Records that were acknowledged so far, by partition. */
  get acknowledged(): number[] {
    return PARTITIONS.map((partition) => this.#traffic.tally.ackedIn(partition))
  }

  async start(): Promise<void> {
    const shape = { partitions: PARTITIONS.length, replicationFactor: 3 }
    await this.#traffic.client.admin.createTopics([this.#topic], shape)
    this.#startedMs = performance.now()
    this.#traffic.produce(() => !this.#isStopping)
    this.#traffic.consume(`${this.#topic}-readers`)
  }

  /** Returns the longest gap between a partition's acknowledgements since the previous call. */
  takePauseMs(): number {
    return this.#traffic.takePauseMs()
  }

  /** Ends the load, reads the topic from the start, and closes. */
  async stop(): Promise<LoadResult> {
    const traffic = this.#traffic
    const { tally } = traffic
    const tookSeconds = (performance.now() - this.#startedMs) / 1000
    this.#isStopping = true
    try {
      await until('the last sends', () => !traffic.isSending, { timeoutMs: 2 * DRAIN_MS })
      const readMs = DRAIN_MS + Math.round(tally.acked * READ_MS_PER_RECORD)
      const problems = await Promise.all(PARTITIONS.map((one) => traffic.audit(one, readMs)))
      // A timeout is reported through `unseen`.
      await until('the group', () => tally.lag === 0, { timeoutMs: DRAIN_MS }).catch(() => {})
      return {
        sent: tally.acked,
        failures: [traffic.firstFailure, ...problems].filter((one) => one !== undefined),
        longestSendMs: Math.round(traffic.longestSendMs),
        // The cluster is whole again, so a log that ends early has lost its last records. A
        // partition that could not be read counts as a failure instead.
        lost: [...tally.audits].reduce(
          (sum, [one, { found }]) => sum + tally.ackedIn(one) - found,
          0,
        ),
        doubled: tally.duplicated,
        unseen: tally.lag,
        megabytesPerSecond: (tally.acked * VALUE.length) / 1e6 / tookSeconds,
      }
    } finally {
      await traffic.close()
    }
  }
}
