import { StorageError } from '../../../base/errors.ts'
import type { LastOfProducer } from '../compaction/batch-cleaner.ts'
import type { CleanableSegments } from '../compaction/cleaner.ts'
import type { LogState } from '../state/log-state.ts'
import type { DelayedRemovals } from './delayed-removals.ts'
import type { LogWriter } from './log-writer.ts'
import { discard, prepareReplacement, Replacement, swapIn } from './replacement.ts'
import type { RetentionPolicy } from './retention-policy.ts'

/** Gives the cleaner (compaction/cleaner.ts) or a repair its access to a log's closed segments. */
export function segmentReplacer(
  purpose: 'compaction' | 'repair',
  state: LogState,
  { work, syncer }: LogWriter,
  retention: RetentionPolicy,
  removals: DelayedRemovals,
): CleanableSegments {
  return {
    cleanableLimit: () => retention.cleanableLimit(),
    closedSegments: () => (work.isClosed ? [] : state.segmentsFrom().slice(0, -1)),
    expiryStepOf: (segment) => retention.expiryStepOf(segment),
    producersExpiredToMs: () => state.shared.producersExpiredToMs(),
    lastOfProducers() {
      const producers = state.producers.copy()
      const get = (producerId: number): LastOfProducer | undefined => {
        const found = producers.get(producerId)
        if (found === undefined) return undefined
        const { epoch: producerEpoch, isSequenceUnknown, batches } = found
        // A batch above the high watermark can still be truncated.
        const last =
          batches.findLast((one) => one.lastOffset < retention.highWatermark) ?? found.last
        return { producerEpoch, isSequenceUnknown, lastDataOffset: last?.lastOffset ?? -1 }
      }
      return { get }
    },
    startCleaned(baseOffset) {
      if (work.isClosed) throw new StorageError('ENOENT', state.directory, { text: 'compact' })
      return new Replacement(state, baseOffset)
    },
    reportCorrupt(segment) {
      const found = state.segmentAt(segment.baseOffset)
      if (found === segment) state.integrity.suspect(found)
    },
    replace: (replaced, cleaned, cuts) =>
      work.lock.run(async () => {
        let isReady = false
        try {
          // Mutation test: replace-in-journal
          if (work.isUsable) await work.syncLock.run(() => syncer.leaveJournal())
          const mayReplace = purpose === 'repair' || retention.allowsCompaction
          // Mutation test: compact-truncated-log
          const isAsRead = state.rewrites.cuts === cuts && mayReplace
          const isFree = work.isUsable && !work.isCopying
          isReady = isFree && isAsRead && (await prepareReplacement(state, replaced, cleaned))
        } finally {
          if (!isReady) await discard(state, cleaned)
        }
        if (!isReady) return false
        state.rewrites.announce(purpose)
        try {
          await swapIn(state, replaced, cleaned, (path) => removals.add(path))
        } catch (error) {
          work.fail(error) // It is no longer known which files make up the log.
          throw error
        }
        return true
      }),
    discardCleaned: (cleaned) => discard(state, cleaned),
  }
}
