/** Measures how far a table is behind its topic, from the end offsets that fetches report. */
import type { PartitionEnd, ReadProgress } from '../fetcher.ts'

type End = Pick<PartitionEnd, 'highWatermark' | 'sentMs'>

interface Progress {
  /** The monotonic time before which all acknowledged records have been applied. */
  currentMs: number
  /** The oldest end that has not been reached. A busy partition may never reach its latest. */
  target: End | undefined
  latest: End
  offset: number
}

export class Lag {
  readonly #startMs: number
  readonly #partitions = new Map<number, Progress>()
  #count = 0

  /** The table's first load includes the records up to `startMs`. */
  constructor(startMs: number) {
    this.#startMs = startMs
  }

  onEnd(partition: number, end: End): void {
    const known = this.#partitions.get(partition)
    const progress = known ?? { currentMs: this.#startMs, target: end, latest: end, offset: 0 }
    progress.target ??= end
    progress.latest = end
    this.#partitions.set(partition, progress)
  }

  onApplied(positions: readonly ReadProgress[]): void {
    this.#count = positions.length
    for (const { partition, offset } of positions) {
      const progress = this.#partitions.get(partition)
      if (progress === undefined) continue
      progress.offset = offset
      const { target, latest } = progress
      const reached = [latest, target].find((end) => end && offset >= end.highWatermark)
      if (reached === undefined) continue
      progress.currentMs = reached.sentMs
      progress.target = reached === latest ? undefined : latest
    }
  }

  get currentMs(): number {
    if (this.#count === 0 || this.#partitions.size < this.#count) return this.#startMs
    return this.#partitions.values().reduce((ms, one) => Math.min(ms, one.currentMs), Infinity)
  }

  get offsets(): number {
    const behind = ({ latest, offset }: Progress) => Math.max(0, latest.highWatermark - offset)
    return this.#partitions.values().reduce((sum, one) => sum + behind(one), 0)
  }
}
