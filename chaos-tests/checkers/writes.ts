/** Counts the records of a history by what became of them. Compacted topics are left out. */
import type { History, Send } from './history.ts'
import { indexPartitions, isAcknowledgedByAll, type PartitionIndex } from './log-index.ts'
import { trimmedTo, trimsOf } from './trims.ts'

export const NO_WRITES = {
  /** The sum of the next three counts. */
  attempted: 0,
  acknowledged: 0,
  rejected: 0,
  /** The producer never learned the outcome. */
  indeterminate: 0,
  /** Indeterminate records that were in the log at the end. */
  recovered: 0,
  /** Records acknowledged with acks=all and not deleted, which the final read had to return. */
  verified: 0,
  /** Records acknowledged with acks=all whose partition could not be read at the end. */
  unread: 0,
  /** Records acknowledged with acks=all that retention or a client had deleted by the end. */
  deleted: 0,
  /** Records acknowledged with acks=0 or 1, which may be lost. */
  unreplicated: 0,
  /** Records acknowledged with acks=all to a client that did not learn their offsets. */
  unplaced: 0,
  lost: 0,
  /** Records of idempotent producers that were seen at more than one offset. */
  duplicated: 0,
}

export type WriteCounts = typeof NO_WRITES

export interface Writes {
  readonly counts: WriteCounts
  /** The batches that have a lost or a duplicated record. */
  readonly anomalies: ReadonlyMap<Send, 'lost' | 'duplicated'>
}

const COUNT_OF = { ok: 'acknowledged', refused: 'rejected', unknown: 'indeterminate' } as const

export function writesOf(history: History): Writes {
  const counts: WriteCounts = { ...NO_WRITES }
  const anomalies = new Map<Send, 'lost' | 'duplicated'>()
  const flag = (send: Send, kind: 'lost' | 'duplicated', values: readonly string[]) => {
    counts[kind] += values.length
    if (values.length > 0) anomalies.set(send, kind)
  }
  const trims = trimsOf(history)
  for (const index of indexPartitions(history).values()) {
    const { name, sends, final } = index
    const stored = new Set(index.finalAt.values())
    const repeated = repeatedValues(index)
    const isMissing = (value: string) => !stored.has(value)
    const isRepeated = (value: string) => repeated.has(value)
    const start =
      final && Math.min(final.fromOffset, trimmedTo(trims.get(name) ?? [], final.startMs))
    for (const send of sends) {
      const { values, outcome, offset } = send
      counts.attempted += values.length
      counts[COUNT_OF[outcome]] += values.length
      if (outcome === 'unknown') counts.recovered += values.filter((one) => stored.has(one)).length
      if (send.isIdempotent) flag(send, 'duplicated', values.filter(isRepeated))
      if (outcome !== 'ok') continue
      if (!isAcknowledgedByAll(send)) counts.unreplicated += values.length
      else if (offset === undefined) counts.unplaced += values.length
      else if (start === undefined) counts.unread += values.length
      else {
        const kept = values.slice(Math.max(0, start - offset))
        counts.verified += kept.length
        counts.deleted += values.length - kept.length
        flag(send, 'lost', kept.filter(isMissing))
      }
    }
  }
  return { counts, anomalies }
}

function repeatedValues({ seenAt }: PartitionIndex): Set<string> {
  const seen = new Set<string>()
  const repeated = new Set<string>()
  for (const { value } of seenAt.values()) (seen.has(value) ? repeated : seen).add(value)
  return repeated
}
