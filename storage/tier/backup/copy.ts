/**
 * Copies the records of one partition for a backup, between the offsets that the backup has chosen.
 * A tiered partition brings its tier up to date and adds the rest. Any other partition extends its
 * copy in the previous backup.
 *
 * Invariants: the copy has every record that the partition had at the cut, and no batch that had
 * been deleted by then. An object that it shares with a tier or a backup is known to exist.
 */
import { isObjectError } from '../../../base/object-store.ts'
import type { BackupPin } from '../../log/partition-log.ts'
import { continues } from '../agreement.ts'
import {
  copyDirectory,
  emptyRange,
  historyOf,
  type PartitionCopy,
  type StoredRange,
  tierDirectory,
} from '../format.ts'
import { type RepairDeps, repair } from '../repair.ts'
import { Scrubber } from '../scrubber.ts'
import { type NewObject, StoredLog } from '../stored-log.ts'
import type { Tiering } from '../tiering.ts'
import { checkCurrent, Superseded, storedBytesFrom, type Upload, uploadObject } from '../upload.ts'

/** A failed copy repeats at most this many uploads. */
const CHECKPOINT_OBJECTS = 64
/** An upload mostly waits for the store, so a partition has several in flight. */
const OVERLAPPING_UPLOADS = 3

export interface CopyJob extends RepairDeps {
  readonly namespace: string
  readonly tiering: Tiering
  /** The partition's first offset and its tier at the cut. Both may have advanced since. */
  readonly earliestOffset: number
  readonly tierAtCut: StoredRange | undefined
  readonly endOffset: number
  /** Keeps the local records that `tierAtCut` lacks. The copy advances it. */
  readonly pin: BackupPin
  /** The last range that was passed to `onStored`, for this backup or the previous one. */
  readonly previous: StoredRange | undefined
  /** The offsets at which sampling has found damage in the tier or in the previous copy. */
  readonly suspectOffsets: readonly number[]
  /** How many of the shared blocks are read, to find objects that exist but cannot be used. */
  readonly sampledBlocks: number
  readonly nowMs: number
  /** Receives the range of the objects that belong only to backups. */
  onStored(range: StoredRange): void
  /** Counts uploaded records. Throws Superseded if nobody waits for the result any more. */
  onProgress(sizeBytes: number): void
  /** Reports records that neither the store nor the local log can supply. */
  onLoss(message: string): void
}

export async function copyPartition(job: CopyJob): Promise<PartitionCopy> {
  const { namespace, earliestOffset, endOffset } = job
  const { term } = job.tiering
  const tier = term.log.config.tier === undefined ? job.tierAtCut : await updatedTier(job)
  const base = tier === undefined ? await intactPrevious(job) : undefined
  const own = await copyLocal(job, tier, base).catch((error: unknown) => {
    if (base === undefined || !isObjectError(error)) throw error
    return copyLocal(job, tier, undefined)
  })
  const parts = [
    { directory: tierDirectory(namespace, term.topicId, term.index), ...(tier ?? emptyRange(0)) },
    { directory: copyDirectory(namespace, term.topicId, term.index), ...own },
  ].filter(({ manifest, startOffset }) => manifest !== '' && startOffset < endOffset)
  const startOffset = parts[0]?.startOffset ?? endOffset
  return {
    startOffset,
    earliestOffset: Math.min(Math.max(earliestOffset, startOffset), endOffset),
    endOffset,
    sizeBytes: parts.reduce((sum, part) => sum + part.sizeBytes, 0),
    oldestTimestampMs: parts[0]?.oldest.maxTimestampMs ?? -1,
    parts: parts.map(({ directory, manifest }) => ({ directory, manifest })),
  }
}

/** Uploads the tier's waiting records, and returns the range that the backup can use. */
async function updatedTier(job: CopyJob): Promise<StoredRange | undefined> {
  const { tiering, uploads, earliestOffset, onProgress } = job
  const { term } = tiering
  const upTo = Math.min(job.endOffset, term.lastStableOffset())
  const current = () => term.pointer()?.range
  const isOutdated = (range = emptyRange(-1)) =>
    range.endOffset < upTo || range.startOffset < earliestOffset
  for (let isChanged = true; isChanged && isOutdated(current());) {
    const before = current()?.sizeBytes ?? 0
    isChanged = await uploads
      .run(() => tiering.step(upTo))
      .catch((error: unknown) => {
        // A deletion has overtaken the upload. The pin has kept the records that the tier lacks.
        if (error instanceof Superseded) return false
        throw error
      })
    onProgress(Math.max(0, (current()?.sizeBytes ?? 0) - before))
  }
  const directory = tierDirectory(job.namespace, term.topicId, term.index)
  for (;;) {
    checkCurrent(term)
    const now = current()
    // The sweep keeps the objects of the older range until the backup has ended.
    const range = now?.manifest && now.startOffset <= earliestOffset ? now : job.tierAtCut
    if (range === undefined) return undefined
    const { damages } = await repaired(job, directory, range)
    if (damages.length > 0 && range === now && (await tiering.rebuildManifest())) continue
    for (const { offset, message } of damages) if (offset < job.endOffset) job.onLoss(message)
    return range
  }
}

