/**
 * Step 2: moves the rows in the changelog of a table to the keys in the codec's own encoding.
 * Release 0.2.0 filled a new changelog with the keys of the table's topic as they were written, so
 * that no lookup or update found those rows.
 */

import { hasCurrentChangelog, rejectDuplicate } from '../release/task-stores.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import type { Store } from '../stores/store.ts'
import { canBeMoved, isTaken, type Migration, type Step, spellingsIn } from './step.ts'

export const tableKeys: Step = {
  subject: 'keys',
  appliesTo: (store, access) =>
    store.isCopy && access.backupOf(store) !== undefined && canBeMoved(store),
  async run(migration, tables) {
    const { access, position } = migration
    const { partition } = position
    for (const table of tables) {
      if (!(await hasCurrentChangelog(access, table, position))) continue
      const key = await moveRows(migration, table)
      if (key !== undefined) rejectDuplicate(migration.app, table, partition, key)
    }
    return {}
  },
}

/**
 * Moves the rows that the topic still has. Any other row may have been updated or deleted under its
 * own key since, and must not return. Returns the key of such a row, if there is one.
 */
async function moveRows(migration: Migration, table: Store): Promise<string | undefined> {
  const changelog = migration.access.backupOf(table)!
  const rows = await migration.open({ name: table.name, changelog })
  let inTopic: CommittedStore | undefined
  let left: string | undefined
  for await (const { stored, own } of spellingsIn(table, rows)) {
    inTopic ??= await migration.readTopic(table)
    const isLatest = inTopic.get(own)?.value === rows.get(stored)!.value
    if (isLatest && !isTaken(rows, stored, own)) migration.move(rows, stored, own)
    else left ??= stored
    await migration.commitIfFull()
  }
  return left
}
