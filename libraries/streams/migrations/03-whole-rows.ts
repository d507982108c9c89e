/**
 * Step 3: replaces the rows in the changelog of a table with those of its topic. Releases up to
 * 0.2.0 stored only the fields that the codec had decoded. The operators that follow the table keep
 * what they have received.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import type { Node, Source } from '../graph/graph.ts'
import { hasCurrentChangelog } from '../release/task-stores.ts'
import type { StoredValue } from '../state/committed-store.ts'
import { isRowCodec } from '../stores/foreign-records.ts'
import { notReadyIn } from '../stores/schema-codecs.ts'
import type { Store } from '../stores/store.ts'
import type { Migration, Step } from './step.ts'

export const wholeRows: Step = {
  subject: 'rows',
  appliesTo: (store, access) =>
    store.isCopy && access.backupOf(store) !== undefined && isRowCodec(store.value),
  async run(migration, tables) {
    const { access, position } = migration
    for (const table of position.hasWholeRows ? [] : tables) {
      if (await hasCurrentChangelog(access, table, position)) await replaceRows(migration, table)
    }
    return {}
  },
}

async function replaceRows(migration: Migration, table: Store): Promise<void> {
  const { access, app } = migration
  const { time } = app.flow.nodes.find((node) => node.store === table)!.source!
  const followers = app.flow.followersOf(table)
  const rows = await migration.open({ name: table.name, changelog: access.backupOf(table)! })
  const inTopic = await migration.readTopic(table)
  let isLogged = false
  for await (const [key, stored] of rows.committed.entries()) {
    const row = inTopic.get(key)
    if (row === undefined || row.value === stored.value) continue
    if (row.value.length > (access.rowBytesMax ?? Infinity)) continue
    if (!(await access.waiter.run(() => isSameRow(table, time, key, stored, row)))) continue
    if (!isLogged) logFollowers(migration, table, followers)
    isLogged = true
    // These operators refer to each row by a hash of its stored bytes.
    if (followers.some(({ kind }) => kind === 'subscribe' || kind === 'groupBy')) return
    migration.set(rows, key, { value: row.value, timestampMs: stored.timestampMs })
    await migration.commitIfFull()
  }
}

function logFollowers({ access }: Migration, table: Store, followers: readonly Node[]): void {
  for (const { follows } of followers) {
    access.log(
      `${follows!.name} has the rows of ${table.name} without the fields that their schema ` +
        'lacked; give both new names when the program needs those fields',
      { event: 'streams.migrated', step: 3, count: 0, operator: follows!.name },
    )
  }
}

/** Whether a stored row came from a record, which may instead have been dead-lettered. */
function isSameRow(
  store: Store,
  time: Source['time'],
  key: string,
  stored: StoredValue,
  record: StoredValue,
): boolean {
  try {
    const row = store.value.decode(bytesOf(record.value))
    const info = { timestampMs: record.timestampMs, headers: [] }
    const timeMs = time?.(row, store.key.decode(bytesOf(key)), info) ?? record.timestampMs
    if (Math.floor(timeMs) !== stored.timestampMs) return false
    if (store.value.name !== 'json') return true
    // Objects can lack fields, and a schema can have added defaults.
    const [kept, written] = [stored, record].map(({ value }) => JSON.parse(value))
    return Object.entries(kept).every(([name, one]) => {
      return typeof one === 'object' || (written[name] ?? one) === one
    })
  } catch (error) {
    if (notReadyIn(error) !== undefined) throw error
    return false
  }
}
