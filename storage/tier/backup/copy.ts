/**
 * Copies the records of one partition for a backup, up to the end that the backup has chosen. A
 * tiered partition brings its tier up to date and adds the rest. Any other partition extends its
 * copy in the previous backup.
 */
import { isDamage } from '../../../base/object-store.ts'
import type { Slots } from '../../log/concurrency.ts'
import { continues } from '../agreement.ts'
import type { Bucket } from '../bucket.ts'
import {
  copyDirectory,
  emptyRange,
  historyOf,
  type PartitionCopy,
  type StoredRange,
  tierDirectory,
} from '../format.ts'
import { type NewObject, StoredLog } from '../stored-log.ts'
import type { Tiering } from '../tiering.ts'
import { checkCurrent, Superseded, uploadObject } from '../upload.ts'

/** A compacted log is copied afresh once its copy is this many times larger. */
const GROWTH_MAX = 2
/** A failed copy repeats at most this many uploads. */
const CHECKPOINT_OBJECTS = 64

export interface CopyJob {
  readonly clusterId: string
  readonly bucket: Bucket
  readonly uploads: Slots
  /** Compaction of its log must have been paused since `endOffset` was chosen. */
  readonly tiering: Tiering
  readonly earliestOffset: number
  readonly endOffset: number
  /** The last range that was passed to `onStored`, for this backup or the previous one. */
  readonly previous: StoredRange | undefined
  readonly nowMs: number
  /** Receives the range of the objects that belong only to backups. */
  onStored(range: StoredRange): void
  /** Counts uploaded records. Throws Superseded if nobody waits for the result any more. */
  onProgress(sizeBytes: number): void
}

/** The copy starts after `job.earliestOffset` if records were deleted meanwhile. */
export async function copyPartition(job: CopyJob): Promise<PartitionCopy> {
  const { clusterId, endOffset } = job
  const { term } = job.tiering
  if (term.log.config.tier !== undefined) await updateTier(job)
  checkCurrent(term)
  const pointer = term.pointer()
  const tier = pointer?.range.manifest ? pointer.range : undefined
  const base = tier === undefined && canExtend(job) ? job.previous : undefined
  const own = await copyLocal(job, tier, base).catch((error: unknown) => {
    if (base === undefined || !isDamage(error)) throw error
    return copyLocal(job, tier, undefined)
  })
  const parts = [
    { directory: tierDirectory(clusterId, term.topicId, term.index), ...(tier ?? emptyRange(0)) },
    { directory: copyDirectory(clusterId, term.topicId, term.index), ...own },
  ].filter(({ manifest, startOffset }) => manifest !== '' && startOffset < endOffset)
  const startOffset = parts[0]?.startOffset ?? endOffset
  return {
    startOffset,
    earliestOffset: Math.min(Math.max(job.earliestOffset, startOffset), endOffset),
    endOffset,
    sizeBytes: parts.reduce((sum, part) => sum + part.sizeBytes, 0),
    oldestTimestampMs: parts[0]?.oldest.maxTimestampMs ?? -1,
    parts: parts.map(({ directory, manifest }) => ({ directory, manifest })),
  }
}

async function updateTier({ tiering, uploads, endOffset, onProgress }: CopyJob): Promise<void> {
  const { term } = tiering
  const upTo = Math.min(endOffset, term.lastStableOffset())
  const sizeBytes = () => term.pointer()?.range.sizeBytes ?? 0
  for (let isChanged = true; isChanged && (term.pointer()?.range.endOffset ?? -1) < upTo; ) {
    const before = sizeBytes()
    isChanged = await uploads.run(() => tiering.step(upTo))
    onProgress(Math.max(0, sizeBytes() - before))
  }
}

async function copyLocal(
  job: CopyJob,
  tier: StoredRange | undefined,
  previous: StoredRange | undefined,
): Promise<StoredRange> {
  const { bucket, earliestOffset, endOffset: upTo, nowMs } = job
  const { term } = job.tiering
  const directory = copyDirectory(job.clusterId, term.topicId, term.index)
  const writer = { leaderEpoch: term.leaderEpoch, version: 0, history: historyOf('') }
  let range = previous ?? emptyRange(0)
  let added: NewObject[] = []
  const store = async () => {
    const stored = new StoredLog(bucket, directory, range.manifest)
    range = await stored.rewrite({ writer, earliestOffset, added })
    added = []
  }
  for (let offset = (tier ?? range).endOffset; offset < upTo; ) {
    const object = await job.uploads.run(() => {
      job.onProgress(0)
      if (offset < term.log.logStartOffset) {
        if (term.pointer()?.range.manifest && term.pointer()?.range !== tier) {
          throw new Superseded('the records have moved to the tier')
        }
        // A manifest has no gaps, so the copy starts again at the start of the log.
        range = emptyRange(0)
        added = []
        offset = term.log.logStartOffset
      }
      return uploadObject(bucket, { term, directory, writer, fromOffset: offset, upTo, nowMs })
    })
    if (object === undefined) break
    added.push(object)
    offset = object.span.endOffset
    job.onProgress(object.span.sizeBytes)
    if (added.length < CHECKPOINT_OBJECTS) continue
    await store()
    job.onStored(range)
  }
  if (added.length > 0 || range.oldest.endOffset <= earliestOffset) await store()
  job.onStored(range)
  return range
}

/** The previous copy is treated like a follower that returns. */
export function canExtend(
  job: Pick<CopyJob, 'previous' | 'earliestOffset' | 'endOffset' | 'tiering'>,
): boolean {
  const { previous, endOffset } = job
  const { log } = job.tiering.term
  if (!previous?.manifest || previous.endOffset > endOffset) return false
  // While the topic was tiered, the copy had only the records after the tier.
  if (previous.startOffset > job.earliestOffset) return false
  // An unclean election may have replaced records that retention has since deleted locally.
  if (previous.endOffset <= log.logStartOffset || !continues(log, previous)) return false
  // Without the tombstones that compaction has removed since, deleted keys would return.
  // Mutation test: extend-past-tombstones
  if (log.tombstones.from > previous.endOffset) return false
  return !log.config.isCompacted || previous.sizeBytes <= GROWTH_MAX * log.sizeBytes()
}
