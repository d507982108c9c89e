/**
 * Parses the subscriptions and assignments of the consumer protocol. In a classic group, the broker
 * forwards them unchanged, and parses them only to find the subscribed topics and to show each
 * member's partitions. In a consumer group, it also writes the assignments of the classic members.
 * All versions start with the fields of version 0.
 */
import { Reader, WireError } from './reader.ts'
import { Writer } from './writer.ts'

export const CONSUMER_PROTOCOL_TYPE = 'consumer'

export interface AssignedTopic {
  readonly topic: string
  readonly partitions: readonly number[]
}

/** Returns undefined if the bytes are not a consumer subscription. */
export function subscribedTopics(metadata: Buffer): readonly string[] | undefined {
  return read(metadata, (reader) => list(reader, 2, () => reader.text(reader.stringLength())))
}

/** Returns undefined if the bytes are not a consumer assignment. Empty bytes assign nothing. */
export function assignedTopics(assignment: Buffer): readonly AssignedTopic[] | undefined {
  if (assignment.length === 0) return []
  return read(assignment, partitionList)
}

/** Returns true if an assignment carries data that only the client's assignor understands. */
export function hasUserData(assignment: Buffer): boolean {
  const length = read(assignment, (reader) => {
    partitionList(reader)
    return reader.int32()
  })
  return length !== undefined && length > 0
}

/** Encodes an assignment in version 0, which every client reads. */
export function encodeAssignment(topics: readonly AssignedTopic[]): Buffer {
  const writer = new Writer()
  writer.int16(0)
  writer.int32(topics.length)
  for (const { topic, partitions } of topics) {
    writer.string(topic)
    writer.int32(partitions.length)
    for (const partition of partitions) writer.int32(partition)
  }
  writer.int32(0)
  return writer.finish()
}

export interface Subscription {
  readonly topics: readonly string[]
  /** The partitions that a cooperative consumer keeps consuming while it joins (KIP-429). */
  readonly owned: readonly AssignedTopic[]
  readonly rackId: string | null
}

/** Some clients claim a version whose fields they do not write, and so own no partitions. */
export function parseSubscription(metadata: Buffer): Subscription | undefined {
  const topics = subscribedTopics(metadata)
  if (topics === undefined) return undefined
  const version = metadata.readInt16BE(0)
  const rest = read(metadata, (reader) => {
    list(reader, 2, () => reader.text(reader.stringLength()))
    const userDataBytes = reader.int32()
    if (userDataBytes > 0) reader.position += reader.count(userDataBytes, 1)
    const owned = version >= 1 ? partitionList(reader) : []
    if (version < 3) return { owned, rackId: null }
    reader.int32() // the generation
    const rackBytes = reader.int16()
    return { owned, rackId: rackBytes > 0 ? reader.text(reader.count(rackBytes, 1)) : null }
  })
  return { topics, owned: [], rackId: null, ...rest }
}

function partitionList(reader: Reader): AssignedTopic[] {
  return list(reader, 6, () => ({
    topic: reader.text(reader.stringLength()),
    partitions: list(reader, 4, () => reader.int32()),
  }))
}

function list<T>(reader: Reader, elementBytesMin: number, element: () => T): T[] {
  const count = reader.count(reader.int32(), elementBytesMin)
  return Array.from({ length: count }, element)
}

function read<T>(bytes: Buffer, body: (reader: Reader) => T): T | undefined {
  const reader = new Reader(bytes, 0, bytes.length)
  reader.budget = Number.POSITIVE_INFINITY
  try {
    return reader.int16() < 0 ? undefined : body(reader)
  } catch (error) {
    if (error instanceof WireError) return undefined
    throw error
  }
}
