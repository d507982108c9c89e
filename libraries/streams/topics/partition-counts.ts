/** Finds the topics whose keys do not meet, because their partition counts differ. */
import { ANY_ADVICE, KEY_BY_ADVICE } from '../../client/admin/stream-apps.ts'
import type { Reason } from '../doubts.ts'
import { externalTopicsOf } from '../graph/dataflow.ts'
import { type Definition, needsChangelog } from '../graph/definition.ts'
import { declaredIn } from '../graph/partitioners.ts'
import { internalTopicsOf, partitionsOf } from '../graph/topics.ts'
import type { Store } from '../stores/store.ts'

/** `counts` has the topics that exist. `isLogged` tells whether a table has a changelog. */
export function mismatchedCounts(
  app: Definition,
  counts: ReadonlyMap<string, number>,
  isLogged = (table: Store) => needsChangelog(app, table),
): Reason[] {
  return app.parts.flatMap((part): Reason | [] => {
    const wanted = partitionsOf(app, part, (topic) => counts.get(topic))
    const isOdd = (topic: string) => (counts.get(topic) ?? wanted) !== wanted
    const inputs = externalTopicsOf(part.sources)
    const other = inputs.find(isOdd)
    if (other !== undefined) {
      const text =
        `topics ${inputs[0]} (${wanted} partitions) and ${other} (${counts.get(other)}) are not ` +
        'co-partitioned; repartition one of them with keyBy'
      return { text }
    }
    const own = internalTopicsOf({ ...app, parts: [part] }, (one) => !one.isCopy || isLogged(one))
    const odd = own.find(isOdd)
    if (odd === undefined) return []
    const state = part.stores.find(({ store }) => store!.changelog === odd)?.name
    const problem =
      `${inputs[0] ?? `the input of ${app.name}`} has ${wanted} partitions, but ` +
      `${state ? `the state of ${state}` : odd} has ${counts.get(odd)}, so its keys no longer match`
    if (part.stores.some(({ store }) => store!.isCopy))
      return {
        text: `${problem}. A table needs a new topic, and a new application name`,
        needsInput: true,
      }
    const needsInput = declaredIn(part) === 'any'
    return { text: `${problem}. ${needsInput ? ANY_ADVICE : KEY_BY_ADVICE}`, needsInput }
  })
}
