/** Describes the administrative changes that leave no trace in the metadata. */

import { counted, nameText } from '../../base/units.ts'
import { describeGroup, describeTopic, detailsOf } from '../health/findings/visibility.ts'
import { adminEvent, type Occurrence } from './metadata-events.ts'

const PARTITIONS_LISTED_MAX = 5

export interface Move {
  readonly topic: string
  readonly partition: number
  /** Undefined if there was no offset, or if it is not known. */
  readonly from?: number | undefined
  readonly to: number
}

/** Lists one value for each of the first partitions. */
function partitionDetails(values: readonly (readonly [partition: number, text: string])[]) {
  const listed = values.toSorted(([a], [b]) => a - b).slice(0, PARTITIONS_LISTED_MAX)
  return detailsOf({
    ...Object.fromEntries(listed.map(([partition, text]) => [`Partition ${partition}`, text])),
    'Other partitions': values.length - listed.length || null,
  })
}

function offsetsEvent(event: string, group: string, topic: string, what: string): Occurrence {
  const summary = `The offsets of group ${nameText(group)} in ${topic} were ${what}`
  const needs = [describeGroup(group), describeTopic(topic)]
  return { ...adminEvent(event, summary, ...needs), subject: { group, topic } }
}

export function offsetsReset(group: string, moves: readonly Move[]): Occurrence[] {
  return [...Map.groupBy(moves, ({ topic }) => topic)].map(([topic, same]) => ({
    ...offsetsEvent('group.offsets_reset', group, topic, 'reset'),
    details: partitionDetails(
      same.map(({ partition, from, to }) => [
        partition,
        from === undefined ? `to ${to}` : `from ${from} to ${to}`,
      ]),
    ),
  }))
}

export const offsetsDeleted = (group: string, topic: string): Occurrence =>
  offsetsEvent('group.offsets_deleted', group, topic, 'deleted')

export const LETTERS_HANDLED = 'queue.failed_jobs_handled'

/** A replay and a discard store the same marks, so the broker cannot tell them apart. */
export function lettersHandled({ group, topic }: { group: string; topic: string }): Occurrence {
  const summary = `Failed jobs of ${topic} in group ${nameText(group)} were replayed or discarded`
  const event = adminEvent(LETTERS_HANDLED, summary, describeGroup(group), describeTopic(topic))
  return { ...event, subject: { group, topic } }
}

export function groupDeleted(group: string): Occurrence {
  const summary = `Group ${nameText(group)} was deleted`
  return { ...adminEvent('group.deleted', summary, describeGroup(group)), subject: { group } }
}

export function transactionAborted(transactionalId: string): Occurrence {
  const summary = `The transaction of ${nameText(transactionalId)} was aborted`
  const event = adminEvent('transaction.aborted', summary, [
    'describe',
    'transactionalId',
    transactionalId,
  ])
  return { ...event, subject: { transactionalId } }
}

export function hangingAborted(producerId: number, topic: string, partition: number): Occurrence {
  const summary = `The transaction of producer ${producerId} in ${topic}-${partition} was aborted`
  const event = adminEvent('transaction.aborted', summary, describeTopic(topic))
  return { ...event, subject: { topic, partition } }
}

export function recordsDeleted(
  topic: string,
  partitions: readonly { readonly partitionIndex: number; readonly lowWatermark: number }[],
): Occurrence[] {
  if (partitions.length === 0) return []
  const summary = `Records were deleted from ${counted(partitions.length, 'partition')} of ${topic}`
  const event = adminEvent('topic.records_deleted', summary, describeTopic(topic))
  const details = partitionDetails(
    partitions.map((one) => [one.partitionIndex, `now starts at ${one.lowWatermark}`]),
  )
  return [{ ...event, subject: { topic }, details }]
}
