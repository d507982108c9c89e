/**
 * Writes the records that a partition has gained since its promotion to the mirror's source. The
 * source's end offset is the only progress, and what an earlier run has written is compared.
 *
 * A producer cannot choose offsets, but every transaction marker takes one, and no consumer sees
 * it. So the offsets without a committed record are filled with abort markers of unused producers.
 */
import { messageOf, UserError } from '../../base/errors.ts'
import {
  attributesAt,
  batchSizeAt,
  CODEC_MASK,
  isControlAt,
  RECORDS_AT,
} from '../../base/wire/batch/batch-layout.ts'
import { CODECS, type Codec } from '../../base/wire/batch/compression.ts'
import {
  INVALID_RECORD,
  INVALID_TIMESTAMP,
  MESSAGE_TOO_LARGE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { INT64_MAX } from '../../base/wire/schema.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { settledEnd, writeFillers } from '../../libraries/client/admin/mirror.ts'
import type { ConfigChanges } from '../../libraries/client/admin/types.ts'
import { BatchWriter } from '../../libraries/client/batch-writer.ts'
import { ClientError, check, hasCode } from '../../libraries/client/errors.ts'
import { type ConsumedRecord, recordsOf } from '../../libraries/client/fetched-batches.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { sizeOf } from '../../libraries/client/producer-record.ts'
import { exitCodeOf } from '../client/session.ts'
import type { Side, Sides } from './sides.ts'
import { AGE_LIMIT, OLD_TIMESTAMP_LIMIT } from './topic-settings.ts'

const MARKERS_PER_REQUEST = 500
const NO_PARTITION = 0x7fff_ffff
const BATCH_BYTES = 256 * 1024
const RECORD_FRAME_BYTES = 32
const DELIVERY_TIMEOUT_MS = 120_000
/** The settings under which the source accepts what it has rejected with each error. */
const LIFTS = new Map<number, ConfigChanges>([
  [INVALID_TIMESTAMP, { [AGE_LIMIT]: `${INT64_MAX}`, [OLD_TIMESTAMP_LIMIT]: `${INT64_MAX}` }],
  [MESSAGE_TOO_LARGE, { 'max.message.bytes': 100 * 1024 * 1024 }],
  // A compacted topic rejects a record without a key.
  [INVALID_RECORD, { 'cleanup.policy': 'delete', 'retention.ms': -1, 'retention.bytes': -1 }],
])
const LIFTABLE = [...LIFTS.keys()]
/** A changed setting takes a moment to reach the leader. */
const LIFT_ATTEMPTS = 40
const LIFT_RETRY_MS = 250
/** After this many polls without progress, the remaining offsets have no batch. */
const IDLE_POLLS = 20

/** One partition's offsets in both clusters. */
export interface Range {
  readonly topic: string
  readonly partition: number
  readonly promotedOffset: number
  /** Both clusters have the same records up to these offsets. */
  readonly fromOffset: number
  readonly sourceFromOffset: number
  readonly endOffset: number
  readonly sourceEndOffset: number
  readonly earliestOffset: number
  readonly sourceEarliestOffset: number
}

export interface Backlog extends Range {
  readonly sourceTopicId: string
  readonly isRenumbered: boolean
  readonly maxMessageBytes: number
  /** False under LogAppendTime. */
  readonly keepsTimestamps: boolean
  /** Whether either side may have deleted records that an earlier run has written. */
  readonly isCompacted: boolean
  /** The offsets that groups have committed. */
  readonly positions: readonly number[]
}

export interface Returned {
  readonly writtenCount: number
  /** The source's offset for each of the positions that differs there. */
  readonly moved: ReadonlyMap<number, number>
  readonly sourceEndOffset: number
}

interface Batch {
  readonly records: ConsumedRecord[]
  readonly codec: Codec
}

/** Asks for a marker in a partition that does not exist, which changes nothing. */
export async function acceptsMarkers({ requests }: Side, topic: string): Promise<boolean> {
  try {
    const place = { topic, partition: NO_PARTITION }
    const [code] = await requests.retried(() => writeFillers(requests, 'any', place, 1))
    return code === UNKNOWN_TOPIC_OR_PARTITION
  } catch (error) {
    if (error instanceof ClientError && error.code === 'unsupported') return false
    throw error
  }
}

/** Yields the committed records of the offsets [backlog.fromOffset, endOffset). */
async function* batchesOf({ cluster }: Side, backlog: Backlog, endOffset: number) {
  const { topic, partition, fromOffset: offset } = backlog
  const options = { isolation: 'committed', retryTimeoutMs: DELIVERY_TIMEOUT_MS } as const
  const fetcher = new Fetcher(cluster, { ...options, startAt: 'earliest' })
  await fetcher.assign([{ topic, partition, offset }])
  const position = () => fetcher.positions()[0]!.offset
  for (let idlePolls = 0; position() < endOffset;) {
    const before = position()
    for (const fetched of await fetcher.pollBatches()) {
      const { source } = fetched
      for (let start = fetched.start; start < fetched.end; start += batchSizeAt(source, start)) {
        if (isControlAt(source, start)) continue
        const all = recordsOf({ ...fetched, start, end: start + batchSizeAt(source, start) })
        const records = all.filter((record) => record.offset < endOffset)
        yield { records, codec: CODECS[attributesAt(source, start) & CODEC_MASK]! } satisfies Batch
      }
    }
    if (position() < before) throw new UserError(`${topic}-${partition} has been truncated`)
    idlePolls = position() > before ? 0 : idlePolls + 1
    if (idlePolls < IDLE_POLLS) continue
    if (backlog.isCompacted && fetcher.positions()[0]!.endOffset >= endOffset) return
    throw new UserError(`cannot read ${topic}-${partition} past offset ${position()}`)
  }
}

async function* recordsIn(side: Side, backlog: Backlog, endOffset: number) {
  for await (const { records } of batchesOf(side, backlog, endOffset)) yield* records
}

export interface ReturnDeps {
  onProgress(offsets: number): void
  /** Stores the changes that restore a topic's limits, in JSON, in case of an interruption. */
  noteLifted(topic: string, changes: string): Promise<unknown>
}

export class RecordReturn {
  readonly #sides: Sides
  readonly #deps: ReturnDeps
  /** By error code and topic. */
  readonly #lifted = new Map<string, Promise<void>>()
  /** The changes that give each topic its limits back. */
  readonly #limits = new Map<string, ConfigChanges>()
  readonly #writers = new Map<Codec, BatchWriter>()

  constructor(sides: Sides, deps: ReturnDeps) {
    this.#sides = sides
    this.#deps = deps
  }

  /** Throws UserError if the source has records that did not come from here. */
  async run(backlog: Backlog): Promise<Returned> {
    const { here, source } = this.#sides
    const { fromOffset, endOffset, sourceFromOffset, sourceEndOffset } = backlog
    const written = new WrittenRecords(
      recordsIn(source, { ...backlog, fromOffset: sourceFromOffset }, sourceEndOffset),
      backlog,
    )
    const positions = backlog.positions.filter((one) => one > fromOffset).sort((a, b) => b - a)
    const moved = new Map<number, number>()
    const limitBytes = Math.min(BATCH_BYTES, backlog.maxMessageBytes - RECORDS_AT)
    /** The source's offset for the next record, if there is no gap before it. */
    let next = sourceFromOffset
    let [doneOffset, sourceEnd, writtenCount] = [fromOffset, sourceEndOffset, 0]
    let pending: (Batch & { readonly firstOffset: number; sizeBytes: number }) | undefined
    const flush = async () => {
      if (pending === undefined) return
      const { firstOffset, records } = pending
      await this.#fill(backlog, sourceEnd, firstOffset)
      await this.#write(backlog, pending, firstOffset)
      sourceEnd = firstOffset + records.length
      writtenCount += records.length
      this.#deps.onProgress(records.at(-1)!.offset + 1 - doneOffset)
      doneOffset = records.at(-1)!.offset + 1
      pending = undefined
    }
    for await (const { records, codec } of batchesOf(here, backlog, endOffset)) {
      const sizeBytes = records.reduce((sum, one) => sum + sizeOf(one) + RECORD_FRAME_BYTES, 0)
      // A batch is never split for its size, because its records may fit only when compressed.
      if (pending && (pending.codec !== codec || pending.sizeBytes + sizeBytes > limitBytes)) {
        await flush()
      }
      for (const record of records) {
        while ((positions.at(-1) ?? Infinity) <= record.offset) moved.set(positions.pop()!, next)
        const target = backlog.isRenumbered ? next : record.offset
        await written.compare(target, record)
        if (target >= sourceEndOffset) {
          if (target > next) await flush()
          pending ??= { records: [], codec, firstOffset: target, sizeBytes: 0 }
          pending.records.push(record)
          pending.sizeBytes += sizeOf(record) + RECORD_FRAME_BYTES
        }
        next = target + 1
      }
    }
    await written.finish()
    await flush()
    const lastEnd = backlog.isRenumbered ? next : endOffset
    if (sourceEnd > lastEnd) throw foreignRecord(backlog, lastEnd)
    await this.#fill(backlog, sourceEnd, lastEnd)
    this.#deps.onProgress(endOffset - doneOffset)
    for (const position of positions) moved.set(position, next)
    return {
      writtenCount,
      sourceEndOffset: lastEnd,
      moved: lastEnd === endOffset ? new Map() : moved,
    }
  }

  async #write(backlog: Backlog, { records, codec }: Batch, offset: number): Promise<void> {
    const { cluster } = this.#sides.source
    const { topic, partition, sourceTopicId: topicId } = backlog
    if (!this.#writers.has(codec)) {
      this.#writers.set(
        codec,
        new BatchWriter(cluster, { compression: codec, createsTopics: false }, () => false),
      )
    }
    const deadlineMs = cluster.clock.monotonicMs() + DELIVERY_TIMEOUT_MS
    for (let attempt = 1; ; attempt++) {
      try {
        const batch = { topic, topicId, partition, records, deadlineMs, isInDoubt: false }
        const firstOffset = await this.#writers.get(codec)!.write(batch)
        if (firstOffset === offset || firstOffset === -1) return
        throw foreignRecord(backlog, offset)
      } catch (error) {
        if (error instanceof UserError) throw error
        if (!hasCode(error, LIFTABLE) || attempt === LIFT_ATTEMPTS) {
          const place = `${topic}-${partition} at offset ${offset}`
          const message = `the source did not accept the records of ${place}: ${messageOf(error)}`
          throw new UserError(message, exitCodeOf(error))
        }
        const key = `${error.code} ${topic}`
        if (!this.#lifted.has(key)) this.#lifted.set(key, this.#liftLimits(topic, error.code))
        await this.#lifted.get(key)
      }
      await cluster.pause(LIFT_RETRY_MS)
    }
  }

  /** Records that were valid when they were written may violate the topic's settings by now. */
  async #liftLimits(topic: string, errorCode: number): Promise<void> {
    const { requests } = this.#sides.source
    const configs = await readConfigs(requests, { topic })
    const lifts = Object.entries(LIFTS.get(errorCode)!).filter(([name]) => configs.has(name))
    // Kafka 3.6 to 3.9 have both timestamp limits, and the newer one takes precedence.
    const changes = lifts.filter(
      ([name]) => name !== OLD_TIMESTAMP_LIMIT || !configs.has(AGE_LIMIT),
    )
    await alterConfigs(requests, { topic }, Object.fromEntries(changes), true)
    const own = (name: string) => (configs.get(name)!.isOverride ? configs.get(name)!.value : null)
    const limits = Object.fromEntries(changes.map(([name]) => [name, own(name)]))
    this.#limits.set(topic, { ...this.#limits.get(topic), ...limits })
    await this.#deps.noteLifted(topic, JSON.stringify(this.#limits.get(topic)))
    await alterConfigs(requests, { topic }, Object.fromEntries(changes))
  }

  async restoreLimits(): Promise<void> {
    await Promise.allSettled(this.#lifted.values())
    for (const [topic, changes] of this.#limits) {
      await alterConfigs(this.#sides.source.requests, { topic }, changes)
      await this.#deps.noteLifted(topic, '')
    }
  }

  /** Markers are not idempotent, so a retry first finds out how many have been appended. */
  async #fill(backlog: Backlog, fromOffset: number, toOffset: number): Promise<void> {
    const { requests, cluster } = this.#sides.source
    const { topic, partition } = backlog
    let end: number | undefined = fromOffset
    const attempt = async () => {
      if (end === undefined) cluster.suspect(topic)
      const { leaderId: nodeId } = await cluster.leader(topic, partition)
      const known = end ?? (await settledEnd(requests, nodeId, backlog))
      const count = Math.max(0, Math.min(MARKERS_PER_REQUEST, toOffset - known))
      end = undefined
      for (const code of count > 0
        ? await writeFillers(requests, { nodeId }, backlog, count)
        : []) {
        check(code, `failed to write a marker to ${topic}-${partition}`)
      }
      end = known + count
    }
    while (end! < toOffset) await requests.retried(attempt)
    if (end! > toOffset) throw foreignRecord(backlog, toOffset)
  }
}

