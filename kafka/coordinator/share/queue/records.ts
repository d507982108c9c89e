/**
 * The records with which a leader keeps delayed jobs, job IDs, outcomes and schedules in a queue's
 * own partition (decision 28). Everything that is not a job is a control record, which consumers
 * skip. A job has a receipt header that says which delay or tick it fulfils, so one append does
 * both.
 */
import { CorruptionError } from '../../../../base/errors.ts'
import { NO_PRODUCER_ID, producerIdAt } from '../../../../base/wire/batch/batch-layout.ts'
import {
  decodeBatch,
  encodeBatch,
  type LogRecord,
  type NewRecord,
  type RecordHeader,
} from '../../../../base/wire/batch/records.ts'
import { compile } from '../../../../base/wire/compile.ts'
import {
  ID_HEADER,
  type JobOperation,
  KEEP_HEADER,
  RECEIPT_HEADER,
  tickIdOf,
  timing,
  UNKNOWN,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import { WireError } from '../../../../base/wire/reader.ts'
import {
  type Infer,
  int8,
  int32,
  int64,
  nullableBytes,
  string,
  struct,
} from '../../../../base/wire/schema.ts'

export const DELAYED = 0
export const CANCELLED = 1
export const SCHEDULED = 2
export const UNSCHEDULED = 3
/** These three are jobs. */
export const QUEUED = 4
export const TICKED = 5
export const REPLAYED = 6
/** Gives the job at `jobOffset` its `status`, unless it has ended before. */
export const ENDED = 7
/** Cancels the jobs of `keyId` below `jobOffset`. */
export const KEY_CANCELLED = 8

const stepValue = struct({
  kind: int8(),
  /** The ID of a job, or the name of a schedule. */
  id: string(),
  token: int32(),
  /** When a delayed job or a schedule's next tick is due. */
  dueMs: int64(),
  ...timing,
  key: nullableBytes(),
  value: nullableBytes(),
  jobOffset: int64({ tag: 0, default: -1 }),
  status: int8({ tag: 1, default: UNKNOWN }),
  /** The key of the cancelled jobs that the groups must skip, or -1 if there are none. */
  keyId: int64({ tag: 2, default: -1 }),
})
const values = compile(stepValue, { version: 0, isFlexible: true })

/** One change of a partition's jobs. */
export type Step = Readonly<Infer<typeof stepValue>> & { readonly headers: readonly RecordHeader[] }

/** Version 0 and the control record type 1000, which is far above Kafka's. */
const CONTROL_KEY = Buffer.from([0, 0, 0x03, 0xe8])
/** The record's offset, the kind, the token or the next tick, and the ID. */
const RECEIPT = /^(\d{1,16}) ([456]) (-?\d{1,16}) (.+)$/s

export function stepOf(kind: number, id: string, fields: Partial<Step> = {}): Step {
  const { token = 0, dueMs = 0, cron = '', timeZone = '', everyMs = 0 } = fields
  const { key = null, value = null, headers = [] } = fields
  const { jobOffset = -1, status = UNKNOWN, keyId = -1 } = fields
  // biome-ignore format: one line for each group of fields
  return {
    kind, id, token, dueMs, cron, timeZone, everyMs, key, value, headers,
    jobOffset, status, keyId,
  }
}

export const isJob = ({ kind }: Step): boolean => kind >= QUEUED && kind <= REPLAYED

/** A receipt names the offset of its record, so that a client's copy of a job is not a step. */
export function recordOf(step: Step, offset: number, timestampMs: number): NewRecord {
  const { kind, id, token, dueMs, key, value, headers } = step
  if (!isJob(step)) return { timestampMs, key: CONTROL_KEY, value: values.encode(step), headers }
  const receipt = Buffer.from(`${offset} ${kind} ${kind === TICKED ? dueMs : token} ${id}`)
  const named = kind === QUEUED ? [{ key: ID_HEADER, value: Buffer.from(id) }] : []
  const added = [...named, { key: RECEIPT_HEADER, value: receipt }]
  return { timestampMs, key, value, headers: [...headers, ...added] }
}

/**
 * Returns undefined for any other record. The step of a job has no value, and no headers but
 * KEEP_HEADER and a tick's ID. It has the key, without which nobody can tell whether the job is
 * finished.
 */
export function decodeStep(
  { offset, key, value, headers }: LogRecord,
  isControl: boolean,
): Step | undefined {
  if (isControl) {
    if (value === null || key?.equals(CONTROL_KEY) !== true) return undefined
    try {
      // Spreading the fields would double the time that a new leader needs for its scan.
      return Object.assign(values.decode(value), { headers })
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      return undefined
    }
  }
  const last = headers.at(-1)
  if (last?.key !== RECEIPT_HEADER) return undefined
  const [, at, kind, text, id = ''] = RECEIPT.exec(String(last.value)) ?? []
  const number = Number(text)
  if (Number(at) !== offset || !Number.isSafeInteger(number)) return undefined
  const kept = headers.filter(({ key }) => key === KEEP_HEADER)
  return Number(kind) === TICKED
    ? stepOf(TICKED, id, { key, dueMs: number, headers: [...kept, ...headers.slice(-2, -1)] })
    : stepOf(Number(kind), id, { key, token: number, headers: kept })
}

/** Returns the ID of a tick's job, unless it is the `NAME@TIME` that no other job has. */
export function sharedIdOf(tick: Step): string | undefined {
  const id = tickIdOf(tick)
  const isOwn = id?.startsWith(tick.id) && /^@\d{13}$/.test(id.slice(tick.id.length))
  return isOwn ? undefined : id
}

/** Returns the size that the batch of a job can have once the leader has added its headers. */
export function queuedBytesMax(operation: JobOperation, isTick: boolean): number {
  const most = Number.MAX_SAFE_INTEGER
  const id = isTick ? `${operation.id}@${most}` : operation.id
  const step = stepOf(QUEUED, id, { ...operation, token: most })
  return encodeBatch([recordOf(step, most, 0)]).length
}

/** Returns the records that can be steps. Unlike most clients, a leader has no producer ID. */
export function candidatesIn(batch: Buffer): LogRecord[] {
  try {
    return producerIdAt(batch, 0) === NO_PRODUCER_ID ? decodeBatch(batch) : []
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return []
  }
}
