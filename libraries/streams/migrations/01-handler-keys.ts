/**
 * Step 1: moves the state and the timers of handlers to the keys in the codec's own encoding.
 * Releases up to 0.2.0 stored a key as its producer had written it, and those up to 0.7.0 went on
 * doing so in a store that had such keys.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { groupBy } from '../../../base/group-by.ts'
import { canHaveSpellings } from '../stores/key-encodings.ts'
import type { Store } from '../stores/store.ts'
import { sourceOf } from '../stores/store-form.ts'
import { isTaken, spellingsIn } from './spellings.ts'
import type { Migration, OpenStore, Step } from './step.ts'

export const handlerKeys: Step = {
  subject: 'keys',
  appliesTo: (store) => store.handler !== undefined && canHaveSpellings(store),
  async run(migration, stores) {
    const { access, position } = migration
    const { partition } = position
    const withEqualKeys: string[] = []
    for (const [name, own] of groupBy(stores, ({ handler }) => handler!)) {
      const key = await moveKeys(migration, own)
      if (key === undefined) continue
      withEqualKeys.push(name)
      access.log(
        `${name} has separate state or timers for key ${key} and an equal key in partition ` +
          `${partition}, and possibly for others; they stay separate until the handler deletes ` +
          'one, or until you give it a new name and process its input again',
        { event: 'streams.key_duplicated', store: name, partition, key },
      )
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
    for await (const { stored, own } of spellingsIn(migration, store, all[at]!)) {
      if (all.some((rows) => isTaken(rows, stored, own))) duplicate ??= bytesOf(stored).toString()
      else for (const rows of all) migration.move(rows, stored, own)
      await migration.commitIfFull()
    }
  }
  return duplicate
}
