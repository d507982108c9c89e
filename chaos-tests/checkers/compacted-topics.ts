/**
 * Checks compacted topics. Older records of a key may be removed, but the latest must remain, and a
 * tombstone must be served for `delete.retention.ms`. Records keep their offsets, so the offset
 * identifies the latest record.
 */
import { entriesOf, type History, type Put, type Table, type Violation } from './history.ts'

/** Maximum number of violations reported for one read of a partition. */
const SHOWN_MAX = 3

interface Written {
  readonly key: string
  readonly value: string | null
  /** Undefined if the write was not acknowledged. */
  readonly offset: number | undefined
  readonly put: Put
}

/** The records written to one partition. */
interface Writes {
  readonly byKey: Map<string, Written[]>
  readonly byValue: Map<string, Written>
}

type Rule = (table: Table, writes: Writes) => Iterable<string>

function checkerOf(checker: string, rule: Rule) {
  return (history: History): Violation[] => {
    const writes = writesOf(history)
    return entriesOf(history, 'table').flatMap((table) => {
      const name = `${table.topic}-${table.partition}`
      const who = table.node === undefined ? table.client : `a disk scan of node ${table.node}`
      const found = [...rule(table, writes.get(name) ?? emptyWrites())]
      return found.slice(0, SHOWN_MAX).map((text) => {
        return { checker, message: `${name}: read by ${who} at ${table.startMs} ms: ${text}` }
      })
    })
  }
}

/** A read must include each key's last record acknowledged before it began, or a newer one. */
export const lostKeys = checkerOf('lost-key', function* (table, { byKey }) {
  const newest = new Map<string, number>()
  for (const [offset, key] of table.rows) newest.set(key, offset)
  for (const [key, rows] of byKey) {
    const last = lastAcknowledged(rows, table.startMs)
    if (last === undefined || (newest.get(key) ?? -1) >= last.offset!) continue
    // A follower's high watermark may not cover the record yet.
    if (table.node !== undefined && last.offset! >= table.toOffset) continue
    if (isReplaced(rows, last, table)) continue
    const shown = newest.has(key) ? `its latest record is at ${newest.get(key)}` : 'it is missing'
    yield `key ${key} was written at ${last.offset} (acknowledged at ${last.put.endMs} ms), but ` +
      `${shown}`
  }
})

/** Finds records that were never written, are corrupt, or have the wrong key or offset. */
export const unwrittenRows = checkerOf('unwritten-row', function* (table, { byKey, byValue }) {
  for (const [offset, key, value] of table.rows) {
    if (value === null) {
      const isWritten = byKey.get(key)?.some((row) => {
        return row.value === null && (row.offset ?? offset) === offset
      })
      if (isWritten !== true) yield `no client wrote a tombstone for key ${key} at ${offset}`
      continue
    }
    const written = byValue.get(value)
    if (written === undefined) yield `no client wrote ${value} (key ${key}, offset ${offset})`
    else if (written.key !== key) yield `${value} has key ${key} instead of ${written.key}`
    else if ((written.offset ?? offset) !== offset) {
      yield `${value} was written at offset ${written.offset} but read at ${offset}`
    }
  }
})

/** Compaction must keep records in order and must not duplicate them. */
export const disorderedRows = checkerOf('row-order', function* ({ rows }) {
  const values = new Map<string, number>()
  let before = -1
  for (const [offset, key, value] of rows) {
    if (offset <= before) yield `key ${key} at offset ${offset} was read after offset ${before}`
    before = offset
    if (value === null) continue
    const other = values.get(value)
    if (other !== undefined) yield `${value} is at offsets ${other} and ${offset}`
    values.set(value, offset)
  }
})

function writesOf(history: History): Map<string, Writes> {
  const partitions = new Map<string, Writes>()
  for (const put of entriesOf(history, 'put')) {
    const name = `${put.topic}-${put.partition}`
    const writes = partitions.getOrInsertComputed(name, () => emptyWrites())
    for (const [i, [key, value]] of put.rows.entries()) {
      const offset = put.offset === undefined ? undefined : put.offset + i
      const written = { key, value, offset, put }
      const row = writes.byKey.get(key)
      if (row === undefined) writes.byKey.set(key, [written])
      else row.push(written)
      if (value !== null) writes.byValue.set(value, written)
    }
  }
  return partitions
}

function emptyWrites(): Writes {
  return { byKey: new Map(), byValue: new Map() }
}

function lastAcknowledged(rows: readonly Written[], beforeMs: number): Written | undefined {
  let last: Written | undefined
  for (const row of rows) {
    const { offset, put } = row
    if (put.outcome !== 'ok' || offset === undefined || put.endMs! >= beforeMs) continue
    if (last === undefined || last.offset! < offset) last = row
  }
  return last
}

/**
 * Returns whether `last` may have been compacted away: either a newer record exists past the range
 * that was read, or the key's tombstone is old enough to have expired.
 */
function isReplaced(rows: readonly Written[], last: Written, table: Table): boolean {
  return rows.some((row) => {
    const { offset = Number.POSITIVE_INFINITY, value, put } = row
    if (put.startMs > table.endMs! || offset < last.offset!) return false
    const isBehind = !table.isCalm && row !== last && offset >= table.toOffset
    return isBehind || (value === null && table.endMs! - put.startMs >= table.deletionMs)
  })
}
