/**
 * Checks that the schema ID or GUID of each produced key or value belongs to the topic's subject.
 * The data itself is not decoded.
 *
 * Invariant: a schema is rejected only after the copy has caught up since that schema was first
 * seen. Until then the error is retriable, because the schema may have just been registered.
 */

import { readInt32 } from '../../base/wire/batch/batch-layout.ts'
import type { RecordFilter, RecordRejection } from '../../base/wire/batch/batch-validation.ts'
import type { RecordCursor } from '../../base/wire/batch/record-cursor.ts'
import { INVALID_RECORD, NOT_ENOUGH_REPLICAS } from '../../base/wire/errors.ts'
import {
  HEADER_NAMES,
  ID_FRAME_BYTES,
  ID_MAGIC,
  type Part,
  type SchemaKey,
  schemaKeyAt,
  subjectOf,
} from '../../libraries/schemas/framing.ts'
import type { SchemaRegistry } from './registry.ts'

/** How long a producer may take to retry. */
const CONFIRMED_MS = 60_000
const MISSES_MAX = 1000

type Registry = Pick<SchemaRegistry, 'state' | 'catchUp' | 'clock' | 'probe'>

/** Returns undefined if no part of a record is validated. */
export function schemaFilter(
  registry: Registry,
  topic: string,
  parts: readonly Part[],
): RecordFilter | undefined {
  const [first, second] = parts.map((part) => new PartFilter(registry, topic, part))
  if (first === undefined || second === undefined) return first
  return {
    begin() {
      first.begin()
      second.begin()
    },
    check: (records, cursor) => first.check(records, cursor) ?? second.check(records, cursor),
  }
}

class PartFilter implements RecordFilter {
  readonly #registry: Registry
  readonly #subject: string
  readonly #part: Part
  readonly #isKey: boolean
  readonly #header: Buffer
  /** The schema of the previous record in this batch, which was accepted. */
  #accepted: SchemaKey | undefined
  /** When the confirmation that each schema is unknown expires, or 0 while it is pending. */
  readonly #misses = new Map<SchemaKey, number>()

  constructor(registry: Registry, topic: string, part: Part) {
    this.#registry = registry
    this.#subject = subjectOf(topic, part)
    this.#part = part
    this.#isKey = part === 'key'
    this.#header = Buffer.from(HEADER_NAMES[part])
  }

  begin(): void {
    this.#accepted = undefined
  }

  check(records: Buffer, cursor: RecordCursor): RecordRejection | undefined {
    const start = this.#isKey ? cursor.keyStart : cursor.valueStart
    const length = this.#isKey ? cursor.keyLength : cursor.valueLength
    if (length < 0) return undefined
    const hasId =
      cursor.headerCount === 0 && length >= ID_FRAME_BYTES && records[start] === ID_MAGIC
    const key = hasId ? readInt32(records, start + 1) : this.#keyOf(records, cursor, start, length)
    return key !== undefined && key === this.#accepted ? undefined : this.#judge(key)
  }

  #keyOf(records: Buffer, cursor: RecordCursor, start: number, length: number) {
    const name = this.#header
    let [from, size] = [start, length]
    cursor.firstHeader()
    for (let left = cursor.headerCount; left > 0 && cursor.nextHeader(); left--) {
      const at = cursor.headerKeyStart
      if (
        cursor.headerKeyLength !== name.length ||
        name.some((byte, i) => records[at + i] !== byte)
      )
        continue
      const isNull = cursor.headerValueLength < 0
      from = isNull ? start : cursor.headerValueStart
      size = isNull ? length : cursor.headerValueLength
    }
    return schemaKeyAt(records, from, size)
  }

  #judge(key: SchemaKey | undefined): RecordRejection | undefined {
    const subject = this.#subject
    if (key === undefined) {
      const message = `The ${this.#part} has no schema ID; serialize it with a schema of ${subject}`
      return this.#reject(message)
    }
    const { state, clock } = this.#registry
    const ids = typeof key === 'number' ? [key] : state.idsWithGuid(key)
    if (ids.some((id) => state.usersOf(id).some((user) => user.subject === subject))) {
      this.#accepted = key
      this.#misses.delete(key)
      return undefined
    }
    const untilMs = this.#misses.get(key)
    if (untilMs !== undefined && untilMs > clock.monotonicMs()) {
      // Each confirmation is used once, since the producer may register the schema next.
      this.#misses.delete(key)
      const message = `Schema ${key} of the ${this.#part} is not a version of subject ${subject}`
      return this.#reject(message)
    }
    if (untilMs !== 0) void this.#confirm(key)
    const message = `Schema ${key} is being looked up in subject ${subject}; try again`
    return { error: NOT_ENOUGH_REPLICAS, message }
  }

  #reject(message: string): RecordRejection {
    this.#registry.probe.rejectedBatches++
    return { error: INVALID_RECORD, message }
  }

  async #confirm(key: SchemaKey): Promise<void> {
    const misses = this.#misses
    if (misses.size >= MISSES_MAX) misses.delete(misses.keys().next().value!)
    misses.set(key, 0)
    const isCurrent = await this.#registry.catchUp()
    if (!isCurrent) misses.delete(key)
    else if (misses.has(key)) misses.set(key, this.#registry.clock.monotonicMs() + CONFIRMED_MS)
  }
}
