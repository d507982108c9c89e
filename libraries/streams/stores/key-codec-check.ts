/**
 * Detects that a release has changed a key codec, so that records no longer find their entries.
 *
 * Most changes encode a stored key differently. A changed default of a schema does not, because a
 * stored key has every field. Each commit therefore notes checksums of the defaults, which are
 * found by decoding a key without one of its fields.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { isPlainJson } from '../../client/topics/codec.ts'
import type { KeyDefaults } from '../partition.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { CLOCK_KEY, PREFIX, type StoreKind } from '../state/layout.ts'
import { canHaveSpellings } from './spellings.ts'
import type { Store } from './store.ts'

const KEYS_MAX = 100
const KINDS: readonly StoreKind[] = ['table', 'window', 'sliding', 'session']
/** The checksum of a field that a key may lack, and that has no default. */
const OPTIONAL = 0

type Fields = Record<string, unknown>
const hasFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export class KeyCodecCheck {
  readonly store: Store
  /** Whether the codec encodes a stored key differently. A handler follows such a change. */
  #hasOtherKeys = false
  #count = 0
  /** The checksum of each field's default, by its path. Required fields are left out. */
  readonly #defaults = new Map<string, number>()

  private constructor(store: Store) {
    this.store = store
  }

  /** Returns undefined if the store needs no check. `noted` is that of the last commit. */
  static async load(store: Store, rows: CommittedStore, noted: KeyDefaults | undefined) {
    if (!store.isPlaced || !KINDS.includes(store.kind) || !canHaveSpellings(store)) return undefined
    if (isPlainJson(store.key) && noted === undefined) return undefined
    const check = new KeyCodecCheck(store)
    for await (const [storeKey] of rows.entries()) if (!check.add(storeKey)) break
    return check
  }

  get note(): KeyDefaults | undefined {
    const entries = [...this.#defaults].filter(([, checksum]) => checksum !== OPTIONAL)
    return entries.length > 0 ? Object.fromEntries(entries) : undefined
  }

  /** Describes how the codec differs from the one that has written the store, if it does. */
  differenceFrom(noted: KeyDefaults = {}): string | undefined {
    if (this.#hasOtherKeys && this.store.handler === undefined) return 'encodes them differently'
    const changed = Object.keys(noted).find((path) => {
      return (this.#defaults.get(path) ?? noted[path]) !== noted[path]
    })
    return changed && `has changed or removed the default of ${changed}`
  }

  /** Examines a store key. Returns false once enough keys have been seen. */
  add(storeKey: string): boolean {
    if (this.#count >= KEYS_MAX) return false
    const prefix = PREFIX[this.store.kind]
    if (prefix > 0 && storeKey === CLOCK_KEY) return true
    this.#count++
    const text = storeKey.slice(prefix)
    const own = this.#recoded(text)
    // A table keeps a key that it cannot decode.
    if (own === undefined ? !this.store.isCopy : own !== text) this.#hasOtherKeys = true
    const key = parsed(own)
    if (hasFields(key)) this.#addDefaults(key, key, [])
    return true
  }

  #addDefaults(key: Fields, part: Fields, path: readonly string[]): void {
    for (const [name, value] of Object.entries(part)) {
      const at = [...path, name]
      if (hasFields(value)) this.#addDefaults(key, value, at)
      if (this.#defaults.has(at.join('.'))) continue
      // JSON leaves out a field that is undefined.
      part[name] = undefined
      const recoded = parsed(this.#recoded(textOf(Buffer.from(JSON.stringify(key)))))
      part[name] = value
      if (recoded === undefined) continue
      const given = at.reduce((one: unknown, field) => (one as Fields | null)?.[field], recoded)
      const json = JSON.stringify(given)
      this.#defaults.set(at.join('.'), json === undefined ? OPTIONAL : crc32c(Buffer.from(json)))
    }
  }

  /** Returns undefined if the codec rejects the key. */
  #recoded(text: string): string | undefined {
    const { key } = this.store
    try {
      return textOf(Buffer.from(key.encode(key.decode(bytesOf(text)))))
    } catch {
      return undefined
    }
  }
}

function parsed(text: string | undefined): unknown {
  if (text?.startsWith('{') !== true) return undefined
  try {
    return JSON.parse(String(bytesOf(text)))
  } catch {
    return undefined
  }
}
