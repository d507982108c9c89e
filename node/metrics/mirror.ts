/** Metrics for the mirror. Each node reports the partitions that it leads. */

import { lagOf, type PartitionStatus } from '../../base/wire/messages/mirror.ts'
import type { Family } from './source.ts'
import { labelled } from './source.ts'

/** A topic has no series while `read` returns undefined for one of its partitions. */
function byTopic(
  name: string,
  help: string,
  read: (status: PartitionStatus) => number | undefined,
): Family {
  return labelled(name, 'gauge', help, 'topic', ({ node }) => {
    const sums = new Map<string, number>()
    for (const { term, status } of node.mirror.copies) {
      sums.set(term.topic, (sums.get(term.topic) ?? 0) + (read(status) ?? Number.NaN))
    }
    return [...sums].filter(([, sum]) => !Number.isNaN(sum))
  })
}

export const MIRROR_FAMILIES: readonly Family[] = [
  byTopic(
    'odradek_mirror_lag_records',
    "Offsets of the mirror's source that have yet to be copied, as of the last fetch.",
    lagOf,
  ),
  byTopic(
    'odradek_mirror_stalled_partitions',
    'Mirrored partitions that have stopped, or whose copy keeps failing.',
    ({ error }) => Number(error !== null),
  ),
]
