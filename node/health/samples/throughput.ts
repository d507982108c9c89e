/**
 * Measures the inbound rate of each partition that this node leads, and their total. Rates cover
 * the last ten seconds, or the time since this node became leader. Totals are kept for 15 minutes.
 */

import { assert } from '../../../base/assert.ts'
import { type Steps, walk } from '../../../base/slices.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'

const WINDOW_SECONDS = 10
const HISTORY_SECONDS = 15 * 60

/** A hosted partition. Its counters start at 0 and grow while this node leads it. */
export interface Flow {
  readonly topic: string
  readonly index: number
  readonly isLeader: boolean
  readonly traffic: Readonly<Record<'recordsIn' | 'controlRecordsIn' | 'bytesIn', number>>
}

export interface PartitionRate {
  readonly topic: string
  readonly partition: number
  readonly leader: number
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
}

export interface Throughput {
  readonly total: { readonly recordsPerSecond: number; readonly bytesPerSecond: number }
  readonly partitions: readonly PartitionRate[]
  /** One entry per second, oldest first. */
  readonly history: readonly Sample[]
}

export interface Sample {
  readonly atMs: number
  readonly recordsPerSecond: number
  /** The part of the rate that the cluster and stream applications write for themselves. */
  readonly internalRecordsPerSecond: number
}

/** The counters of one partition at each of the recent samples. */
interface Window {
  // These are plain arrays because typed arrays of this size are allocated off-heap, which is slow
  // with thousands of partitions.
  readonly records: number[]
  readonly bytes: number[]
}

const filled = (count: number) => new Array<number>(WINDOW_SECONDS + 1).fill(count)

class Track {
  /** Undefined while the counters are the same in all recent samples. */
  window: Window | undefined = undefined
  /** Number of recent samples that the rate covers; 0 while another node leads. */
  steps = 0
  lastSeen = 0
  recordsPerSecond = 0
  bytesPerSecond = 0
  #records = 0
  #bytes = 0
  #idleSteps = 0

  add(slot: number, records: number, bytes: number): void {
    if (records !== this.#records || bytes !== this.#bytes) {
      this.window ??= { records: filled(this.#records), bytes: filled(this.#bytes) }
      this.#records = records
      this.#bytes = bytes
      this.#idleSteps = 0
    } else if (++this.#idleSteps >= WINDOW_SECONDS) this.window = undefined
    if (this.window === undefined) return
    this.window.records[slot] = records
    this.window.bytes[slot] = bytes
  }
}

export class ThroughputMeter {
  readonly #nodeId: number
  readonly #tracks = new Map<Flow, Track>()
  /** The tracks whose rates were not 0 in the last sample. */
  #active = new Map<Flow, Track>()
  readonly #times = new Float64Array(WINDOW_SECONDS + 1)
  readonly #history: Sample[] = []
  #samples = 0

  constructor(nodeId: number) {
    this.#nodeId = nodeId
  }

  /**
   * Call once per second with all hosted partitions. Followers are sampled too, so that the first
   * second after a leader change is measured.
   */
  *sample(
    flows: Iterable<Flow>,
    monotonicMs: number,
    nowMs: number,
    isInternal = isInternalTopic,
  ): Steps<void> {
    const slot = this.#samples % this.#times.length
    this.#times[slot] = monotonicMs
    this.#samples++
    let recordsPerSecond = 0
    let internalRecordsPerSecond = 0
    let count = 0
    const active = new Map<Flow, Track>()
    yield* walk(flows, (flow) => {
      const track = this.#tracks.getOrInsertComputed(flow, () => new Track())
      const { recordsIn, controlRecordsIn, bytesIn } = flow.traffic
      track.add(slot, recordsIn - controlRecordsIn, bytesIn)
      // A partition that was absent from the last sample had counters of 0. A new track starts with
      // zeros too, so the first interval can already be measured.
      track.steps = flow.isLeader ? Math.min(track.steps + 1, WINDOW_SECONDS, this.#samples - 1) : 0
      track.lastSeen = this.#samples
      const rate = this.#rate(track, track.window?.records)
      track.recordsPerSecond = rate
      track.bytesPerSecond = this.#rate(track, track.window?.bytes)
      if (track.bytesPerSecond > 0) active.set(flow, track)
      recordsPerSecond += rate
      if (rate > 0 && isInternal(flow.topic)) internalRecordsPerSecond += rate
      count++
    })
    yield* walk(count < this.#tracks.size ? this.#tracks : [], ([flow, { lastSeen }]) => {
      if (lastSeen !== this.#samples) this.#tracks.delete(flow)
    })
    this.#active = active
    if (this.#history.length === HISTORY_SECONDS) this.#history.shift()
    this.#history.push({ atMs: nowMs, recordsPerSecond, internalRecordsPerSecond })
  }

  read(activeOnly = false): Throughput {
    const partitions: PartitionRate[] = []
    const total = { recordsPerSecond: 0, bytesPerSecond: 0 }
    for (const [flow, { recordsPerSecond, bytesPerSecond }] of activeOnly
      ? this.#active
      : this.#tracks) {
      if (!flow.isLeader) continue
      total.recordsPerSecond += recordsPerSecond
      total.bytesPerSecond += bytesPerSecond
      partitions.push({
        topic: flow.topic,
        partition: flow.index,
        leader: this.#nodeId,
        recordsPerSecond,
        bytesPerSecond,
      })
    }
    return { total, partitions, history: this.#history }
  }

  #rate({ steps }: Track, counts: readonly number[] | undefined): number {
    if (steps === 0 || counts === undefined) return 0
    const newest = (this.#samples - 1) % this.#times.length
    const oldest = (this.#samples - 1 - steps) % this.#times.length
    const seconds = (this.#times[newest]! - this.#times[oldest]!) / 1000
    assert(seconds >= 0, 'monotonic time must not decrease')
    return seconds === 0 ? 0 : (counts[newest]! - counts[oldest]!) / seconds
  }
}
