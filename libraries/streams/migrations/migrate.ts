/**
 * The migration stage. Before the stores of a partition are restored, it converts the changelog
 * entries that earlier releases have written, so that the tasks know only the present form.
 *
 * A step has its own commits, because a task's first commit has no size limit. Finished steps are
 * noted with the committed offset, so they run again after a commit by a tool or a rollback.
 *
 * Invariant: a step loses nothing if only a prefix of its records is written, and completes the
 * work when it runs again. It is noted as finished only by the claim after its last commit.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { Definition } from '../graph/definition.ts'
import type { Position } from '../partition.ts'
import { storesWith } from '../release/task-stores.ts'
import { handlerKeys } from './01-handler-keys.ts'
import { tableKeys } from './02-table-keys.ts'
import { wholeRows } from './03-whole-rows.ts'
import { Migration, type MigrationAccess, type Step } from './step.ts'

/** A step's number is its place in this list, from 1. Offsets store it, so only append. */
export const STEPS: readonly Step[] = [handlerKeys, tableKeys, wholeRows]

/** Runs the steps that a partition still needs, and returns its position with their notes. */
export async function migrate(
  access: MigrationAccess,
  app: Definition,
  position: Position,
): Promise<Position> {
  const { topic, partition, migrated = [] } = position
  const all = storesWith(app, topic).map(({ store }) => store!)
  const checksums: number[] = []
  let result = position
  for (const [at, step] of STEPS.entries()) {
    const stores = all.filter((store) => step.appliesTo(store, access))
    const names = stores.map(({ name }) => name).sort()
    checksums.push(crc32c(Buffer.from(names.join(' '))))
    if (stores.length === 0 || checksums[at] === migrated[at]) continue
    const migration = new Migration(access, app, position)
    try {
      result = { ...result, ...(await step.run(migration, stores)) }
      await migration.commit()
    } finally {
      await migration.close()
    }
    const { count } = migration
    if (count === 0) continue
    access.log(
      `migrated ${count} ${step.subject} of ${names.join(', ')} in ${topic}-${partition}`,
      {
        event: 'streams.migrated',
        step: at + 1,
        topic,
        partition,
        count,
      },
    )
  }
  return { ...result, migrated: checksums.some((sum) => sum !== 0) ? checksums : undefined }
}
