/** Reads as much metadata as possible from corrupt logs. */
import { AssertionFailed } from '../../../../base/assert.ts'
import type { Disk } from '../../../../base/disk.ts'
import { CorruptionError } from '../../../../base/errors.ts'
import { decodeBatches } from '../../../../base/wire/batch/records.ts'
import type { Entry, Membership } from '../../../../raft/messages.ts'
import { ImageBuilder } from '../../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../../image/image.ts'
import { decodeRecord, type MetadataRecord, type RecordOf } from '../../image/records.ts'
import { readCheckpoint } from '../snapshot-files.ts'
import { isIntact, type LogCopy, type Position, scanLogFiles } from './log-copy.ts'
import { readLogFiles } from './log-files.ts'
import { compare, lastMembership, MergedCopies, type OffsetRange } from './merge.ts'
import { mergeSnapshots } from './snapshot-merge.ts'

export interface SalvagedMetadata extends Position {
  readonly image: MetadataImage
  readonly membership: Membership | undefined
  readonly lost: readonly OffsetRange[]
  /** Undefined if the vote is corrupt. */
  readonly voteTerm: number | undefined
}

/**
 * Merges the log of a stopped node with its quarantined logs. Records that depend on a lost one are
 * skipped. Returns undefined if the log is intact and no quarantined log is more up to date.
 */
export function salvageMetadata(disk: Disk, directory: string): SalvagedMetadata | undefined {
  const files = readLogFiles(disk, directory, { withQuarantined: true })
  const { current, quarantined } = scanLogFiles(files)
  const merged = new MergedCopies([current, ...quarantined])
  let newest = current
  for (const copy of quarantined) {
    if (compare(merged.last(copy), merged.last(newest)) > 0) newest = copy
  }
  if (newest === current && isIntact(current)) return undefined
  const log = merged.salvage(newest)
  const builder = new ImageBuilder(EMPTY_IMAGE)
  const partial = withoutEmptyTopics(log.partial?.records ?? [])
  for (const record of recordsOf(log.snapshot?.bytes, log.entries, partial)) {
    try {
      builder.replay(record)
    } catch (error) {
      // Skip a record that depends on a lost one. This is safe because the builder validates a
      // record before it changes anything.
      if (!(error instanceof AssertionFailed) || log.lost.length === 0) throw error
    }
  }
  const { term, endOffset, lost } = log
  const { image } = builder.finish(endOffset - 1, 0)
  const membership = lastMembership(log) ?? log.partial?.membership
  return { image, term, endOffset, lost, membership, voteTerm: current.voteTerm }
}

/** A batch of a snapshot can end between a topic and its first partition. */
function withoutEmptyTopics(records: readonly MetadataRecord[]): MetadataRecord[] {
  return records.filter((record, index) => {
    const next = records[index + 1]
    if (record.type !== 'TopicRecord') return true
    return next?.type === 'PartitionRecord' && next.topicId === record.topicId && !next.partitionId
  })
}

/** Returns the latest intact registration of each broker. They hold the addresses of the nodes. */
export function brokersIn(copies: readonly LogCopy[]): MetadataImage['brokers'] {
  const latest = new Map<number, RecordOf<'RegisterBrokerRecord'>>()
  for (const { snapshots, entries } of copies) {
    const snapshot = snapshots.findLast(({ bytes }) => bytes !== undefined)
    const corrupt = snapshots.flatMap(({ corruptBytes }) => corruptBytes ?? [])
    const partial = corrupt.flatMap((bytes) => mergeSnapshots([bytes]).records)
    try {
      for (const record of recordsOf(snapshot?.bytes, entries, partial)) {
        if (record.type !== 'RegisterBrokerRecord') continue
        const epoch = latest.get(record.brokerId)?.brokerEpoch ?? -1
        if (record.brokerEpoch > epoch) latest.set(record.brokerId, record)
      }
    } catch (error) {
      // A record that this release cannot decode ends the search in this copy.
      if (!(error instanceof CorruptionError)) throw error
    }
  }
  const builder = new ImageBuilder(EMPTY_IMAGE)
  for (const record of latest.values()) builder.replay(record)
  return builder.finish(0, 0).image.brokers
}

export function* recordsOf(
  snapshot: Buffer | undefined,
  entries: readonly Entry[],
  ofCorruptSnapshot: readonly MetadataRecord[],
): Generator<MetadataRecord> {
  yield* ofCorruptSnapshot
  if (snapshot !== undefined) yield* readCheckpoint('snapshot', snapshot).records
  for (const { kind, data } of entries) {
    if (kind !== 'normal') continue
    for (const { value } of decodeBatches(data)) if (value !== null) yield decodeRecord(value)
  }
}
