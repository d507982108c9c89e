/** Indexes a history by partition, once, for the checkers that look at records. */
import { entriesOf, type History, type Poll, type Send } from './history.ts'

export const FINAL_SESSION = 'final'

export interface Observation {
  readonly offset: number
  readonly value: string
  /** 'sent by p1' or 'read by c2', for messages. */
  readonly by: string
}

export class PartitionIndex {
  readonly name: string
  readonly sends: Send[] = []
  readonly polls: Poll[] = []
  /** The read of the whole partition at the end of the run, if it succeeded. */
  final: Poll | undefined
  readonly finalAt = new Map<number, string>()
  /** The first value that any client observed at each offset. */
  readonly seenAt = new Map<number, Observation>()

  constructor(name: string) {
    this.name = name
  }
}

const indexed = new WeakMap<History, ReadonlyMap<string, PartitionIndex>>()

/**
 * Returns an index per 'topic-partition'. The result is cached, so the history must be complete.
 */
export function indexPartitions(history: History): ReadonlyMap<string, PartitionIndex> {
  const partitions = indexed.getOrInsertComputed(history, () => makeIndex(history))
  return partitions
}

function makeIndex(history: History): Map<string, PartitionIndex> {
  const partitions = new Map<string, PartitionIndex>()
  const of = (topic: string, partition: number) => {
    const name = `${topic}-${partition}`
    const index = partitions.getOrInsertComputed(name, () => new PartitionIndex(name))
    return index
  }
  for (const send of entriesOf(history, 'send')) of(send.topic, send.partition).sends.push(send)
  for (const poll of entriesOf(history, 'poll')) {
    const index = of(poll.topic, poll.partition)
    if (poll.session !== FINAL_SESSION) index.polls.push(poll)
    else {
      index.final = poll
      for (const [offset, value] of poll.records) index.finalAt.set(offset, value)
    }
  }
  for (const index of partitions.values()) {
    for (const observation of observations(index)) {
      if (!index.seenAt.has(observation.offset)) index.seenAt.set(observation.offset, observation)
    }
  }
  return partitions
}

/**
 * Yields every offset and value that was read, or acknowledged with acks=all. Writes with acks=1
 * are left out, because they may be lost and their offsets reused.
 */
export function* observations(index: PartitionIndex): Generator<Observation> {
  for (const send of index.sends) {
    const { values, offset, producer } = send
    if (offset === undefined || !isAcknowledgedByAll(send)) continue
    for (let i = 0; i < values.length; i++) {
      yield { offset: offset + i, value: values[i]!, by: `sent by ${producer}` }
    }
  }
  const polls = index.final === undefined ? index.polls : [...index.polls, index.final]
  for (const { records, session } of polls) {
    for (const [offset, value] of records) yield { offset, value, by: `read by ${session}` }
  }
}

export const isAcknowledgedByAll = (send: Send): boolean =>
  send.outcome === 'ok' && send.acks === -1
