/**
 * Counts the unfinished jobs of a partition by key. A share-partition that is in use knows the keys
 * as far as it has scanned. The rest of the log is read, and compared with the stored state.
 */
import type { Clock } from '../../../../base/clock.ts'
import { nextTurn } from '../../../../base/slices.ts'
import { NONE, NOT_LEADER_OR_FOLLOWER } from '../../../../base/wire/errors.ts'
import { keyIdOf } from '../../../../base/wire/queue/key-id.ts'
import { KeyCounts } from '../leader/key-counts.ts'
import type { LedPartition } from '../leader/led-partition.ts'
import { readBatches, type ShareReplica } from '../leader/log-reader.ts'
import type { Progress } from './progress.ts'

export interface BacklogSource {
  readonly clock: Clock
  readonly replica: ShareReplica
  readonly progress: Progress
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

async function count(source: BacklogSource, counts: KeyCounts, untilMs: number) {
  const { clock, replica, progress, led } = source
  const endOffset = replica.reads.readLimit('committed')
  let offset = led?.state?.countKeys(counts) ? led.inFlight!.endOffset : progress.startOffset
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
        if (own < offset || progress.isFinished(own, keyId)) continue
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
