/**
 * Measures consumer lag in the partitions that this node hosts, on behalf of group coordinators.
 *
 * The reads of one request are limited in bytes and time. The position of each scan is cached
 * between requests, so a committed offset that does not move costs no further reads, and a long run
 * of aborted records is scanned over several requests.
 */

import type { Clock } from '../../../base/clock.ts'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import { NONE } from '../../../base/wire/errors.ts'
import { SCAN_READ_BYTES, UnreadRecords } from '../../../libraries/client/unread-records.ts'
import type { CommittedPosition, PartitionLag } from '../../../proto/generated/messages.ts'
import type { Partition } from '../../../replication/partition.ts'
import { ReadPlan } from '../../../storage/log/partition-log.ts'

const REQUEST_BYTES_MAX = 32 * 1024 * 1024
const REQUEST_MS_MAX = 500
/** Keeps one partition from using the whole budget of a request. */
const SCAN_BYTES_MAX = 8 * 1024 * 1024
/** The cache has two generations, each with at most this many scans. */
const GENERATION_SCANS_MAX = 20_000
/** Kafka's default transaction timeout. A shorter wait for a transaction is not lag. */
const BLOCKED_AFTER_MS = 60_000

/**
 * A position at this offset reads no records, and gets the log end offset as its `endOffset`. The
 * high watermark of a leader that has just started can hide records that are long committed.
 */
export const PAST_END = Number.MAX_SAFE_INTEGER

export const UNKNOWN_LAG: PartitionLag = {
  isKnown: false,
  records: 0,
  oldestTimestampMs: -1,
  startOffset: 0,
  endOffset: 0,
  blockedRecords: 0,
  blockedMs: 0,
  waitingOffset: 0,
}

interface Scan {
  readonly unread: UnreadRecords
  /** Number of requests that ran out of budget before they reached this scan. */
  deferrals: number
}

export interface PartitionLagsDeps {
  readonly clock: Clock
  find(topic: string, index: number): Partition | undefined
  /** How long an open transaction has held back the last stable offset. */
  blockedMs(partition: Partition): number
  firstReady(shareGroup: string, partition: Partition): number | undefined
}

export class PartitionLags {
  readonly #deps: PartitionLagsDeps
  #scans = new Map<string, Scan>()
  #olderScans = new Map<string, Scan>()
  /** Rotates the order of reads, so that all offsets get a turn when the budget is too small. */
  #rotation = 0

  constructor(deps: PartitionLagsDeps) {
    this.#deps = deps
  }

