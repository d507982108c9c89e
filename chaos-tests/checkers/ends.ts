/** Checks offset lookups and high watermarks. */
import { entriesOf, type History, type Latest, type Violation } from './history.ts'
import { indexPartitions, isAcknowledgedByAll } from './log-index.ts'

/** A latest offset requested after an acknowledgement must be past the acknowledged records. */
export function staleLatest(history: History): Violation[] {
  const violations: Violation[] = []
  const partitions = indexPartitions(history)
  for (const [name, responses] of byPartition(history)) {
    const acked = (partitions.get(name)?.sends ?? [])
      .filter((send) => isAcknowledgedByAll(send) && send.offset !== undefined)
      .sort((a, b) => a.endMs! - b.endMs!)
    let highest = -1
    let ended = 0
    for (const response of responses.toSorted((a, b) => a.startMs - b.startMs)) {
      for (; ended < acked.length && acked[ended]!.endMs! < response.startMs; ended++) {
        highest = Math.max(highest, acked[ended]!.offset! + acked[ended]!.values.length - 1)
      }
      if (response.offset > highest) continue
      const message =
        `${name}: ${response.client} received latest offset ${response.offset} ` +
        `at ${response.endMs} ms, after offset ${highest} was acknowledged`
      violations.push({ checker: 'stale-latest', message })
    }
  }
  return violations
}

/** The latest offset that one client sees must never decrease. */
export function endsThatGoBack(history: History): Violation[] {
  const violations: Violation[] = []
  for (const [name, responses] of byPartition(history)) {
    const last = new Map<string, Latest>()
    for (const response of responses) {
      const before = last.get(response.client)
      if (
        before !== undefined &&
        before.endMs! <= response.startMs &&
        before.offset > response.offset
      ) {
        const message =
          `${name}: ${response.client} received latest offset ${before.offset} at ` +
          `${before.endMs} ms, then ${response.offset} at ${response.endMs} ms`
        violations.push({ checker: 'end-goes-back', message })
      }
      last.set(response.client, response)
    }
  }
  return violations
}

/** ListOffsets by timestamp must agree with a scan of all records. */
export function wrongSearches(history: History): Violation[] {
  return entriesOf(history, 'search')
    .filter(({ offset, expected }) => offset !== expected)
    .map(({ topic, partition, timestampMs, offset, expected }) => {
      const message =
        `${topic}-${partition}: ListOffsets returned offset ${offset} for timestamp ` +
        `${timestampMs}, expected ${expected}`
      return { checker: 'wrong-search', message }
    })
}

/** A replica's high watermark must not decrease while the replica stays open. */
export function watermarksThatGoBack(history: History): Violation[] {
  const violations: Violation[] = []
  const last = new Map<string, number>()
  for (const { scope, node, boot, offset, atMs } of entriesOf(history, 'watermark')) {
    const key = `${scope} on node ${node}, replica instance ${boot}`
    const before = last.get(key)
    if (before !== undefined && before > offset) {
      const message = `${key}: the high watermark fell from ${before} to ${offset} at ${atMs} ms`
      violations.push({ checker: 'watermark-goes-back', message })
    }
    last.set(key, offset)
  }
  return violations
}

function byPartition(history: History): Map<string, Latest[]> {
  const partitions = new Map<string, Latest[]>()
  for (const latest of entriesOf(history, 'latest')) {
    const name = `${latest.topic}-${latest.partition}`
    const row = partitions.get(name)
    if (row === undefined) partitions.set(name, [latest])
    else row.push(latest)
  }
  return partitions
}
