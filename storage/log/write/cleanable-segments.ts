/** Gives the cleaner (compaction/cleaner.ts) its access to a log's segments. */
import { StorageError } from '../../../base/errors.ts'
import type { LastOfProducer } from '../compaction/batch-cleaner.ts'
import type { CleanableSegments } from '../compaction/cleaner.ts'
import type { LogState } from '../state/log-state.ts'
import type { LogWork } from './log-work.ts'
import { discard, Replacement } from './replacement.ts'

export function cleanableSegments(state: LogState, work: LogWork): CleanableSegments {
  return {
    cleanableLimit() {
      // Wait for the repair, because compaction would make lost records look like a normal gap.
      if (state.integrity.needsRepair) return state.logStartOffset
      if (state.backupPins?.size) return state.logStartOffset
      const stable = state.lastStableOffset(work.highWatermark)
      // Stay below the recovery point, because recovery expects no gaps in the range it scans.
      return Math.min(stable, state.active.baseOffset, state.savedRecoveryPoint)
    },
    closedSegments: () => (work.isClosed ? [] : state.segmentsFrom().slice(0, -1)),
    lastOfProducers() {
      const result = new Map<number, LastOfProducer>()
      for (const { producerId, epoch, last } of state.producers.values()) {
        result.set(producerId, { producerEpoch: epoch, lastDataOffset: last?.lastOffset ?? -1 })
      }
      return result
    },
    startCleaned(baseOffset) {
      if (work.isClosed) throw new StorageError('ENOENT', state.directory, 'compact')
      return new Replacement(state, baseOffset)
    },
    reportCorrupt(segment) {
      const found = state.segmentAt(segment.baseOffset)
      if (found === segment) state.integrity.suspect(found)
    },
    replace: (replaced, cleaned, cuts) => work.replace(replaced, cleaned, cuts),
    discardCleaned: (cleaned) => discard(state, cleaned),
  }
}
