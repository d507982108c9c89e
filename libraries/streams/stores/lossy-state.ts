/** Detects state that JSON changes, so that results would depend on when it is read back. */
import type { Store } from './store.ts'
import { type Change, decoded } from './store-cache.ts'

/** Types are compared by name, because test runners such as Jest have their own globals. */
const LOST_TYPES = new Set(['Date', 'Map', 'Set'])

/** Describes a part of a changed entry that its JSON codec does not preserve, if there is one. */
export function lostPartOf(store: Store, changes: readonly Change[]): string | undefined {
  if (!store.value.name.endsWith('json')) return undefined
  for (const { kept, value } of changes) {
    const part = kept === null ? undefined : unusualPartOf(value)
    // A schema can restore such a value, for example by coercing a string to a date.
    if (part !== undefined && unusualPartOf(decoded(store, kept!.value)) !== part) return part
  }
  return undefined
}

function unusualPartOf(value: unknown): string | undefined {
  if (typeof value !== 'object' || value === null) return undefined
  const type = value.constructor?.name
  if (LOST_TYPES.has(type)) return `a ${type}`
  if ('toJSON' in value) return undefined
  if (Array.isArray(value) && value.includes(undefined)) return 'undefined in an array'
  for (const one of Object.values(value)) {
    const part = unusualPartOf(one)
    if (part !== undefined) return part
  }
  return undefined
}
