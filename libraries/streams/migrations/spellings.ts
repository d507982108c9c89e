/** Finds the keys that are stored in a producer's encoding, here called a spelling. */
import { isPlainJson } from '../../client/topics/codec.ts'
import { spellingsIn as allSpellingsIn } from '../stores/spellings.ts'
import type { Store } from '../stores/store.ts'
import type { OpenStore } from './step.ts'

/** Any other codec can change a key itself, so a stored key does not show how it was written. */
export const canBeMoved = ({ key }: Store): boolean => isPlainJson(key)

/** Yields each key that is not in the store's own encoding, together with that encoding. */
export async function* spellingsIn(
  store: Store,
  rows: OpenStore,
): AsyncGenerator<{ readonly stored: string; readonly own: string }> {
  for await (const { id: own, stored } of allSpellingsIn(store, rows.committed)) {
    if (rows.get(stored) !== undefined) yield { stored, own }
  }
}

/** Whether a move would overwrite another entry. An equal one is left from an interrupted move. */
export function isTaken(rows: OpenStore, stored: string, own: string): boolean {
  const [from, to] = [rows.get(stored), rows.get(own)]
  if (from === undefined || to === undefined) return false
  return from.value !== to.value || from.timestampMs !== to.timestampMs
}
