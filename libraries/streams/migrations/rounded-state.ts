/**
 * Releases up to 0.7.0 rounded the 64-bit integers that `json()` read, and the exact ones cannot be
 * recovered from their state. A partition's stores are therefore scanned once.
 *
 * - A rounded key, identity or string is never found again, so the application stops.
 * - A rounded number in a value may be an ID that the program compares, or a mere measurement. It
 *   is replaced when a record brings its exact integer, which it used to equal.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { STRINGS_AND_NUMBERS } from '../../client/topics/decimals.ts'
import { operatorOf, type Reason, stopFor } from '../doubts.ts'
import { recordsOfBlock } from '../flow/joins/join-blocks.ts'
import type { Definition } from '../graph/definition.ts'
import type { LoadedStore, Node } from '../graph/graph.ts'
import type { Position } from '../partition.ts'
import { type StoreAccess, storesWith } from '../release/task-stores.ts'
import { CLOCK_KEY, PREFIX, TIME_BYTES, UINT32_BYTES, uint32At } from '../state/layout.ts'

type Stores = ReadonlyMap<string, LoadedStore>

/** Matches long integers, but no part of a fraction or a hash, and no bigint of an identity. */
const LONG_INTEGERS = /(?<!\d[a-f.]*)(?:\d{16,}|\d(?:\.\d+)?e\+\d+)(?![\da-z]|\.\d)/gi
/** Matches a string, with the name of its property or the colon that makes it one. */
const STRINGS = /("[^"\\\d]*":\[?)?"[^"\\]*(?:\\.[^"\\]*)*":?/g

const isLong = (text: string): boolean => Math.abs(Number(text)) > Number.MAX_SAFE_INTEGER
const isNumber = (text: string): boolean => String(Number(text)) === text

/** Returns a position with the scan's note, and its stores. Throws UserError for rounded keys. */
export async function checkRounded(
  access: StoreAccess,
  app: Definition,
  position: Position,
  stores: Stores,
): Promise<{ readonly position: Position; readonly stores: Stores }> {
  const readsJson = app.flow.sources.some(({ isOwn, topic: { key, value } }) => {
    return !isOwn && (key?.name === 'json' || value.name === 'json')
  })
  if (!readsJson || stores.size === 0) return { position, stores }
  const rounded = position.rounded ?? (await scan(access, app, position, stores))
  const noted = { ...position, rounded }
  if (rounded.length === 0) return { position: noted, stores }
  const marked = Array.from(stores, ([name, one]) => [name, { ...one, rounded }] as const)
  return { position: noted, stores: new Map(marked) }
}

async function scan(access: StoreAccess, app: Definition, position: Position, stores: Stores) {
  let [lowest, highest] = [Infinity, -Infinity]
  const doubts: Reason[] = []
  for (const node of storesWith(app, position.topic)) {
    const store = node.store!
    const { committed, seed } = stores.get(store.name)!
    // Such a table has been read from its topic again.
    if (store.isCopy && (seed !== undefined || access.backupOf(store) === undefined)) continue
    const hasOwnKeys = app.flow.partOf(node).sources.some(({ source }) => source!.isOwn)
    // A handler has kept the keys of its topic exact, and so has any codec but JSON.
    const mayRound = hasOwnKeys || (store.key.name === 'json' && store.handler === undefined)
    const keys = new Evidence()
    for await (const [storeKey, { value }] of committed.entries()) {
      for (const [key, identity] of keysIn(node, storeKey, value)) {
        if (mayRound) keys.add('key', key!)
        if (identity !== undefined) keys.add('identity', identity)
      }
      if (store.isCopy || store.value.name !== 'json' || !/\d{16}|e\+/.test(value)) continue
      if (store.kind === 'join') continue
      for (const text of value.match(STRINGS) ?? [])
        keys.add('string', text, text.replace(/-?\d+/g, ''))
      for (const token of value.match(STRINGS_AND_NUMBERS) ?? []) {
        if (!isLong(token) || !isNumber(token)) continue
        lowest = Math.min(lowest, Number(token))
        highest = Math.max(highest, Number(token))
      }
    }
    if (keys.rounded === undefined) continue
    const name = operatorOf(store)
    const text =
      `${name} has state for ${keys.rounded} in partition ${position.partition}, which an ` +
      'earlier version of json() has probably rounded, so that records with the exact integer ' +
      'would not find it'
    doubts.push({ text, doubt: [name, 'rounded'], needsInput: true })
  }
  stopFor(app, doubts)
  return lowest > highest ? [] : [lowest, highest]
}

/** Returns the record keys in an entry, each with the identity or row key that follows it. */
function keysIn({ kind, store }: Node, storeKey: string, value: string): string[][] {
  if (storeKey === CLOCK_KEY || store!.kind === 'pending') return []
  if (store!.kind === 'join')
    return Array.from(recordsOfBlock(storeKey, value), ({ keyText }) => [keyText])
  if (kind !== 'distinct' && store!.kind !== 'subscriptions')
    return [[storeKey.slice(PREFIX[store!.kind])]]
  const end = UINT32_BYTES + uint32At(storeKey, 0)
  // A deadline can precede the identity, and begins with a zero byte.
  const rest = storeKey.slice(storeKey[end] === '\0' ? end + TIME_BYTES : end)
  return [[storeKey.slice(UINT32_BYTES, end), rest]]
}

/**
 * Tells rounded integers from strings of digits. Rounding gives only the texts of numbers, so any
 * other long integer proves that its place in the keys is exact.
 */
class Evidence {
  /** An example for each place, or null if the place is exact. */
  readonly #places = new Map<string, string | null>()

  add(part: string, text: string, shape = ''): void {
    const integers = text.match(LONG_INTEGERS) ?? []
    for (const [at, integer] of integers.entries()) {
      if (!isLong(integer)) continue
      const place = `${part} ${shape} ${at} of ${integers.length}`
      if (!isNumber(integer)) this.#places.set(place, null)
      else if (!this.#places.has(place)) this.#places.set(place, `the ${part} ${bytesOf(text)}`)
    }
  }

  get rounded(): string | undefined {
    return this.#places.values().find((example) => example !== null) ?? undefined
  }
}
