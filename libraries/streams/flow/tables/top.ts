/** The aggregation that keeps the values with the highest scores. */
import { UserError } from '../../../../base/errors.ts'
import type { Codec } from '../../../client/topics/codec.ts'
import type { Edge, Node } from '../../graph/graph.ts'
import { UINT32_BYTES } from '../../state/layout.ts'
import { plain } from '../operators.ts'
import type { SessionFold } from '../windows/session-windows.ts'
import type { Windowed } from '../windows/windows.ts'

export type Score = (value: unknown, key: unknown) => number | bigint

/** Among equal scores, the value that came first stays ahead. */
export function topFold(name: string, count: number, score: Score): SessionFold {
  if (!Number.isSafeInteger(count) || count < 1) {
    throw new UserError(`the count of ${name} must be a positive integer, not ${count}`)
  }
  const add = (sum: unknown, value: unknown, key: unknown) => {
    const best = sum as readonly unknown[]
    const own = score(value, key)
    if (typeof own !== 'bigint' && (typeof own !== 'number' || Number.isNaN(own))) {
      throw new TypeError(`the score of ${name} is ${String(own)} instead of a number`)
    }
    const at = best.findLastIndex((one) => score(one, key) >= own) + 1
    return at >= count ? best : best.toSpliced(at, 0, value).slice(0, count)
  }
  const merge: SessionFold['merge'] = (a, b, key) => {
    return (b as readonly unknown[]).reduce((sum, value) => add(sum, value, key), a)
  }
  return { init: () => [], add, merge }
}

/** Encodes a list as the length (4 bytes) and the encoding of each item. */
export function listCodec(item: Codec<unknown>): Codec<unknown> {
  return {
    name: `list of ${item.name}`,
    encode(list) {
      const parts = (list as readonly unknown[]).flatMap((one) => {
        const [length, bytes] = [Buffer.allocUnsafe(UINT32_BYTES), item.encode(one)]
        length.writeUInt32BE(bytes.length)
        return [length, bytes]
      })
      return Buffer.concat(parts)
    },
    decode(bytes) {
      const list: unknown[] = []
      for (let at = 0; at < bytes.length;) {
        const end = at + UINT32_BYTES + bytes.readUInt32BE(at)
        list.push(item.decode(bytes.subarray(at + UINT32_BYTES, end)))
        at = end
      }
      return list
    },
  }
}

/** Encodes a `{ key, value }`. */
export function rowCodec(key: Codec<unknown>, value: Codec<unknown>): Codec<unknown> {
  const pair = listCodec({ name: 'bytes', encode: (one) => one as Buffer, decode: (one) => one })
  return {
    name: `${key.name} and ${value.name}`,
    encode(given) {
      const row = given as { readonly key: unknown; readonly value: unknown }
      return pair.encode([key.encode(row.key), value.encode(row.value)])
    },
    decode(bytes) {
      const [keyBytes, valueBytes] = pair.decode(bytes) as [Buffer, Buffer]
      return { key: key.decode(keyBytes), value: value.decode(valueBytes) }
    },
  }
}

/**
 * Creates a node that turns final results into rows whose key is their window, and whose timestamp
 * is its start. A window of one millisecond downstream then closes right after their own.
 */
export function byWindow(results: Edge): Node {
  return plain('by window', results, (forward) => (given, value) => {
    const { key, startMs, endMs } = given as Windowed<unknown>
    forward({ startMs, endMs }, { key, value }, startMs)
  })
}

/** Creates a node that removes the window of one millisecond from the keys again. */
export function ofWindow(results: Edge): Node {
  const node = plain('of window', results, (forward) => (given, value, timestampMs) => {
    forward((given as Windowed<unknown>).key, value, timestampMs)
  })
  return { ...node, windowsInKeys: () => -1 }
}
