/**
 * The reports in which a task tells the readers of a topic how far it has come. They are written to
 * a repartition topic as watermark records, behind the records that they cover.
 */
import type { BatchReader } from '../../client/fetched-batches.ts'
import type { ProducerRecord } from '../../client/producer-record.ts'
import { wholeReport } from '../migrations/old-records.ts'
import { END, type EventMs, type ProgressMs, type Stamp, type WallMs } from './stamp.ts'

export interface Progress {
  /** Every result that is due by this time has been written. It is -1 if no operator uses time. */
  readonly timeMs: ProgressMs
  /** Set while the task has no records: the longest `quiet` among its inputs. */
  readonly quietMs: number | undefined
  /** The task has done all its work before this stamp. */
  readonly done: Stamp
  /** The input that existed at `asOfMs` causes no more records before this stamp. */
  readonly next: Stamp
  readonly asOfMs: WallMs
}

export interface Report extends Progress {
  /** The number of the operator among the topic's writers, and the partition of its task. */
  readonly writer: string
}

export interface Reports {
  /** When the reports were written, by the clock of their process. */
  readonly atMs: WallMs
  /** Asks all tasks to report as soon as they have read the input that existed at this time. */
  readonly wantedMs: WallMs
  /** One report for each writer in that process. */
  readonly tasks: readonly Report[]
}

/** Ties are in Base64, and null is `END`. Only `wholeReport` reads `eventMs` and `isCaughtUp`. */
type Encoded = readonly [
  writer: string,
  eventMs: EventMs,
  quietMs: number | null,
  doneMs: ProgressMs,
  isCaughtUp: boolean,
  timeMs: ProgressMs,
  doneTie: string,
  asOfMs: WallMs,
  next: readonly [ProgressMs, string] | null,
]

export function encodeReports({ atMs, wantedMs, tasks }: Reports): string {
  const encoded = tasks.map(({ writer, quietMs, done, timeMs, asOfMs, next }): Encoded => {
    const isEnd = next.ms === END.ms
    const bound = isEnd ? null : ([next.ms, btoa(next.tie)] as const)
    return [writer, -1, quietMs ?? null, done.ms, isEnd, timeMs, btoa(done.tie), asOfMs, bound]
  })
  return JSON.stringify({ atMs, wantedMs, tasks: encoded })
}

export function decodeReports(text: string): Reports {
  const found = JSON.parse(text) as { atMs: WallMs; wantedMs?: WallMs; tasks: unknown[][] }
  const { atMs, wantedMs = -1 } = found
  const tasks = found.tasks.map((fields): Report => {
    const whole = wholeReport(fields, atMs) as Encoded
    const [writer, , quietMs, doneMs, , timeMs, tie, asOfMs, next] = whole
    return {
      writer,
      timeMs,
      quietMs: quietMs ?? undefined,
      done: { ms: doneMs, tie: atob(tie) },
      next: next === null ? END : { ms: next[0], tie: atob(next[1]) },
      asOfMs,
    }
  })
  return { atMs, wantedMs, tasks }
}

/** Marks a record of a repartition topic as a watermark. Such a record has no key. */
const HEADER = 'odradek.watermark'
const HEADERS = [{ key: HEADER, value: null }]

/** Returns one record for each partition, with the reports of all the tasks of this process. */
export function watermarkRecords(reports: Reports, partitionCount: number): ProducerRecord[] {
  const value = Buffer.from(encodeReports(reports))
  return Array.from({ length: partitionCount }, (_, partition) => {
    return { key: null, value, headers: HEADERS, partition, timestampMs: Math.floor(reports.atMs) }
  })
}

export function isWatermark(reader: BatchReader): boolean {
  if (reader.keyLength !== -1) return false
  const headers = reader.headers()
  return headers.length === 1 && headers[0]!.key === HEADER
}
