/**
 * Timestamp lookups in the tier, for ListOffsets. The largest timestamps of pages, objects and
 * blocks lead to the record, so usually one block is read. Rejects with ObjectStoreError.
 */

import {
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  maxTimestampAt,
} from '../../base/wire/batch/batch-layout.ts'
import { eachRecord, type FoundOffset, firstInBatch } from '../log/read/time-search.ts'
import type { BlockEntry, Extent, Span } from './format.ts'
import type { TierReader } from './reader.ts'

/** The search covers at least the offsets [fromOffset, toOffset). */
export interface SearchRange {
  readonly fromOffset: number
  readonly toOffset: number
}

const overlaps = (extent: Extent, { fromOffset, toOffset }: SearchRange): boolean =>
  extent.endOffset > fromOffset && extent.startOffset < toOffset

/** Finds the first record whose timestamp is at least `timestampMs`. */
export async function searchTierTime(
  reader: TierReader,
  range: SearchRange,
  timestampMs: number,
): Promise<FoundOffset | undefined> {
  const log = reader.storedLog()
  const isWanted = (one: Extent) => overlaps(one, range) && one.maxTimestampMs >= timestampMs
  for await (const { object, entry } of log.blocks(isWanted)) {
    const bytes = await reader.access.cache.gets.run(() => log.read(object, entry))
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      if (maxTimestampAt(bytes, at) < timestampMs) continue
      const end = at + batchSizeAt(bytes, at)
      const found = firstInBatch(bytes, at, end, timestampMs, range.fromOffset)
      if (found !== undefined) return found
    }
  }
  return undefined
}

/** Finds the first record with the largest timestamp. */
export async function searchTierMaxTimestamp(
  reader: TierReader,
  range: SearchRange,
): Promise<FoundOffset | undefined> {
  const log = reader.storedLog()
  let best: FoundOffset | undefined
  const beatsBest = (timestampMs: number, offset: number) =>
    timestampMs > (best?.timestampMs ?? -1) ||
    (timestampMs === best?.timestampMs && offset < best.offset)
  // The largest timestamp of an extent may belong to a deleted record, so others are tried too.
  const visit = async <T extends Extent>(
    extents: readonly T[],
    open: (one: T) => Promise<void>,
  ) => {
    for (const one of extents.toSorted((a, b) => b.maxTimestampMs - a.maxTimestampMs)) {
      if (overlaps(one, range) && beatsBest(one.maxTimestampMs, one.startOffset)) await open(one)
    }
  }
  const openBlock = async (object: Span, entry: BlockEntry) => {
    const bytes = await reader.access.cache.gets.run(() => log.read(object, entry))
    let newestAt = -1
    const scan = (at: number) =>
      eachRecord(bytes, at, at + batchSizeAt(bytes, at), (offset, timestampMs) => {
        if (offset < range.fromOffset || !beatsBest(timestampMs, offset)) return false
        best = { offset, timestampMs, leaderEpoch: leaderEpochAt(bytes, at) }
        return false
      })
    let isFirst = true
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      if (lastOffsetAt(bytes, at) < range.fromOffset) continue
      // Only the first batch can have deleted records. The headers describe the others.
      if (isFirst) scan(at)
      else if (newestAt < 0 || maxTimestampAt(bytes, at) > maxTimestampAt(bytes, newestAt)) {
        newestAt = at
      }
      isFirst = false
    }
    if (newestAt >= 0) scan(newestAt)
  }
  const openObject = async (object: Span) =>
    visit((await log.index(object)).blocks, (entry) => openBlock(object, entry))
  const { pages, objects } = await log.manifest()
  await visit(objects, openObject)
  await visit(pages, async (page) => visit(await log.page(page), openObject))
  return best
}
