/** Streams new records. A tail that falls behind skips ahead instead of buffering. */
import { delay } from '../../base/clock.ts'
import { lookUpOffsets } from '../cluster/admin-requests.ts'
import { HttpError } from '../server/errors.ts'
import type { Handler } from '../server/handlers.ts'
import { shownRecords } from './browse.ts'
import type { OffsetRange } from './partition-scan.ts'
import { partitionsOf } from './ranges.ts'
import type { RecordReader } from './record-reader.ts'
import { Scan } from './scan.ts'

const POLL_MS = 200
/** The limits of one round, which keep a tail much cheaper than a search. */
const ROUND = { matchesMax: 500, bytesMax: 4 * 1024 * 1024, durationMsMax: 1000 }
/** How many offsets a tail may be behind. With a filter, most of them cost little. */
const BACKLOG_MAX = 500
const FILTERED_BACKLOG_MAX = 20_000

export function tailHandler(reader: RecordReader): Handler<'tail'> {
  return async (request, apiContext, send) => {
    const context = await reader.contextOf(request, apiContext, 'list')
    const { cluster, signal, view, isReadCommitted } = context
    const backlogMax = view.filter.trim() === '' ? BACKLOG_MAX : FILTERED_BACKLOG_MAX
    const first = cluster.topic(view.topic, 'read')
    // Partitions that are added later are read from their start.
    const positions = new Map<number, number>()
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
        const initial = partition < first.partitions.length ? toOffset : 0
        const fromOffset = Math.min(positions.get(partition) ?? initial, toOffset)
        pending.push({ partition, fromOffset, toOffset })
      }
      if (round === 0) await send('ready', {})
      const unavailable = partitions.filter((one) => ends.get(one) instanceof HttpError)
      if (unavailable.join() !== reported.join())
        await send('unavailable', { partitions: unavailable })
      reported = unavailable
      const { ranges, skipped } = newest(pending, backlogMax)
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

/** Shortens the ranges in proportion, so that together they have about `offsetsMax` offsets. */
function newest(pending: readonly OffsetRange[], offsetsMax: number) {
  const backlog = pending.reduce((sum, range) => sum + range.toOffset - range.fromOffset, 0)
  const share = Math.min(1, offsetsMax / backlog)
  let skipped = 0
  const ranges = pending.map((range) => {
    const fromOffset = range.toOffset - Math.ceil((range.toOffset - range.fromOffset) * share)
    skipped += fromOffset - range.fromOffset
    return { ...range, fromOffset }
  })
  return { ranges, skipped }
}
