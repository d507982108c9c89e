/**
 * Compacted topics: old rows of a key may go, the newest one stays, and a deletion is told for as
 * long as was promised. Rows stay where they were written, so their offsets say which is newest.
 */
import { entriesOf, type History, type Put, type Table, type Violation } from './history.ts'

/** Of one reading; the first few tell the story. */
const SHOWN_MAX = 3

interface Written {
  readonly key: string
  readonly value: string | null
  /** undefined: nobody was told. */
  readonly offset: number | undefined
  readonly put: Put
}

/** What was written to one partition. */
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
      const who = table.node === undefined ? table.client : `the disk of node ${table.node}`
      const found = [...rule(table, writes.get(name) ?? emptyWrites())]
      return found.slice(0, SHOWN_MAX).map((text) => {
        return { checker, message: `${name}: ${who}, ${table.startMs} ms: ${text}` }
      })
    })
  }
}

/** The newest row of a key that was acknowledged before the reading is there, or a newer one is. */
export const lostKeys = checkerOf('lost-key', function* (table, { byKey }) {
  const newest = new Map<string, number>()
  for (const [offset, key] of table.rows) newest.set(key, offset)
  for (const [key, rows] of byKey) {
    const last = lastAcknowledged(rows, table.startMs)
    if (last === undefined || (newest.get(key) ?? -1) >= last.offset!) continue
    // A follower need not know yet that all have it.
    if (table.node !== undefined && last.offset! >= table.toOffset) continue
    if (isReplaced(rows, last, table)) continue
    const shown = newest.has(key) ? `its newest row is at ${newest.get(key)}` : 'it has no row'
    yield `key ${key} was written at ${last.offset} (acknowledged at ${last.put.endMs} ms), and ${shown}`
  }
})

/** A row that nobody wrote, or not there, or not with this key; a damaged one too. */
export const unwrittenRows = checkerOf('unwritten-row', function* (table, { byKey, byValue }) {
  for (const [offset, key, value] of table.rows) {
    if (value === null) {
      const isWritten = byKey.get(key)?.some((row) => {
        return row.value === null && (row.offset ?? offset) === offset
      })
      if (isWritten !== true) yield `nobody deleted ${key} at ${offset}`
      continue
    }
    const written = byValue.get(value)
    if (written === undefined) yield `nobody wrote ${value} (key ${key}, offset ${offset})`
    else if (written.key !== key) yield `${value} was written to ${written.key}, not to ${key}`
    else if ((written.offset ?? offset) !== offset) {
      yield `${value} was written at ${written.offset} and is at ${offset}`
    }
  }
})

/** Compaction keeps the order of rows, and makes no second one of any. */
export const disorderedRows = checkerOf('row-order', function* ({ rows }) {
  const values = new Map<string, number>()
  let before = -1
  for (const [offset, key, value] of rows) {
    if (offset <= before) yield `the row of ${key} at ${offset} comes behind the one at ${before}`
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
    const writes = partitions.get(name) ?? emptyWrites()
    partitions.set(name, writes)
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
 * May `last` be gone? When a newer row lies behind what was read, or when the key was deleted long
 * enough ago.
 */
function isReplaced(rows: readonly Written[], last: Written, table: Table): boolean {
  return rows.some((row) => {
    const { offset = Number.POSITIVE_INFINITY, value, put } = row
    if (put.startMs > table.endMs! || offset < last.offset!) return false
    const isBehind = !table.isCalm && row !== last && offset >= table.toOffset
    return isBehind || (value === null && table.endMs! - put.startMs >= table.deletionMs)
  })
}
