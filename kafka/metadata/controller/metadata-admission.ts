/** Applies the memory budget to the changes of clients. Those of nodes have no caller. */
import { POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import type { Refused } from '../../config/alter.ts'
import type { Caller } from '../../control.ts'
import type { StateBudget } from '../../state-budget.ts'
import { Unavailable } from '../../unavailable.ts'
import { replay } from '../image/apply.ts'
import { RESOURCE } from '../image/image.ts'
import { metadataGrowth, PARTITION_BYTES, REPLICA_BYTES, TOPIC_BYTES } from '../image/image-size.ts'
import type { MetadataRecord } from '../image/records.ts'
import type { Decision, View } from './decision.ts'

/** Returns an error unless the nodes have memory for new partitions with these replicas. */
export type AdmitPartitions = (
  assignments: readonly (readonly number[])[],
  isDryRun: boolean,
) => Refused | undefined

/** Operators must be able to change these settings, and their number is bounded anyway. */
const isExempt = (record: MetadataRecord): boolean =>
  record.type === 'ConfigRecord' &&
  (record.resourceType === RESOURCE.broker || record.resourceType === RESOURCE.topic)

export class MetadataAdmission {
  readonly #budget: StateBudget | undefined

  constructor(budget: StateBudget | undefined) {
    this.#budget = budget
  }

  partitions(caller: Caller | undefined): AdmitPartitions {
    return (assignments, isDryRun) => {
      const counts = new Map<number, number>()
      for (const nodeId of assignments.flat()) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1)
      const replicaBytes = Math.max(...counts.values()) * REPLICA_BYTES
      const bytes = TOPIC_BYTES + assignments.length * PARTITION_BYTES + replicaBytes
      const message = caller && this.#budget?.admit('partitions', caller, bytes, isDryRun)
      return message === undefined ? undefined : { error: POLICY_VIOLATION, message }
    }
  }

  /** Returns the decision, or throws Unavailable if it adds more metadata than the caller may. */
  checked<T>(
    caller: Caller | undefined,
    { image, nextOffset }: View,
    decision: Decision<T>,
  ): Decision<T> {
    const { records } = decision
    if (caller === undefined || !this.#budget || records.every(isExempt)) return decision
    const after = replay(image, records, nextOffset + records.length - 1, Math.max(image.epoch, 0))
    const bytes = metadataGrowth(image, after.image)
    const message = bytes > 0 ? this.#budget.admit('metadata', caller, bytes) : undefined
    if (message !== undefined) throw new Unavailable(POLICY_VIOLATION, message)
    return decision
  }
}
