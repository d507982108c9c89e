/** A small service beside the churn, with an idempotent producer and a consumer group. */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { Traffic } from '../../../cli/traffic/traffic.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'

const TOPIC = 'service'
const PARTITIONS = 3
const RECORDS_PER_SECOND = 30
const TIMEOUT_MS = 30_000
const POLL_MS = 50
const VALUE = Buffer.alloc(100, 'service')

export class Service {
  readonly cluster: Cluster
  readonly traffic: Traffic
  #isProducing = true
  /** The send times of the measured records that the group has not consumed yet. */
  readonly #sentMs = new Map<number, number>()
  readonly #latenciesMs: number[] = []

  constructor(bootstrap: readonly string[]) {
    this.cluster = new Cluster(
      { network: realNetwork, clock: realClock },
      { bootstrap, clientId: 'service', timeoutMs: TIMEOUT_MS },
    )
    this.traffic = new Traffic(this.cluster, {
      topic: TOPIC,
      partitions: PARTITIONS,
      rate: RECORDS_PER_SECOND,
      sendsMax: Number.POSITIVE_INFINITY,
      deliveryTimeoutMs: 120_000,
      recordOf: (number) => {
        this.#sentMs.set(number, performance.now())
        return { value: VALUE }
      },
      onConsumed: (number) => {
        const sentMs = this.#sentMs.get(number)
        if (this.#sentMs.delete(number)) this.#latenciesMs.push(performance.now() - sentMs!)
      },
    })
  }

  async createTopic(): Promise<void> {
    await this.traffic.client.admin.createTopics([TOPIC], { partitions: PARTITIONS })
  }

  /** Returns whether the service wrote to every partition, consumed and committed in time. */
  async start(group: string): Promise<boolean> {
    const { lanes, tally, client } = this.traffic
    this.traffic.consume(group)
    this.traffic.produce(() => this.#isProducing)
    const hasCommitted = () =>
      client.admin.listGroupOffsets(group).then(
        (offsets) => offsets.length > 0,
        () => false,
      )
    return this.#waitFor(async () => {
      return lanes.every((_, at) => tally.ackedIn(at) > 0) && tally.consumed > 0 && hasCommitted()
    })
  }

  /** Stops producing, lets the group catch up, and reads the topic again to find lost records. */
  async audit(): Promise<void> {
    const { traffic } = this
    this.#isProducing = false
    await this.#waitFor(async () => !traffic.isSending && traffic.tally.lag === 0)
    await Promise.all(traffic.lanes.map((_, at) => traffic.audit(at, TIMEOUT_MS)))
  }

  /** Starts a new measurement of the latency. */
  measure(): void {
    this.#sentMs.clear()
    this.#latenciesMs.length = 0
  }

  /** The time from the send to the handler. A record that is still missing counts with its age. */
  latencyMs(quantile: number): number {
    const ages = [...this.#sentMs.values()].map((sentMs) => performance.now() - sentMs)
    const sorted = Float64Array.from([...this.#latenciesMs, ...ages]).sort()
    return sorted[Math.ceil(quantile * sorted.length) - 1] ?? Number.NaN
  }

  async #waitFor(isTrue: () => Promise<boolean>): Promise<boolean> {
    const deadlineMs = performance.now() + 2 * TIMEOUT_MS
    while (!(await isTrue())) {
      if (performance.now() > deadlineMs) return false
      await this.cluster.pause(POLL_MS)
    }
    return true
  }
}
