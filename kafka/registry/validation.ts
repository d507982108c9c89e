/**
 * Checks that the schema ID or GUID of each produced key or value is in a subject of its topic.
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
} from '../../libraries/schemas/framing.ts'
import { type Strategy, subjectBy } from '../../libraries/schemas/subjects.ts'
import { recordNamesOf } from './record-names.ts'
import type { SchemaRegistry } from './registry.ts'

/** How long a producer may take to retry. */
const CONFIRMED_MS = 60_000
const MISSES_MAX = 1000

type Registry = Pick<SchemaRegistry, 'state' | 'catchUp' | 'clock' | 'probe' | 'strategyOf'>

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
  readonly #topic: string
  readonly #part: Part
  readonly #isKey: boolean
  readonly #header: Buffer
  /** The schema of the previous record in this batch, which was accepted. */
  #accepted: SchemaKey | undefined
  /** When the confirmation that each schema is unknown expires, or 0 while it is pending. */
  readonly #misses = new Map<SchemaKey, number>()

  constructor(registry: Registry, topic: string, part: Part) {
    this.#registry = registry
    this.#topic = topic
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
    const strategy = this.#registry.strategyOf(this.#topic, this.#part)
    const subject = subjectBy(strategy, this.#topic, this.#part, '<record name>')
    if (key === undefined) {
      const message = `The ${this.#part} has no schema ID; serialize it with a schema of ${subject}`
      return this.#reject(message)
    }
    const { state, clock } = this.#registry
    const ids = typeof key === 'number' ? [key] : state.resolveGuid(key)
    if (ids.some((id) => this.#isInSubject(id, strategy))) {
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

  #isInSubject(id: number, strategy: Strategy): boolean {
    const { state } = this.#registry
    const schema = state.schema(id)
    const names = strategy === 'TopicNameStrategy' || !schema ? [''] : recordNamesOf(schema)
    return names.some((name) => {
      const subject = subjectBy(strategy, this.#topic, this.#part, name)
      return state.usersOf(id).some((user) => user.subject === subject)
    })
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
