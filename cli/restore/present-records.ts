/** Finds the records of a partition directory that the target partition already has. */
import type { LogRecord } from '../../base/wire/batch/records.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { type ConsumedRecord, Fetcher } from '../../libraries/client/fetcher.ts'
import type { OffsetRange, StoredLog, Target } from './stored-log.ts'

/** Returns the ascending ranges in which both have the same records at the same offsets. */
export async function presentRanges(
  cluster: Cluster,
  log: StoredLog,
  to: Target,
): Promise<OffsetRange[]> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest', isolation: 'uncommitted' })
  const startOffset = await consumer.offset(to.topic, to.partition, 'earliest')
  const endOffset = await consumer.offset(to.topic, to.partition, 'latest')
  const ranges: { first: number; last: number }[] = []
  let fetched: readonly ConsumedRecord[] | undefined
  let at = 0
  let extendsRange = false
  for (const record of log.records()) {
    const { offset } = record
    if (offset < startOffset) continue
    if (offset >= endOffset) break
    if (fetched === undefined) await consumer.assign([{ ...to, offset }])
    for (fetched ??= []; ; at = 0) {
      while (at < fetched.length && fetched[at]!.offset < offset) at++
      if (at < fetched.length || consumer.positions()[0]!.offset > offset) break
      fetched = await consumer.poll()
    }
    const isPresent = isSame(record, fetched[at])
    if (isPresent && extendsRange) ranges.at(-1)!.last = offset
    else if (isPresent) ranges.push({ first: offset, last: offset })
    extendsRange = isPresent
  }
  return ranges
}

function isSame(one: LogRecord, other: ConsumedRecord | undefined): boolean {
  if (other?.offset !== one.offset || other.timestampMs !== one.timestampMs) return false
  return isEqual(one.key, other.key) && isEqual(one.value, other.value)
}

const isEqual = (one: Uint8Array | null, other: Uint8Array | null): boolean =>
  one === null || other === null ? one === other : Buffer.compare(one, other) === 0
