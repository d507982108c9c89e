/**
 * The subscriptions and assignments of the consumer protocol, which members exchange through their
 * coordinator. Each version starts with the fields of the one before it. The broker must read what
 * any client writes, so each function parses only as far as it needs to.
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

/** Returns the data that only the client's assignor understands, or null if there is none. */
export function assignedUserData(assignment: Buffer): Buffer | null {
  const userData = read(assignment, (reader) => {
    partitionList(reader)
    return nullableBytes(reader)
  })
  return userData ?? null
}

/** Encodes an assignment in version 0, which every client reads. */
export function encodeAssignedTopics(
  topics: readonly AssignedTopic[],
  userData: Buffer | null = Buffer.alloc(0),
): Buffer {
  const writer = new Writer()
  writer.int16(0)
  writePartitionList(writer, topics)
  writeNullableBytes(writer, userData)
  return writer.finish()
}

export interface Subscription {
  readonly topics: readonly string[]
  /** Assignor-specific data. */
  readonly userData: Buffer | null
  /** The partitions that a cooperative consumer keeps consuming while it joins (KIP-429). */
  readonly owned: readonly AssignedTopic[]
  /** The generation in which `owned` was assigned, or -1. */
  readonly generation: number
  readonly rackId: string | null
}

/** Encodes version 2, or version 0 if there are only topics. */
export function writeSubscription(subscription: Omit<Subscription, 'rackId'>): Buffer {
  const { topics, userData, owned, generation } = subscription
  const hasMore = userData !== null || generation !== -1
  const writer = new Writer()
  writer.int16(hasMore ? 2 : 0)
  writer.int32(topics.length)
  for (const topic of topics.toSorted()) writer.string(topic)
  writeNullableBytes(writer, userData)
  if (hasMore) {
    writePartitionList(writer, owned)
    writer.int32(generation)
  }
  return writer.finish()
}

/** Some clients claim a version whose fields they do not write. Those fields get their defaults. */
export function parseSubscription(metadata: Buffer): Subscription | undefined {
  const topics = subscribedTopics(metadata)
  if (topics === undefined) return undefined
  const version = metadata.readInt16BE(0)
  const rest = read(metadata, (reader) => {
    list(reader, 2, () => reader.text(reader.stringLength()))
    const userData = nullableBytes(reader)
    const owned = version >= 1 ? partitionList(reader) : []
    const hasGeneration = version >= 2 && reader.position < metadata.length
    const generation = hasGeneration ? reader.int32() : -1
    const rackBytes = version >= 3 ? reader.int16() : 0
    const rackId = rackBytes > 0 ? reader.text(reader.count(rackBytes, 1)) : null
    return { userData, owned, generation, rackId }
  })
  return { topics, userData: null, owned: [], generation: -1, rackId: null, ...rest }
}

function writePartitionList(writer: Writer, topics: readonly AssignedTopic[]): void {
  writer.int32(topics.length)
  for (const { topic, partitions } of topics) {
    writer.string(topic)
    writer.int32(partitions.length)
    for (const partition of partitions) writer.int32(partition)
  }
}

function writeNullableBytes(writer: Writer, bytes: Buffer | null): void {
  if (bytes === null) writer.int32(-1)
  else writer.bytes(bytes)
}

function nullableBytes(reader: Reader): Buffer | null {
  const length = reader.int32()
  return length < 0 ? null : reader.view(reader.count(length, 1))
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
