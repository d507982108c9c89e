/** Metrics for the mirror. Each node reports the partitions that it leads. */

import { lagOf, type PartitionStatus } from '../../base/wire/messages/mirror.ts'
import type { Family } from './source.ts'
import { labelled, sumsByTopic } from './source.ts'

/** A topic has no series while `read` returns undefined for one of its partitions. */
function byTopic(
  name: string,
  help: string,
  read: (status: PartitionStatus) => number | undefined,
): Family {
  return labelled(name, 'gauge', help, 'topic', ({ node }) => {
    const copies = node.mirror.copies.map(({ term, status }) => ({ topic: term.topic, status }))
    const sums = sumsByTopic(copies, ({ status }) => read(status) ?? Number.NaN)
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
