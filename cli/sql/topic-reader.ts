/**
 * Reads the committed records of a topic into its table, up to offsets that are fixed in advance.
 */

import { UserError } from '../../base/errors.ts'
import { trackAllocation } from '../../base/real/young.ts'
import { counted } from '../../base/units.ts'
import { lookUpOffsets } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { BatchReader, type FetchedBatches } from '../../libraries/client/fetched-batches.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { isWithin, type TimeRange } from '../client/time-range.ts'
import type { TopicTable } from './topic-table.ts'

const SAMPLE_RECORDS = 1000
const POLL_BYTES = 8 * 1024 * 1024
const PROGRESS_AFTER_MS = 2000
/** A log file gets a line less often than a terminal is updated. */
const PROGRESS_EVERY_MS = { terminal: 200, other: 10_000 }

/** An offset for each partition. */
export type Offsets = ReadonlyMap<number, number>

/** Returns the offsets from which to read a sample of the newest records. */
export async function sampleStarts(
  cluster: Cluster,
  topic: string,
  ends: Offsets,
): Promise<Offsets> {
  const lookup = { topic, partitions: [...ends.keys()], at: 'earliest' } as const
  const starts = [...(await lookUpOffsets(remoteRequests(cluster), lookup))]
  const count = Math.max(SAMPLE_RECORDS / 100, Math.ceil(SAMPLE_RECORDS / ends.size))
  return new Map(starts.map(([one, start]) => [one, Math.max(start, ends.get(one)! - count)]))
}

/** Timestamps can be out of order, so only the start of the range shortens the read. */
export async function readTopic(
  cluster: Cluster,
  table: Pick<TopicTable, 'topic' | 'positions' | 'append'>,
  ends: Offsets,
  range: TimeRange,
): Promise<void> {
  const { topic, positions } = table
  const partitions = [...ends.keys()].filter((partition) => !positions.has(partition))
  const at = range.sinceMs > 0 ? range.sinceMs : 'earliest'
  const starts = await lookUpOffsets(remoteRequests(cluster), { topic, partitions, at })
  for (const [partition, offset] of starts) {
    positions.set(partition, offset < 0 ? ends.get(partition)! : offset)
  }
  const unread = () => [...positions].filter(([one, offset]) => offset < (ends.get(one) ?? 0))
  const left = () => unread().reduce((sum, [one, offset]) => sum + ends.get(one)! - offset, 0)
  const progress = new Progress(cluster, topic, left())
  const fetcher = fetcherOf(cluster)
  try {
    for (let pending = unread(); pending.length > 0; pending = unread()) {
      await fetcher.assign(pending.map(([partition, offset]) => ({ topic, partition, offset })))
      await table.append(recordsIn(await fetcher.pollBatches(), ends, range))
      for (const { partition, offset } of fetcher.positions()) {
        positions.set(partition, Math.min(offset, ends.get(partition)!))
      }
      progress.update(left())
    }
  } finally {
    progress.end()
  }
}

/** Yields a reader that is on each record in turn, so that a record needs no object. */
function* recordsIn(
  fetched: readonly FetchedBatches[],
  ends: Offsets,
  range: TimeRange,
): Generator<BatchReader> {
  for (const batches of fetched) {
    const reader = new BatchReader(batches)
    const end = ends.get(batches.partition)!
    while (reader.next() && reader.offset < end) if (isWithin(range, reader)) yield reader
    trackAllocation(batches.end - batches.start)
  }
}

function fetcherOf(cluster: Cluster): Fetcher {
  return new Fetcher(cluster, {
    startAt: 'earliest',
    isolation: 'committed',
    pollBytes: POLL_BYTES,
    onStalled(error) {
      throw error
    },
    onReset({ topic, partition, fromOffset, toOffset }) {
      const place = `${topic}-${partition}`
      if (toOffset < fromOffset) throw new UserError(`${place} was truncated or created again`)
      throw new UserError(
        `offsets ${fromOffset} to ${toOffset - 1} of ${place} were deleted before the query had ` +
          'read them; run it again, or select newer records with --since',
      )
    },
  })
}

class Progress {
  readonly #cluster: Cluster
  readonly #topic: string
  readonly #total: number
  #nextMs: number
  #isShown = false

  constructor(cluster: Cluster, topic: string, total: number) {
    this.#cluster = cluster
    this.#topic = topic
    this.#total = total
    this.#nextMs = cluster.clock.monotonicMs() + PROGRESS_AFTER_MS
  }

  update(left: number): void {
    const nowMs = this.#cluster.clock.monotonicMs()
    if (nowMs < this.#nextMs) return
    const { isTTY } = process.stderr
    this.#nextMs = nowMs + PROGRESS_EVERY_MS[isTTY ? 'terminal' : 'other']
    const percent = Math.floor((100 * (this.#total - left)) / this.#total)
    const line = `reading ${this.#topic}: ${percent}% of ${counted(this.#total, 'offset')}`
    process.stderr.write(isTTY ? `\r${line}\x1b[K` : `${line}\n`)
    this.#isShown = isTTY
  }

  end(): void {
    if (this.#isShown) process.stderr.write('\r\x1b[K')
  }
}
