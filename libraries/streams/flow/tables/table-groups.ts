/**
 * Aggregation of a table's rows by another key. An update is sent to the row's old group, which
 * subtracts the old value, and to its new group, which adds the new value.
 */

import { varintBytes, writeVarint } from '../../../../base/bytes.ts'
import { UserError } from '../../../../base/errors.ts'
import { type Codec, encodeText } from '../../../client/topics/codec.ts'
import { withoutDigits } from '../../../client/topics/decimals.ts'
import type { Edge, Node } from '../../graph/graph.ts'
import { roundedBytesOf } from '../../migrations/rounded-rows.ts'
import { murmur3Text } from '../../stores/murmur3.ts'
import type { Store } from '../../stores/store.ts'
import type { Fold } from '../../stores/store-cache.ts'
import { IndexedStore } from '../indexed-store.ts'
import { ROW_CHANGES, type RowChange } from './table.ts'

/** An aggregation from which a value can be removed again. */
export interface GroupFold extends Fold {
  readonly subtract: (sum: unknown, value: unknown, key: unknown) => unknown
}

/** The last byte of an encoded change tells which values it has. */
const ONLY_BEFORE = 0
const ONLY_AFTER = 1
const BOTH = 2

/** Returns the output of a table that has a `RowChange` for every update. */
export function changesOf(table: Node): Edge {
  const { key, value } = table.store!
  const changes = changeCodec(value)
  const withNone: Codec<RowChange> = {
    ...changes,
    encode: (one) => ((one.before ?? one.after) === undefined ? Buffer.of() : changes.encode(one)),
    decode: (bytes) => (bytes.length === 0 ? NO_CHANGE : changes.decode(bytes)),
  }
  return { node: table, port: ROW_CHANGES, key, value: withNone }
}

const NO_CHANGE: RowChange = { before: undefined, after: undefined }

/**
 * Creates a node that keys the changes of a table by group. A null key means no group. If failures
 * are dead-lettered, an old value that fails has also failed when it was new, and is in no group.
 */
export function regroup(
  changes: Edge,
  keyOf: (value: unknown, key: unknown) => unknown,
  keyCodec: Codec<unknown>,
  hasDeadLetter: boolean,
): Node {
  const groupOf = (value: unknown, key: unknown) => {
    return value === undefined ? undefined : (keyOf(value, key) ?? undefined)
  }
  const isSame = (a: unknown, b: unknown) => {
    return a === b || (b !== undefined && encodeText(keyCodec, a) === encodeText(keyCodec, b))
  }
  return {
    kind: 'groupBy',
    inputs: [changes],
    open(_, out) {
      const forward = out('results')!
      const fits = (group: unknown, change: unknown, timestampMs: number) => {
        try {
          forward(group, change, timestampMs)
          return true
        } catch {
          // The two values are then sent separately, which shows the one at fault, if any.
          return false
        }
      }
      return (key, change, timestampMs) => {
        const { before, after } = change as RowChange
        const to = groupOf(after, key)
        try {
          const from = groupOf(before, key)
          // One record for an unchanged group hides the state between the two steps (KIP-904).
          if (from !== undefined && isSame(from, to) && fits(from, change, timestampMs)) return
          if (from !== undefined) forward(from, { before, after: undefined }, timestampMs)
        } catch (error) {
          if (!hasDeadLetter || error instanceof UserError) throw error
        }
        if (to !== undefined) forward(to, { before: undefined, after }, timestampMs)
      }
    },
  }
}

/**
 * Creates the node that keeps a group consistent when one of its changes is dead-lettered. The row
 * then counts as absent, so the store remembers how often each value must not be subtracted.
 */
export function skipFailedRows(changes: Edge, store: Store, rows: Codec<unknown>): Node {
  return {
    kind: 'skipped rows',
    name: store.name,
    inputs: [changes],
    store,
    open(task, out) {
      const counts = new IndexedStore(store, task.load(store), task.undo)
      const { cells } = counts
      const forward = out('results')
      const bytesOf = (row: unknown) => (row === undefined ? undefined : withoutDigits(rows, row))
      task.keep(counts)
      return (key, change, timestampMs) => {
        const { before, after } = change as RowChange
        /** Changes the count of a value, unless it would become negative. */
        const count = (row: Uint8Array | undefined, step: number): boolean => {
          if (row === undefined) return false
          const cell = cells.at(cells.textOf(key) + murmur3Text(row), key, false)
          const total = ((cell.value as number | undefined) ?? 0) + step
          if (total >= 0) cells.set(cell, total === 0 ? undefined : total, timestampMs)
          return total >= 0
        }
        const apply = (isSubtracted: boolean, isAdded: boolean) => () => {
          const wasAdded = !count(bytesOf(before), -1) && !count(roundedBytesOf(rows, before), -1)
          if (!isAdded) count(bytesOf(after), 1)
          const rest = {
            before: wasAdded && isSubtracted ? before : undefined,
            after: isAdded ? after : undefined,
          }
          if ((rest.before ?? rest.after) !== undefined) forward?.(key, rest, timestampMs)
        }
        task.ifFailed(apply(true, false), apply(false, true), apply(false, false))
        apply(true, true)()
      }
    },
  }
}

/** Converts an aggregation of rows to one of their changes. */
export function foldOfChanges(fold: GroupFold): Fold {
  return {
    init: () => undefined,
    add(sum, change, key) {
      const { before, after } = change as RowChange
      const rest = before === undefined || sum === undefined ? sum : fold.subtract(sum, before, key)
      return after === undefined ? rest : fold.add(rest ?? fold.init(), after, key)
    },
  }
}

/** Encodes a change like Kafka Streams: `[varint length of after] after before flag`. */
export function changeCodec(value: Codec<unknown>): Codec<RowChange> {
  return {
    name: `change of ${value.name}`,
    encode({ before, after }) {
      if (after === undefined) return Buffer.concat([value.encode(before), Buffer.of(ONLY_BEFORE)])
      const bytes = value.encode(after)
      if (before === undefined) return Buffer.concat([bytes, Buffer.of(ONLY_AFTER)])
      return Buffer.concat([varintOf(bytes.length), bytes, value.encode(before), Buffer.of(BOTH)])
    },
    decode(bytes) {
      const flag = bytes.at(-1)
      const body = bytes.subarray(0, -1)
      if (flag === ONLY_BEFORE) return { before: value.decode(body), after: undefined }
      if (flag === ONLY_AFTER) return { before: undefined, after: value.decode(body) }
      if (flag !== BOTH) throw new TypeError(`unknown kind of change ${flag}`)
      const start = body.findIndex((byte) => byte < 0x80) + 1
      const zigzag = body.subarray(0, start).reduceRight((n, byte) => n * 0x80 + (byte & 0x7f), 0)
      const end = start + zigzag / 2
      const after = value.decode(body.subarray(start, end))
      return { before: value.decode(body.subarray(end)), after }
    },
  }
}

/** Encodes a length as a zigzag varint. */
function varintOf(length: number): Buffer {
  const bytes = Buffer.allocUnsafe(varintBytes(length))
  writeVarint(bytes, 0, length)
  return bytes
}
