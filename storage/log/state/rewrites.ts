import type { Segment } from '../segment/segment.ts'

/** Tracks changes to a log's existing records, which invalidate what was read before them. */
export class Rewrites {
  /** The number of truncations and repairs. Data read before one may be of a divergent history. */
  cuts = 0
  /** The number of times that a segment has replaced others. */
  compactions = 0
  /** The replacement segments that are being written, by compaction or by a repair. */
  openReplacements = 0
  /** The segments whose files a replacement is renaming. They are gone once it has finished. */
  swappedOut: readonly Segment[] = []

  /** Must be called before readers can see the change. */
  announce(kind: 'truncation' | 'compaction' | 'repair'): void {
    if (kind !== 'compaction') this.cuts++
    if (kind !== 'truncation') this.compactions++
  }

  countReplacement(change: 1 | -1): void {
    this.openReplacements += change
  }

  swapOut(segments: readonly Segment[]): void {
    this.swappedOut = segments
  }
}
