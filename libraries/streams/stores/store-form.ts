/**
 * Detects an incompatible change to a store's form: a table, a kind of window or a join. A
 * release that reused a store name for another form would add to aggregates with another meaning.
 *
 * Stores other than tables write their form in a header on the first changelog record of each
 * commit, and compaction retains at least the last of these. A table is recognized by keys that
 * contain no timestamp.
 */

import { bytesOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import type { ConsumedRecord } from '../../client/fetched-batches.ts'
import type { StoreSource } from '../state/committed-store.ts'
import { storeKey } from '../state/layout.ts'
import type { Store } from './store.ts'

const HEADER = 'odradek.form'
export const PENDING_FORM = 'pending records'

/** These strings are stored in changelogs and must not change. */
export function formOf({ kind, sizeMs, calendar }: Store): string {
  if (calendar !== undefined) return calendar.name
  if (kind === 'window') return `windows of ${sizeMs} ms`
  if (kind === 'sliding') return `sliding windows of ${sizeMs} ms`
  if (kind === 'join') return 'a join buffer'
  if (kind === 'subscriptions') return 'foreign-key subscriptions'
  if (kind === 'pending') return PENDING_FORM
  return kind === 'session' ? 'sessions' : 'a table'
}

export function formHeaders(store: Store): ConsumedRecord['headers'] {
  return store.kind === 'table' ? [] : [{ key: HEADER, value: bytesOf(formOf(store)) }]
}

export function sourceOf(store: Store): StoreSource & Required<Pick<StoreSource, 'storeKey'>> {
  const { name, changelog, kind, isCopy, accepts = () => true } = store
  const form = formOf(store)
  return {
    name,
    changelog,
    accepts,
    form: kind === 'table' ? '' : form,
    storeKey: (key, headers) => {
      if (isCopy) return key
      const own = storeKey(kind, key)
      const stored = headers.find((header) => header.key === HEADER)?.value?.toString()
      if (own !== undefined && (stored ?? form) === form) return own
      throw new UserError(
        `store ${name} was written as ${stored ?? 'another kind of store'} but is now declared ` +
          `as ${form}; give the store a new name`,
        1,
        { code: 'conflict' },
      )
    },
  }
}
