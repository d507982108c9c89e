/**
 * Streams new records. A tail that falls behind skips ahead instead of buffering. It reports its
 * position as a cursor, from which any node can resume it.
 */
import { delay } from '../../base/clock.ts'
import { lookUpOffsets } from '../cluster/admin-requests.ts'
import { HttpError } from '../server/errors.ts'
import type { Handler } from '../server/handlers.ts'
import { shownRecords } from './browse.ts'
import { cursorText } from './cursors.ts'
import type { OffsetRange } from './partition-scan.ts'
import { partitionsOf } from './ranges.ts'
import type { RecordReader } from './record-reader.ts'
import { Scan } from './scan.ts'

const POLL_MS = 200
const CURSOR_EVERY_MS = 1000
/** The limits of one round, which keep a tail much cheaper than a search. */
const ROUND = { matchesMax: 500, bytesMax: 4 * 1024 * 1024, durationMsMax: 1000 }
/** How many offsets a tail may be behind. With a filter, most of them cost little. */
const BACKLOG_MAX = 500
const FILTERED_BACKLOG_MAX = 20_000

export function tailHandler(reader: RecordReader): Handler<'tail'> {
  return async (request, apiContext, send) => {
    const context = await reader.contextOf(request, apiContext, 'list')
    const { cluster, signal, view, isReadCommitted } = context
    const isFiltered = view.filter.trim() !== ''
    const backlogMax = isFiltered ? FILTERED_BACKLOG_MAX : BACKLOG_MAX
    const first = cluster.topic(view.topic, 'read')
    const resumed =
      request.cursor === undefined ? undefined : reader.cursors.decode(request.cursor, first.id)
    const positions = new Map(resumed?.ranges.map((one) => [one.partition, one.fromOffset]))
    // These start at their end. Partitions that are added later are read from their start.
    const atEnd = new Set(resumed?.unresolved ?? first.partitions.map(({ index }) => index))
    /** The backlog of the interruption, which a filter searches instead of skipping it. */
    let allowance = resumed && isFiltered ? Number.POSITIVE_INFINITY : 0
    let sent = { state: '', atMs: Number.NEGATIVE_INFINITY }
    const sendCursor = async (partitions: readonly number[]) => {
      const [state, atMs] = [[...positions].join(), cluster.clock.monotonicMs()]
      if (state === sent.state || atMs - sent.atMs < CURSOR_EVERY_MS) return
      sent = { state, atMs }
      const ranges = [...positions].map(([partition, at]) => ({
        partition,
        fromOffset: at,
        toOffset: 0,
      }))
      const unresolved = partitions.filter((one) => atEnd.has(one) && !positions.has(one))
      await send('position', { cursor: cursorText({ topicId: first.id, ranges, unresolved }) })
    }
    let reported: readonly number[] = []
    for (let round = 0; ; round++) {
      signal.throwIfAborted()
      const topic = cluster.topic(view.topic, 'read')
      if (topic.id !== first.id) {
        throw new HttpError(
          404,
          'UNKNOWN_TOPIC_ID',
          `Topic ${topic.name} was deleted and recreated`,
        )
      }
      const partitions = partitionsOf(topic, request.partitions)
      const lookup = { topic: topic.name, partitions, at: 'latest', isReadCommitted } as const
      const pending: OffsetRange[] = []
      const ends = await lookUpOffsets(cluster, lookup)
      for (const [partition, toOffset] of ends) {
        if (toOffset instanceof HttpError && toOffset.status === 403) throw toOffset
        // An unavailable partition keeps its position until it has a leader again.
        if (toOffset instanceof HttpError) continue
        if (!positions.has(partition)) positions.set(partition, atEnd.has(partition) ? toOffset : 0)
        pending.push({
          partition,
          fromOffset: Math.min(positions.get(partition)!, toOffset),
          toOffset,
        })
      }
      if (round === 0) await send('ready', {})
      await sendCursor(partitions)
      const unavailable = partitions.filter((one) => ends.get(one) instanceof HttpError)
      if (unavailable.join() !== reported.join())
        await send('unavailable', { partitions: unavailable })
      reported = unavailable
      if (unavailable.length === 0) allowance = Math.min(allowance, backlogOf(pending))
      const { ranges, skipped } = newest(pending, backlogMax + allowance)
      if (skipped > 0) await send('skipped', { offsets: String(skipped) })
      const scan = new Scan(context, { ...ROUND, ranges })
      const { failures, unexaminedRecords } = await scan.run(async (matches) => {
        if (matches.length > 0) await send('records', shownRecords(matches))
      })
      if (unexaminedRecords > 0) await send('unexamined', { records: unexaminedRecords })
      const fatal = failures.find(({ code }) =>
        ['DECODER_FAILED', 'CORRUPT_MESSAGE'].includes(code),
      )
      if (fatal !== undefined) throw new HttpError(422, fatal.code, fatal.error)
      for (const { partition, toOffset } of ranges) positions.set(partition, toOffset)
      for (const { partition, fromOffset } of scan.rest) positions.set(partition, fromOffset)
      await delay(cluster.clock, POLL_MS)
    }
  }
}

const backlogOf = (pending: readonly OffsetRange[]): number =>
  pending.reduce((sum, range) => sum + range.toOffset - range.fromOffset, 0)

/** Shortens the ranges in proportion, so that together they have about `offsetsMax` offsets. */
function newest(pending: readonly OffsetRange[], offsetsMax: number) {
  const share = Math.min(1, offsetsMax / backlogOf(pending))
  let skipped = 0
  const ranges = pending.map((range) => {
    const fromOffset = range.toOffset - Math.ceil((range.toOffset - range.fromOffset) * share)
    skipped += fromOffset - range.fromOffset
    return { ...range, fromOffset }
  })
  return { ranges, skipped }
}
