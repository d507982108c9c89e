/** Applies all rules for one group. */

import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import type { GroupFacts } from '../samples/groups.ts'
import { lateConsumers } from './late-consumer.ts'
import { rebalanceStorms } from './rebalance-storm.ts'
import { unreadRecordsDeleted } from './unread-records.ts'

export function groupFindings(facts: GroupFacts): Guarded<Finding>[] {
  return [
    ...facts.deletions.map(unreadRecordsDeleted),
    ...facts.readers.flatMap((reader) => [...lateConsumers(reader)]),
    ...rebalanceStorms(facts.group, facts.rebalances, facts.wallMs),
  ]
}