/** Inspects a range and repairs it as far as the local log allows. */
async function repaired(job: CopyJob, directory: string, range: StoredRange): Promise<Scrubber> {
  const { term } = job.tiering
  const { topic, index } = term
  const pointer = { earliestOffset: job.earliestOffset, range }
  const scrubber = new Scrubber(job, {
    topic,
    index,
    directory: () => directory,
    pointer: () => pointer,
  })
  for (const offset of job.suspectOffsets) await scrubber.scrub(offset)
  await scrubber.sampleBlocks(job.sampledBlocks)
  do {
    job.onProgress(0)
    await scrubber.inspect()
  } while (await repair(job, term, scrubber))
  return scrubber
}

/** Returns the previous copy if the new one can be built on it. */
async function intactPrevious(job: CopyJob): Promise<StoredRange | undefined> {
  const { previous, earliestOffset } = job
  const { topicId, index, log } = job.tiering.term
  if (previous === undefined || !canExtend(job)) return undefined
  const scrubber = await repaired(job, copyDirectory(job.namespace, topicId, index), previous)
  if (scrubber.damages.length > 0) return undefined
  if (!log.mayHaveGaps) return previous
  // A value that compaction has removed must leave the store with the last earlier backup.
  let { startOffset, sizeBytes } = previous
  for await (const one of scrubber.storedLog().objects((it) => it.startOffset < earliestOffset)) {
    if (one.endOffset > earliestOffset && log.config.isCompacted) return undefined
    startOffset = one.endOffset
    sizeBytes -= one.sizeBytes
  }
  const localBytes = storedBytesFrom(log, startOffset) - storedBytesFrom(log, previous.endOffset)
  // Mutation test: extend-past-compaction
  if (localBytes !== sizeBytes) return undefined
  return previous
}

async function copyLocal(
  job: CopyJob,
  tier: StoredRange | undefined,
  previous: StoredRange | undefined,
): Promise<StoredRange> {
  const { bucket, uploads, earliestOffset, endOffset: upTo, pin, nowMs } = job
  const { term } = job.tiering
  const directory = copyDirectory(job.namespace, term.topicId, term.index)
  const writer = { leaderEpoch: term.leaderEpoch, version: 0, history: historyOf('') }
  let range = previous ?? emptyRange(0)
  let added: NewObject[] = []
  const stored = () => new StoredLog(bucket, directory, range.manifest)
  let first = await uploads.run(() => stored().trimFirst(earliestOffset, writer))
  const store = async () => {
    range = await stored().rewrite({ writer, earliestOffset, added, first })
    added = []
    first = undefined
  }
  let offset = Math.max((tier ?? range).endOffset, earliestOffset)
  if (tier !== undefined && offset < pin.offset) {
    job.onLoss(`The offsets ${offset} to ${pin.offset - 1} are neither in the tier nor in the log`)
    offset = pin.offset
  }
  const upload = { term, directory, writer, fromOffset: offset, upTo, nowMs }
  for await (const object of uploadAll(job, upload)) {
    added.push(object)
    job.onProgress(object.span.sizeBytes)
    if (added.length < CHECKPOINT_OBJECTS) continue
    await store()
    job.onStored(range)
    pin.offset = object.span.endOffset
  }
  if (added.length > 0 || first || range.oldest.endOffset <= earliestOffset) await store()
  job.onStored(range)
  return range
}

/** Yields the stored objects of a range in order. No upload is in flight once it has ended. */
async function* uploadAll(job: CopyJob, upload: Upload): AsyncGenerator<NewObject> {
  const inFlight: Promise<NewObject | undefined>[] = []
  /** Resolves with the offset of the next object, or with `upTo` if none can follow. */
  const start = (fromOffset: number) =>
    new Promise<number>((onRead) => {
      const uploading = job.uploads.run(() => {
        job.onProgress(0)
        return uploadObject(job.bucket, { ...upload, fromOffset, onRead })
      })
      inFlight.push(uploading)
      const stop = () => onRead(upload.upTo)
      uploading.then(stop, stop)
    })
  try {
    for (let offset = upload.fromOffset; offset < upload.upTo || inFlight.length > 0;) {
      if (offset < upload.upTo && inFlight.length < OVERLAPPING_UPLOADS) {
        offset = await start(offset)
        continue
      }
      const object = await inFlight.shift()
      if (object !== undefined) yield object
    }
  } finally {
    await Promise.allSettled(inFlight)
  }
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
  return previous.endOffset > log.logStartOffset && continues(log, previous)
}
