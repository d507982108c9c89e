/**
 * Step 1: moves the state and the timers of handlers to the keys in the codec's own encoding.
 * Releases up to 0.2.0 stored a key as its producer had written it, and those up to 0.7.0 went on
 * doing so in a store that had such keys.
 */

import { rejectDuplicate } from '../release/task-stores.ts'
import type { Store } from '../stores/store.ts'
import { sourceOf } from '../stores/store-form.ts'
import type { Migration, OpenStore, Step } from './step.ts'
import { canBeMoved, isTaken, spellingsIn } from './step.ts'

export const handlerKeys: Step = {
  subject: 'keys',
  appliesTo: (store) => store.handler !== undefined && canBeMoved(store),
  async run(migration, stores) {
    const { app, position } = migration
    const { partition } = position
    const withEqualKeys: string[] = []
    for (const [name, own] of Map.groupBy(stores, ({ handler }) => handler!)) {
      const key = await moveKeys(migration, own)
      if (key === undefined) continue
      withEqualKeys.push(name)
      rejectDuplicate(app, own[0]!, partition, key)
    }
    return { withEqualKeys: withEqualKeys.length > 0 ? withEqualKeys : undefined }
  },
}

/** Moves the state and the timer of each key together. Returns a key that had to stay, if any. */
async function moveKeys(migration: Migration, stores: readonly Store[]) {
  const all: OpenStore[] = []
  for (const store of stores) all.push(await migration.open(sourceOf(store)))
  let duplicate: string | undefined
  for (const [at, store] of stores.entries()) {
    for await (const { stored, own } of spellingsIn(store, all[at]!)) {
      if (all.some((rows) => isTaken(rows, stored, own))) duplicate ??= stored
      else for (const rows of all) migration.move(rows, stored, own)
      await migration.commitIfFull()
    }
  }
  return duplicate
}
