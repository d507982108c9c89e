/** Samples the bytes that producers write to the partitions that this node leads. */

import { isInternalTopic, VERIFY_PREFIX } from '../../../base/wire/topic-names.ts'
import { MINUTE_MS, Series } from './series.ts'
import type { Flow } from './throughput.ts'

export const HOT_MINUTES = 5
const HOT_BYTES_PER_SECOND = 100_000

export interface Inflow {
  readonly topic: string
  readonly partition: number
  readonly leader: number
  /** Bytes per second in each of the last minutes, newest first. A new leader has fewer. */
  readonly rates: readonly number[]
}

/** Whether a partition has received enough to be hot, whatever the others received. */
export const isBusy = ({ rates }: Inflow): boolean =>
  rates.length >= HOT_MINUTES && rates.every((rate) => rate > HOT_BYTES_PER_SECOND)

export class InflowSamples {
  readonly #nodeId: number
  #series = new Map<Flow, Series>()

  constructor(nodeId: number) {
    this.#nodeId = nodeId
  }

  sample(replicas: Iterable<Flow>, atMs: number): void {
    const known = this.#series
    this.#series = new Map()
    for (const replica of replicas) {
      if (!replica.isLeader || isInternalTopic(replica.topic)) continue
      if (replica.topic.startsWith(VERIFY_PREFIX)) continue
      const series = known.get(replica) ?? new Series(HOT_MINUTES * MINUTE_MS)
      series.add(atMs, replica.traffic.bytesIn)
      this.#series.set(replica, series)
    }
  }

  /** The topics with a partition that this node has led for at least `durationMs`. */
  ledTopics(durationMs: number): Set<string> {
    const led = [...this.#series].filter(([, { spanMs }]) => spanMs >= durationMs)
    return new Set(led.map(([{ topic }]) => topic))
  }

  /** Yields the topic of each partition that was written within the last half minute. */
  *writtenTopics(): Generator<string> {
    for (const [{ topic }, series] of this.#series) {
      if (series.latest > series.at(series.lastMs - MINUTE_MS / 2)) yield topic
    }
  }

  *inflows(): Generator<Inflow> {
    for (const [{ topic, index, isLeader }, series] of this.#series) {
      if (!isLeader) continue
      const rates: number[] = []
      for (let minute = 1; minute * MINUTE_MS <= series.spanMs; minute++) {
        const fromMs = series.lastMs - minute * MINUTE_MS
        rates.push(Math.round(series.rate(fromMs, fromMs + MINUTE_MS)))
      }
      yield { topic, partition: index, leader: this.#nodeId, rates }
    }
  }
}
