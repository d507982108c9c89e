/**
 * Watermarks: how far event time has advanced in each input of a task, and the records that carry
 * this through repartition topics. An operator's time is the minimum over its inputs.
 *
 * An input without traffic would stop time forever. So once it has confirmed for `waitMs` that it
 * has no records, it takes on the time that the other inputs had reached before that wait. An input
 * whose task has crashed confirms nothing, and therefore holds time back until it has a new owner.
 */
import type { BatchReader } from '../../client/fetched-batches.ts'
import type { ProducerRecord } from '../../client/producer.ts'

/** An input partition, or one upstream task that writes to a repartition topic. */
export class Feed {
  timeMs: number
  /** While the feed has no records, how long it waits before it follows the others. */
  waitMs: number | undefined
  /** Changes whenever the feed has records, which ends a wait. */
  activeCount = 0

  constructor(timeMs: number) {
    this.timeMs = timeMs
  }

  onActive(timeMs: number): void {
    this.activeCount++
    this.waitMs = undefined
    if (timeMs > this.timeMs) this.timeMs = timeMs
  }
}

interface Link {
  readonly feed: Feed
  readonly lagMs: number
  /** The time that the feed has taken on from the others. */
  floorMs: number
  activeCount: number
  /** The highest time among all feeds at each confirmation of the current wait, oldest first. */
  waits: { readonly atMs: number; readonly timeMs: number }[]
}

/** Combines the feeds of one operator into its watermark. */
export class Watermark {
  readonly #links: Link[] = []
  readonly #byFeed = new Map<Feed, Link>()

  add(feed: Feed, lagMs: number): void {
    const link = { feed, lagMs, floorMs: -1, activeCount: feed.activeCount, waits: [] }
    this.#links.push(link)
    this.#byFeed.set(feed, link)
  }

  /** The minimum over the feeds, or -1 while one of them has no time yet. */
  get timeMs(): number {
    let timeMs = this.#links.length === 0 ? -1 : Number.POSITIVE_INFINITY
    for (const { feed, lagMs, floorMs } of this.#links) {
      timeMs = Math.min(timeMs, Math.max(feed.timeMs - lagMs, floorMs))
    }
    return timeMs
  }

  /**
   * The longest wait among the feeds. Undefined if any of them has records, or may have left open
   * windows upstream, whose results would be late if time went on without it.
   */
  get waitMs(): number | undefined {
    let longestMs = 0
    for (const { feed, lagMs } of this.#links) {
      if (feed.waitMs === undefined || (lagMs > 0 && feed.timeMs >= 0)) return undefined
      longestMs = Math.max(longestMs, feed.waitMs)
    }
    return longestMs
  }

  /** Called when a feed confirms that it had no records at the wall-clock time `atMs`. */
  onQuiet(feed: Feed, atMs: number): void {
    const link = this.#byFeed.get(feed)
    if (link === undefined) return
    if (link.activeCount !== feed.activeCount) link.waits = []
    link.activeCount = feed.activeCount
    let timeMs = -1
    for (const other of this.#links) timeMs = Math.max(timeMs, other.feed.timeMs - other.lagMs)
    if (timeMs > (link.waits.at(-1)?.timeMs ?? link.floorMs)) link.waits.push({ atMs, timeMs })
    while (link.waits.length > 0 && atMs - link.waits[0]!.atMs >= feed.waitMs!) {
      link.floorMs = link.waits.shift()!.timeMs
    }
  }
}

/**
 * What one upstream task reports. `waitMs` is null while it has records. For a sorted topic, it
 * adds the order time that it has reached, and whether it has processed all its input.
 */
export type Report = readonly [
  writer: string,
  timeMs: number,
  waitMs: number | null,
  orderMs?: number,
  isCaughtUp?: boolean,
]

export interface Reports {
  /** The wall-clock time of the process that wrote the reports. */
  readonly atMs: number
  readonly tasks: readonly Report[]
}

/** Marks a record of a repartition topic as a watermark. Such a record has no key. */
const HEADER = 'odradek.watermark'
const HEADERS = [{ key: HEADER, value: null }]

/** Returns one record for each partition, with the reports of all the tasks of this process. */
export function watermarkRecords(reports: Reports, partitionCount: number): ProducerRecord[] {
  const value = Buffer.from(JSON.stringify(reports))
  return Array.from({ length: partitionCount }, (_, partition) => {
    return { key: null, value, headers: HEADERS, partition, timestampMs: reports.atMs }
  })
}

export function isWatermark(reader: BatchReader): boolean {
  if (reader.keyLength !== -1) return false
  const headers = reader.headers()
  return headers.length === 1 && headers[0]!.key === HEADER
}

export function reportsOf(value: Buffer): Reports {
  return JSON.parse(value.toString()) as Reports
}
