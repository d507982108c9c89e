import { counted, nameText } from '../../../base/units.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { describeGroup, describeTopic, type Guarded } from '../findings/visibility.ts'
import { type RecentCount, RecentCounts } from '../samples/recent-counts.ts'

/** A committed offset in its partition. The lag is NaN if nothing is known of the partition. */
export interface Reading {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly lag: number
  readonly startOffset: number
  readonly endOffset: number
}

interface Mark {
  readonly offset: number
  /** Only markers and aborted records are between the committed offset and this one. */
  readonly clearTo: number
  /** The deleted offsets before this one have been counted. */
  readonly countedTo: number
}

/** Counts the records of one group that the log start offset has overtaken. */
export class DeletedRecords {
  readonly #recent = new RecentCounts()
  #marks = new Map<string, Mark>()

  update(group: string, readings: readonly Reading[], atMs: number): Guarded<Finding>[] {
    const known = this.#marks
    this.#marks = new Map()
    const overtaken: { topic: string; partition: number }[] = []
    for (const { topic, partition, offset, lag, startOffset, endOffset } of readings) {
      const key = `${topic}/${partition}`
      const before = known.get(key)
      if (Number.isNaN(lag)) {
        if (before !== undefined) this.#marks.set(key, before)
        continue
      }
      // A single offset that was deleted before the first sample is usually a transaction marker.
      const assumed = startOffset === offset + 1 ? startOffset : offset
      const clearTo = before?.offset === offset ? before.clearTo : assumed
      const isOvertaken = startOffset > clearTo
      if (isOvertaken) {
        const countedTo = before !== undefined && before.offset <= offset ? before.countedTo : 0
        const count = Math.max(0, startOffset - Math.max(clearTo, countedTo))
        this.#recent.add({ group, topic }, count, atMs)
        overtaken.push({ topic, partition })
      }
      this.#marks.set(key, {
        offset,
        clearTo: lag === 0 && !isOvertaken ? Math.max(clearTo, endOffset) : clearTo,
        countedTo: Math.max(startOffset, before?.offset === offset ? before.countedTo : 0),
      })
    }
    return this.#recent.list(atMs).map((recent) => {
      const finding = unreadRecordsDeleted(recent)
      const indexes = overtaken.flatMap((one) => (one.topic === recent.topic ? one.partition : []))
      if (indexes.length === 0) return finding
      const behind = `These partitions need an offset reset: ${indexes.join(', ')}.`
      return { ...finding, evidence: `${finding.evidence} ${behind}` }
    })
  }
}

/** Returns the fields of a finding about what a group does with a topic. */
export function ofReader(group: string, topic: string) {
  const needs = [describeGroup(group), describeTopic(topic)]
  return { resource: topic, subject: { group, topic }, details: [], durationMs: 0, needs }
}

export function unreadRecordsDeleted({ group = '', topic, count }: RecentCount): Guarded<Finding> {
  return {
    ...ofKind('unread-records-deleted'),
    ...ofReader(group, topic),
    title: `Records of ${topic} were deleted before group ${nameText(group)} read them`,
    evidence:
      `Retention or DeleteRecords has removed up to ${counted(count, 'record')} after the ` +
      "group's offsets. The lag does not include them.",
    action:
      'Raise the retention of the topic, and restore the records if the application needs them. ' +
      'Then reset the offsets, or, if the group has given up the topic, delete them with ' +
      '`odradek group delete NAME --topic TOPIC`.',
  }
}