/**
 * The records that the source has gained since the promotion. Each must have come from here. One
 * side may lack a record only if it is before its log start, or if a later record has its key.
 */
class WrittenRecords {
  readonly #records: AsyncIterator<ConsumedRecord, void>
  readonly #backlog: Backlog
  /** The offsets of records that only one side has, by key, until a later record explains it. */
  readonly #onlyOurs = new Map<string, number>()
  readonly #onlyTheirs = new Map<string, number>()
  /** Null at the end. */
  #head: ConsumedRecord | null | undefined

  constructor(records: AsyncIterator<ConsumedRecord, void>, backlog: Backlog) {
    this.#records = records
    this.#backlog = backlog
  }

  /** Takes each of our records in turn, with the offset that it has or will have in the source. */
  async compare(offset: number, ours: ConsumedRecord): Promise<void> {
    const theirs = await this.#skipTo(offset)
    if (this.#onlyTheirs.size > 0) this.#onlyTheirs.delete(keyOf(ours))
    if (offset >= this.#backlog.sourceEndOffset) this.#expectExplained(this.#onlyOurs)
    else if (theirs?.offset === offset) {
      const isSameTime = ours.timestampMs === theirs.timestampMs || !this.#backlog.keepsTimestamps
      if (!isSameTime || !isSameRecord(ours, theirs)) throw foreignRecord(this.#backlog, offset)
      this.#onlyOurs.delete(keyOf(ours))
      this.#head = undefined
    } else if (offset >= this.#backlog.sourceEarliestOffset)
      this.#note(this.#onlyOurs, ours, offset)
  }

  async finish(): Promise<void> {
    await this.#skipTo(Number.POSITIVE_INFINITY)
    this.#expectExplained(this.#onlyOurs)
    this.#expectExplained(this.#onlyTheirs)
  }

  #note(unexplained: Map<string, number>, record: ConsumedRecord, offset: number): void {
    unexplained.set(keyOf(record), offset)
    if (!this.#backlog.isCompacted) this.#expectExplained(unexplained)
  }

  #expectExplained(unexplained: ReadonlyMap<string, number>): void {
    for (const offset of unexplained.values()) throw foreignRecord(this.#backlog, offset)
  }

  async #skipTo(offset: number): Promise<ConsumedRecord | null> {
    for (; ; this.#head = undefined) {
      if (this.#head === undefined) this.#head = (await this.#records.next()).value ?? null
      const head = this.#head
      if (head === null || head.offset >= offset) return head
      if (head.offset >= this.#backlog.earliestOffset)
        this.#note(this.#onlyTheirs, head, head.offset)
    }
  }
}

const keyOf = ({ key }: ConsumedRecord) => Buffer.from(key ?? []).toString('latin1')

const isSameBytes = (a: Uint8Array | null, b: Uint8Array | null) =>
  a === null || b === null ? a === b : Buffer.compare(a, b) === 0

const isSameRecord = (a: ConsumedRecord, b: ConsumedRecord) =>
  isSameBytes(a.key, b.key) &&
  isSameBytes(a.value, b.value) &&
  a.headers.length === b.headers.length &&
  a.headers.every(({ key, value }, at) => {
    return key === b.headers[at]!.key && isSameBytes(value, b.headers[at]!.value)
  })

export const foreignRecord = (place: { topic: string; partition: number }, offset: number) =>
  new UserError(
    `another producer has written to ${place.topic}-${place.partition} in the source at offset ` +
      `${offset}, so this cluster's records cannot follow. Leave the topic out with --exclude`,
  )
