/** Finds the keys that are stored in a producer's encoding, here called a spelling. */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { handlerKeyOf, isExact } from '../stores/foreign-records.ts'
import { ROWS_MAX } from '../stores/row-sample.ts'
import type { Store } from '../stores/store.ts'
import type { Migration, OpenStore } from './step.ts'

/** Whether a store's keys can have spellings. Every release has encoded keys with schemas again. */
export const canHaveSpellings = ({ key }: Store): boolean =>
  !isExact(key) && key.framing === undefined

/** Yields each key that is not in the store's own encoding, together with that encoding. */
export async function* spellingsIn(
  { position }: Migration,
  store: Store,
  rows: OpenStore,
): AsyncGenerator<{ readonly stored: string; readonly own: string }> {
  // Releases 0.3.0 to 0.7.0 have noted the large stores in which they found no spelling.
  const { withOwnKeys = [] } = position as { readonly withOwnKeys?: readonly string[] }
  if (withOwnKeys.includes(store.name)) return
  for await (const [stored] of rows.committed.entries()) {
    const own = textOf(handlerKeyOf(store.key, bytesOf(stored), []))
    if (own !== stored && rows.get(stored) !== undefined) yield { stored, own }
  }
}

/** Checks the first keys of a store for one that its codec no longer finds. */
export async function beginsWithSpelling(store: Store, rows: CommittedStore): Promise<boolean> {
  let count = 0
  for await (const [stored] of rows.entries()) {
    const own = textOf(handlerKeyOf(store.key, bytesOf(stored), []))
    if (own !== stored && rows.get(own) === undefined) return true
    if (++count === ROWS_MAX) break
  }
  return false
}

/** Whether a move would overwrite another entry. An equal one is left from an interrupted move. */
export function isTaken(rows: OpenStore, stored: string, own: string): boolean {
  const [from, to] = [rows.get(stored), rows.get(own)]
  if (from === undefined || to === undefined) return false
  return from.value !== to.value || from.timestampMs !== to.timestampMs
}
