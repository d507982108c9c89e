/**
 * Counts the unfinished jobs of a partition by key. A share-partition that is in use knows the keys
 * as far as it has scanned. The rest of the log is read, and compared with the stored state. A job
 * that is cancelled, or has its outcome, is not counted.
 */
import type { Clock } from '../../../../base/clock.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { NONE, NOT_LEADER_OR_FOLLOWER } from '../../../../base/wire/errors.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import { KeyCounts } from '../leader/key-counts.ts'
import type { LedPartition } from '../leader/led-partition.ts'
import { readBatches, type ShareReplica } from '../leader/log-reader.ts'
import type { Endings } from './endings.ts'
import type { Progress } from './progress.ts'

export interface BacklogSource {
  readonly clock: Clock
  readonly replica: ShareReplica
  readonly progress: Progress
  readonly endings: Endings
  readonly led: LedPartition | undefined
}

const LONGEST_MAX = 100
/** A list of the longest backlogs reads the log for at most this long. */
const LISTING_MS = 3000

/** Returns an error code if the log cannot be read. */
export async function countKey(source: BacklogSource, key: Buffer) {
  const counts = new KeyCounts(keyIdOf(key))
  const end = await count(source, counts, Number.POSITIVE_INFINITY)
  if (typeof end === 'number') return end
  return { keys: counts.longest(1).map((one) => ({ ...one, key })), areKeysCounted: true }
}

/**
 * Counts the jobs of all keys, or those of one below an offset, as they are during the call.
 * Returns an error code if the log cannot be read.
 */
export async function countAll(source: BacklogSource, keyId?: number, belowOffset?: number) {
  const counts = new KeyCounts(keyId)
  const end = await count(source, counts, Number.POSITIVE_INFINITY, belowOffset)
  return typeof end === 'number' ? end : counts.total
}

/**
 * Corrects the counts of a group's stored state, which has the cancelled jobs until the group
 * passes them. Returns an error code if the log cannot be read.
 */
export async function withoutCancelled(
  source: BacklogSource,
  stored: { readonly queued: number; readonly running: number; readonly retrying: number },
): Promise<typeof stored | number> {
  const { clock, replica, progress, endings } = source
  const { jobs, keys } = endings.cancellations
  if (keys.size > 0 && stored.queued > 0) {
    // A job that has just become due must be counted before it is replicated.
    const unread = replica.logEndOffset - replica.reads.readLimit('uncommitted')
    const total = await countAll(source)
    if (typeof total === 'number') return total
    const { waiting, running, retrying } = total
    const queued = Math.min(stored.queued, waiting + running + retrying + unread)
    return { queued, running, retrying }
  }
  const counts = { ...stored }
  for (const [offset, keyId] of jobs) {
    if (offset < replica.earliestOffset || progress.isFinished(offset, keyId)) continue
    const state = progress.stateOf(offset, clock.nowMs())
    counts.queued--
    if (state !== 'waiting') counts[state]--
  }
  return counts
}

/** Returns an error code if the log cannot be read. */
export async function longestBacklogs(source: BacklogSource, keyCount: number) {
  const counts = new KeyCounts()
  const end = await count(source, counts, source.clock.monotonicMs() + LISTING_MS)
  if (typeof end === 'number') return end
  const keys = []
  for (const one of counts.longest(Math.min(keyCount, LONGEST_MAX))) {
    const batches = await read(source.replica, one.offset)
    if (typeof batches === 'number') return batches
    const batch = batches.find(({ lastOffset }) => lastOffset >= one.offset)
    const record = batch?.records()?.find(({ offset }) => offset === one.offset)
    if (record !== undefined) keys.push({ ...one, key: record.key })
  }
  return { keys, areKeysCounted: end === 'complete' }
}

async function count(
  source: BacklogSource,
  counts: KeyCounts,
  untilMs: number,
  belowOffset = Number.POSITIVE_INFINITY,
) {
  const { clock, replica, progress, endings, led } = source
  const endOffset = Math.min(belowOffset, replica.reads.readLimit('committed'))
  const { jobs, keys } = endings.cancellations
  // A cancellation that follows this call must not change the count.
  const bounds = new Map(
    counts.keyId === undefined ? keys : [[counts.keyId, keys.get(counts.keyId) ?? 0]],
  )
  const leftOut = {
    keyIds: new Set(jobs.values()),
    isLeftOut: (offset: number, keyId: number) =>
      offset >= belowOffset || endings.hasEnded(offset, keyId),
  }
  if (belowOffset < (led?.inFlight?.endOffset ?? 0)) leftOut.keyIds.add(counts.keyId!)
  const isInUse = led?.state?.countKeys(counts, leftOut)
  let offset = isInUse ? led!.inFlight!.endOffset : progress.startOffset
  for (;;) {
    offset = Math.max(offset, replica.earliestOffset)
    if (offset >= endOffset) return 'complete'
    if (clock.monotonicMs() >= untilMs) return 'partial'
    const batches = await read(replica, offset)
    if (typeof batches === 'number') return batches
    const nowMs = clock.nowMs()
    for (const batch of batches) {
      const { offsets, ids } = batch.keys()
      for (let at = 0; at < offsets.length; at++) {
        const [own, keyId] = [offsets[at]!, ids[at]!]
        if (own < offset || own >= belowOffset || progress.isFinished(own, keyId)) continue
        if (own < (bounds.get(keyId) ?? 0) || jobs.has(own)) continue
        counts.add(keyId, own, progress.stateOf(own, nowMs))
      }
      offset = batch.lastOffset + 1
    }
    await nextTurn(clock)
  }
}

function read(replica: ShareReplica, offset: number) {
  if (replica.reads.checkReader(-1) !== NONE) return NOT_LEADER_OR_FOLLOWER
  return readBatches(replica, offset, 'committed')
}
