/**
 * Aggregation of a table's rows by another key. An update is sent to the row's old group, which
 * subtracts the old value, and to its new group, which adds the new value.
 */
import { varintBytes, writeVarint } from '../../base/bytes.ts'
import { type Codec, encodeText } from '../../client/topics/codec.ts'
import type { Fold } from './cells.ts'
import type { Edge, Node } from './graph.ts'
import type { RowChange } from './table.ts'

/** An aggregation from which a value can be removed again. */
export interface GroupFold extends Fold {
  readonly subtract: (sum: unknown, value: unknown, key: unknown) => unknown
}

/** The last byte of an encoded change tells which values it has. */
const ONLY_BEFORE = 0
const ONLY_AFTER = 1
const BOTH = 2

/** Creates a node that keys the changes of a table by group. A null key means no group. */
export function regroup(
  changes: Edge,
  keyOf: (value: unknown, key: unknown) => unknown,
  keyCodec: Codec<unknown>,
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
      return (key, change, timestampMs) => {
        const { before, after } = change as RowChange
        const from = groupOf(before, key)
        const to = groupOf(after, key)
        // One record for an unchanged group hides the state between the two steps (KIP-904).
        if (from !== undefined && isSame(from, to)) return forward(from, change, timestampMs)
        if (from !== undefined) forward(from, { before, after: undefined }, timestampMs)
        if (to !== undefined) forward(to, { before: undefined, after }, timestampMs)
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
