/** The inbound rates of all partitions, gathered at most once per second however many tabs ask. */
import type { Clock } from '../../base/clock.ts'
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { ThroughputOfCluster } from '../../node/health/samples/cluster-throughput.ts'
import type { NodeView } from '../../node/node-view.ts'

/** A little less than the interval of the live stream. */
const FRESH_MS = 800

export interface Rate {
  readonly recordsPerSecond: number | null
  readonly bytesPerSecond: number | null
}

const UNKNOWN: Rate = { recordsPerSecond: null, bytesPerSecond: null }
const IDLE: Rate = { recordsPerSecond: 0, bytesPerSecond: 0 }

export interface Rates {
  readonly history: ThroughputOfCluster['history']
  readonly unreachableNodes: readonly number[]
  of(topic: string, partition: PartitionImage): Rate
}

export class RateCache {
  readonly #node: Pick<NodeView, 'throughput' | 'quorum'>
  readonly #clock: Clock
  #latest: { readonly rates: Rates; readonly atMs: number } | undefined

  constructor(node: Pick<NodeView, 'throughput' | 'quorum'>, clock: Clock) {
    this.#node = node
    this.#clock = clock
  }

  async read(): Promise<Rates> {
    const latest = this.#latest
    if (latest !== undefined && this.#clock.monotonicMs() - latest.atMs < FRESH_MS) {
      return latest.rates
    }
    const { partitions, history, completeSeconds, unheard } = await this.#node.throughput.read(true)
    const known = new Map<string, Rate[]>()
    for (const { topic, partition, recordsPerSecond, bytesPerSecond } of partitions) {
      known.getOrInsert(topic, [])[partition] = { recordsPerSecond, bytesPerSecond }
    }
    const { brokers } = this.#node.quorum.image
    const isHeard = (id: number) => brokers.get(id)?.isFenced === false && !unheard.includes(id)
    const rates: Rates = {
      // The earlier traffic of a node that is down or has restarted is not known.
      history: history.slice(history.length - completeSeconds),
      unreachableNodes: unheard,
      // A leader omits its idle partitions, and those that it has not sampled yet.
      of: (topic, { index, leader }) =>
        known.get(topic)?.[index] ?? (isHeard(leader) ? IDLE : UNKNOWN),
    }
    this.#latest = { rates, atMs: this.#clock.monotonicMs() }
    return rates
  }
}
