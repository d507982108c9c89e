/** The parts of a segment that `segment-indexes.ts` needs to save, load and rebuild its indexes. */
import type { Disk } from '../../base/disk.ts'
import type { LogFile, LogShared } from '../files/shared-resources.ts'
import type { LogProbe } from '../probe.ts'
import type { AbortedEntry } from '../producers/transaction-index.ts'
import type { OffsetIndex } from './offset-index.ts'
import type { TimeIndex } from './time-index.ts'

/** Implemented by `Segment`, where the members are documented. */
export interface IndexedSegment {
  readonly baseOffset: number
  readonly stem: string
  readonly file: LogFile
  readonly writtenBytes: number
  readonly isSealed: boolean
  readonly mayLackAborts: boolean
  readonly saved: Record<
    'index' | 'indexCrc' | 'time' | 'timeCrc' | 'aborted' | 'abortedCrc' | 'logBytes',
    number
  >
  nextOffset: number
  maxTimestampMs: number
  maxTimestampOffset: number
  bytesSinceIndexEntry: number
  hasGaps: boolean
  areGapsSaved: boolean
  areGapsDurable: boolean
  areIndexesDurable: boolean
  needsRebuild: boolean
  index: OffsetIndex | undefined
  timeIndex: TimeIndex | undefined
  aborted: AbortedEntry[] | undefined
  countSinceLastEntry(): void
  continues(source: Uint8Array, at: number, position: number, expected: number): boolean
  note(
    position: number,
    batchBytes: number,
    lastOffset: number,
    maxTimestampMs: number,
    indexIntervalBytes: number,
  ): void
}

export interface SegmentDeps {
  readonly disk: Disk
  readonly probe: LogProbe
  readonly shared: LogShared
  readonly log: { readonly mayHaveGaps: boolean }
}
