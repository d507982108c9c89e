/**
 * Checks deletions. The log start offset may advance only as far as DeleteRecords or retention
 * allows, and deleted records and topics must not reappear.
 */
import { entriesOf, type History, type Trim, type Violation } from './history.ts'
import { indexPartitions, isAcknowledgedByAll } from './log-index.ts'

/** Returns the highest offset up to which a deletion had been requested by `atMs`. */
export function trimmedTo(trims: readonly Trim[], atMs: number): number {
  let offset = 0
  for (const trim of trims) {
    if (trim.startMs <= atMs) offset = Math.max(offset, trim.offset)
  }
  return offset
}

export function trimsOf(history: History): Map<string, Trim[]> {
  const partitions = new Map<string, Trim[]>()
  for (const trim of entriesOf(history, 'trim')) {
    const name = `${trim.topic}-${trim.partition}`
    const row = partitions.get(name)
    if (row === undefined) partitions.set(name, [trim])
    else row.push(trim)
  }
  return partitions
}

/** Finds reads of records whose deletion had already been acknowledged. */
export function deletedRecords(history: History): Violation[] {
  const violations: Violation[] = []
  const trims = trimsOf(history)
  for (const [name, { polls, final }] of indexPartitions(history)) {
    const done = (trims.get(name) ?? []).filter(({ outcome }) => outcome === 'ok')
    if (done.length === 0) continue
    for (const { session, records, startMs } of final === undefined ? polls : [...polls, final]) {
      const [first] = records
      const gone = done.find((trim) => {
        return trim.endMs! < startMs && first !== undefined && first[0] < trim.offset
      })
      if (gone === undefined) continue
      const message =
        `${name}: ${session} read ${first![1]} at ${first![0]} after ${startMs} ms, although ` +
        `the records below ${gone.offset} were deleted at ${gone.endMs} ms`
      violations.push({ checker: 'deleted-read', message })
    }
  }
  return violations
}

/** Retention may delete a segment only when all of its records have expired. */
export function earlyDeletions(history: History): Violation[] {
  const violations: Violation[] = []
  const trims = trimsOf(history)
  for (const [name, { sends }] of indexPartitions(history)) {
    const all = trims.get(name) ?? []
    const asked = all.filter(({ retentionMs }) => retentionMs === undefined)
    for (const { offset, retentionMs, endMs } of all) {
      if (retentionMs === undefined) continue
      const from = trimmedTo(asked, endMs!)
      const young = sends.find((send) => {
        const isGone = send.offset !== undefined && send.offset >= from && send.offset < offset
        return isGone && isAcknowledgedByAll(send) && send.startMs > endMs! - retentionMs
      })
      if (young === undefined) continue
      const message =
        `${name}: ${young.values[0]} was sent at ${young.startMs} ms and deleted by ${endMs} ` +
        `ms, although retention is ${retentionMs} ms`
      violations.push({ checker: 'early-deletion', message })
    }
  }
  return violations
}

/**
 * A recreated topic must hold its own acknowledged records, and no records of the deleted topic
 * that had the same name.
 */
export function recreatedTopics(history: History): Violation[] {
  const violations: Violation[] = []
  for (const remade of entriesOf(history, 'remade')) {
    const { topic, topicId, values, acknowledged, found, endMs } = remade
    const where = `${topic} (${topicId}) at ${endMs} ms`
    const old = found.find((value) => !values.includes(value))
    if (old !== undefined) {
      const message = `${where} has ${old}, which was never sent to it`
      violations.push({ checker: 'old-topic-read', message })
    }
    const lost = acknowledged.find((value) => !found.includes(value))
    if (lost !== undefined) {
      const message = `${where} lacks ${lost}, which was acknowledged`
      violations.push({ checker: 'new-topic-lost', message })
    }
  }
  return violations
}

/** Finds a final log start offset that is higher than any deletion justifies. */
export function lostStarts(history: History): Violation[] {
  const violations: Violation[] = []
  const trims = trimsOf(history)
  for (const [name, { final, sends }] of indexPartitions(history)) {
    if (final === undefined || sends.length === 0) continue
    const allowed = trimmedTo(trims.get(name) ?? [], final.startMs)
    if (final.fromOffset <= allowed) continue
    const message =
      `${name}: the log start offset is ${final.fromOffset}, but only records below ` +
      `${allowed} were to be deleted`
    violations.push({ checker: 'lost-start', message })
  }
  return violations
}
