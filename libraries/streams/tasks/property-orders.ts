/** The orders in which JSON keys list their properties. Stores compare such keys as text. */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { LONG_INTEGERS } from '../stores/foreign-records.ts'

const ORDERS_MAX = 100

export class PropertyOrders {
  /** Whether some set of property names has occurred in more than one order. */
  hasSeveral = false
  readonly #ordersBySet = new Map<string, Map<string, string[]>>()
  #count = 0

  add(key: Buffer): void {
    const names = key.includes(',') ? namesIn(parsed(key)) : []
    if (names.length < 2 || this.#count === ORDERS_MAX) return
    const orders = this.#ordersBySet.get(setOf(names)) ?? new Map<string, string[]>()
    if (!orders.has(String(names))) this.#count++
    this.#ordersBySet.set(setOf(names), orders.set(String(names), names))
    this.hasSeveral ||= orders.size > 1
  }

  /** Returns the other texts that an equal key has, if it has one of the orders seen so far. */
  othersOf(keyText: string): string[] {
    // Parsing rounds long integers, which would make different keys equal.
    if (!this.hasSeveral || keyText.search(LONG_INTEGERS) >= 0) return []
    const key = parsed(bytesOf(keyText))
    const orders = this.#ordersBySet.get(setOf(namesIn(key)))?.values() ?? []
    const texts = [...orders].map((names) => textOf(Buffer.from(JSON.stringify(key, names))))
    return texts.filter((text) => text !== keyText)
  }
}

const setOf = (names: readonly string[]): string => String(names.toSorted())

function parsed(key: Buffer): unknown {
  try {
    return JSON.parse(key.toString())
  } catch {
    // The record fails when it is decoded.
    return undefined
  }
}

/** Returns the property names at all levels of a value, in the order of their first occurrence. */
function namesIn(value: unknown): string[] {
  if (typeof value !== 'object' || value === null) return []
  const own = Array.isArray(value) ? [] : Object.keys(value)
  return [...new Set([...own, ...Object.values(value).flatMap(namesIn)])]
}