  /** Returns one result for each position, in the same order. */
  async measure(positions: readonly CommittedPosition[]): Promise<PartitionLag[]> {
    const { clock, find } = this.#deps
    const rows = positions.map(({ topic, partition: index, offset }) => {
      const partition = find(topic, index)
      if (partition === undefined || !isReadable(partition)) return undefined
      const { lastStableOffset, highWatermark, earliestOffset: startOffset } = partition
      // Only a read_uncommitted consumer gets past the last stable offset.
      const endOffset = offset > lastStableOffset ? highWatermark : lastStableOffset
      const scan = this.#scanOf(partition, offset, endOffset)
      return { partition, startOffset, endOffset, heldRecords: highWatermark - endOffset, scan }
    })
    const pending = rows.flatMap((row) => (row?.scan.unread.needsMore(row.endOffset) ? [row] : []))
    const first = this.#rotation % Math.max(1, pending.length)
    const ordered = [...pending.slice(first), ...pending.slice(0, first)]
    ordered.sort((a, b) => b.scan.deferrals - a.scan.deferrals)
    const deadlineMs = clock.monotonicMs() + REQUEST_MS_MAX
    const slices = new Slices(clock)
    let budgetBytes = REQUEST_BYTES_MAX
    const hasBudget = () => budgetBytes > 0 && clock.monotonicMs() < deadlineMs
    for (const { partition, endOffset, scan } of ordered) {
      if (!hasBudget()) {
        scan.deferrals++
        continue
      }
      scan.deferrals = 0
      this.#rotation++
      const floorBytes = budgetBytes - SCAN_BYTES_MAX
      while (scan.unread.needsMore(endOffset) && budgetBytes > floorBytes && hasBudget()) {
        const readBytes = await readNext(partition, scan.unread, endOffset)
        if (readBytes === 0) break
        budgetBytes -= readBytes
        if (slices.isOver()) await slices.rest()
      }
    }
    return rows.map((row, at) => {
      if (row === undefined) return UNKNOWN_LAG
      const { partition, endOffset, startOffset, heldRecords, scan } = row
      const isBlocked = partition.lastStableOffset < partition.highWatermark
      const blockedMs = isBlocked ? Math.floor(this.#deps.blockedMs(partition)) : 0
      return {
        ...UNKNOWN_LAG,
        isKnown: true,
        records: scan.unread.lag(endOffset),
        oldestTimestampMs: scan.unread.oldestTimestampMs,
        startOffset,
        endOffset: positions[at]!.offset === PAST_END ? partition.logEndOffset : endOffset,
        ...(blockedMs >= BLOCKED_AFTER_MS && { blockedMs, blockedRecords: heldRecords }),
      }
    })
  }

  /** Like `measure`, from the first record that waits for a member of the share group. */
  async measureWaiting(
    positions: readonly CommittedPosition[],
    shareGroup: string,
  ): Promise<PartitionLag[]> {
    const { find, firstReady } = this.#deps
    const waiting = positions.map((position) => {
      const partition = find(position.topic, position.partition)
      const offset = partition && firstReady(shareGroup, partition)
      return offset === undefined ? position : { ...position, offset }
    })
    const lags = await this.measure(waiting)
    return waiting.map(({ offset }, at) => ({ ...lags[at]!, waitingOffset: offset }))
  }

  #scanOf(partition: Partition, offset: number, endOffset: number): Scan {
    const { topic, topicId, index, leaderEpoch, earliestOffset, log } = partition
    const fromOffset = Math.max(offset, earliestOffset)
    // A cached scan stays valid until the log is truncated or compacted, so the key includes the
    // leader epoch and the compaction count.
    const key = [topic, topicId, index, leaderEpoch, log.compactions, fromOffset].join('/')
    const scan = this.#scans.get(key) ??
      this.#olderScans.get(key) ?? { unread: new UnreadRecords(fromOffset), deferrals: 0 }
    if (fromOffset >= endOffset) return scan
    if (this.#scans.size >= GENERATION_SCANS_MAX) {
      this.#olderScans = this.#scans
      this.#scans = new Map()
    }
    this.#scans.set(key, scan)
    return scan
  }
}

function isReadable({ state, log }: Partition): boolean {
  return (state === 'leading' || state === 'following') && !log.isClosed
}

/** Advances the scan by one read. Returns the bytes read, or 0 if the scan cannot continue now. */
async function readNext(
  partition: Partition,
  unread: UnreadRecords,
  endOffset: number,
): Promise<number> {
  if (!isReadable(partition)) return 0
  const { log } = partition
  const fromOffset = unread.position
  const plan = new ReadPlan()
  try {
    log.reader.locate(fromOffset, endOffset, plan)
    if (plan.error !== NONE) return 0
    if (plan.firstBatchBytes === 0) {
      unread.skipTo(Math.min(endOffset, log.acceptedOffset))
      return 0
    }
    const buffer = Buffer.allocUnsafe(Math.max(plan.firstBatchBytes, SCAN_READ_BYTES))
    const bytes = await log.reader.copyAsync(plan, endOffset, buffer, 0, buffer.length)
    if (bytes === 0 || !isReadable(partition)) return 0
    unread.scan(buffer.subarray(0, bytes), log.abortedRanges(fromOffset, plan.nextOffset))
    return bytes
  } catch (error) {
    // The offsets that cannot be read count as unread records.
    if (error instanceof CorruptionError || error instanceof StorageError) return 0
    throw error
  }
}
