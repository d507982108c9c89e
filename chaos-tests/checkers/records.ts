/**
 * Checks that acknowledged records are stored once, in order and at their acknowledged offsets, and
 * that nothing else is stored. The violation codes follow Jepsen's Kafka analyses.
 */
import { entriesOf, type History, type Send, type Violation } from './history.ts'
import {
  indexPartitions,
  isAcknowledgedByAll,
  observations,
  type PartitionIndex,
} from './log-index.ts'

/** Maximum number of violations reported per code and partition. */
const SHOWN_MAX = 3

type Rule = (index: PartitionIndex) => Iterable<string>

function checkerOf(checker: string, rule: Rule) {
  return (history: History): Violation[] => {
    const violations: Violation[] = []
    for (const index of indexPartitions(history).values()) {
      let shown = 0
      for (const message of rule(index)) {
        if (shown++ < SHOWN_MAX) violations.push({ checker, message: `${index.name}: ${message}` })
      }
      if (shown > SHOWN_MAX) {
        const message = `${index.name}: and ${shown - SHOWN_MAX} more`
        violations.push({ checker, message })
      }
    }
    return violations
  }
}

/** Finds two different values at one offset. */
export const inconsistentOffsets = checkerOf('inconsistent-offsets', function* (index) {
  for (const { offset, value, by } of observations(index)) {
    const first = index.seenAt.get(offset)!
    if (first.value !== value) {
      yield `offset ${offset} holds both ${first.value} (${first.by}) and ${value} (${by})`
    }
  }
})

/** Finds a value from an idempotent producer at two offsets. */
export const duplicates = checkerOf('duplicate', function* (index) {
  const idempotent = new Set<string>()
  for (const send of index.sends) {
    if (send.isIdempotent) for (const value of send.values) idempotent.add(value)
  }
  const offsets = new Map<string, number>()
  for (const [offset, { value }] of index.seenAt) {
    const other = offsets.get(value)
    if (other !== undefined && idempotent.has(value)) {
      yield `${value} is at offsets ${other} and ${offset}`
    }
    offsets.set(value, offset)
  }
})

/** Finds records that were acknowledged with acks=all but are missing from the final read. */
export const lostWrites = checkerOf('lost-write', function* (index) {
  if (index.final === undefined) return
  const { fromOffset, toOffset } = index.final
  for (const send of index.sends) {
    if (!isAcknowledgedByAll(send) || send.offset === undefined) continue
    for (const [i, value] of send.values.entries()) {
      const offset = send.offset + i
      if (offset < fromOffset || offset >= toOffset || index.finalAt.get(offset) === value) continue
      yield `${value} was acknowledged at ${offset} (${at(send)}) but is missing`
    }
  }
})

/**
 * Finds acknowledged records whose offsets are past the end of the final log. Records that are
 * missing from the start of the log are checked by `lostStarts`.
 */
export const unseenWrites = checkerOf('unseen', function* (index) {
  if (index.final === undefined) return
  const { fromOffset, toOffset } = index.final
  for (const send of index.sends) {
    if (!isAcknowledgedByAll(send) || send.offset === undefined) continue
    for (const [i, value] of send.values.entries()) {
      const offset = send.offset + i
      if (offset < toOffset) continue
      yield `${value} was acknowledged at ${offset} (${at(send)}), but the final log spans only ` +
        `offsets ${fromOffset} to ${toOffset}`
    }
  }
})

/**
 * Finds records that a consumer read but that are missing at the end of the run, which means that
 * the broker served them before they were committed.
 */
export const vanishedReads = checkerOf('vanished-read', function* (index) {
  if (index.final === undefined) return
  for (const { records, session, endMs } of index.polls) {
    for (const [offset, value] of records) {
      if (index.finalAt.has(offset) || offset < index.final.fromOffset) continue
      yield `${value} was read at ${offset} by ${session} (at ${endMs} ms) but is now missing`
    }
  }
})

/** Finds values that were read but were never written, were rejected, or are corrupt. */
export const unwrittenReads = checkerOf('unwritten-read', function* (index) {
  const senders = new Map<string, Send>()
  for (const send of index.sends) for (const value of send.values) senders.set(value, send)
  const polls = index.final === undefined ? index.polls : [...index.polls, index.final]
  for (const { records, session } of polls) {
    for (const [offset, value] of records) {
      const sender = senders.get(value)
      if (sender === undefined)
        yield `${session} read ${value} at ${offset}, but it was never written`
      else if (sender.outcome === 'refused') {
        yield `${session} read ${value} at ${offset}, but the write was rejected`
      }
    }
  }
})

/** Corrupt data must never be served. */
export function corruptReads(history: History): Violation[] {
  return entriesOf(history, 'damaged').map(({ client, error, atMs }) => {
    const message = `${client} received a corrupt batch at ${atMs} ms: ${error}`
    return { checker: 'damaged-read', message }
  })
}

/** An idempotent producer's acknowledged batches must be stored in the order they were sent. */
export const producerOrder = checkerOf('producer-order', function* (index) {
  const last = new Map<string, Send>()
  for (const send of index.sends) {
    if (send.outcome !== 'ok' || send.offset === undefined || !send.isIdempotent) continue
    const before = last.get(send.producer)
    if (before !== undefined && before.offset! >= send.offset) {
      yield `${before.values[0]} was sent before ${send.values[0]}, but their offsets are ` +
        `${before.offset} and ${send.offset}`
    }
    last.set(send.producer, send)
  }
})

/** A send that was acknowledged before another began has the lower offset. */
export const realtimeInversions = checkerOf('realtime-inversion', function* (index) {
  const acked = index.sends.filter((send) => isAcknowledgedByAll(send) && send.offset !== undefined)
  const byEnd = acked.toSorted((a, b) => a.endMs! - b.endMs!)
  let highest: Send | undefined
  let ended = 0
  for (const send of acked.toSorted((a, b) => a.startMs - b.startMs)) {
    for (; ended < byEnd.length && byEnd[ended]!.endMs! < send.startMs; ended++) {
      if (highest === undefined || byEnd[ended]!.offset! > highest.offset!) highest = byEnd[ended]
    }
    if (highest !== undefined && highest.offset! > send.offset!) {
      yield `${highest.values[0]} was acknowledged at ${highest.offset} (${at(highest)}) before ` +
        `${send.values[0]} was sent (${at(send)}), but the later record has the lower offset ` +
        `${send.offset}`
    }
  }
})

const at = ({ startMs, endMs }: Send): string =>
  `${startMs.toFixed(1)} to ${endMs?.toFixed(1) ?? '?'} ms`
