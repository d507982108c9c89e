/**
 * Parses the subscriptions and assignments of the consumer protocol. The broker forwards them
 * unchanged. It parses them to find a group's subscribed topics, whose offsets must not be deleted
 * or expired, and to show each member's partitions. All versions start with the fields of version
 * 0.
 */
import { Reader, WireError } from '../../wire/reader.ts'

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
  return read(assignment, (reader) =>
    list(reader, 6, () => ({
      topic: reader.text(reader.stringLength()),
      partitions: list(reader, 4, () => reader.int32()),
    })),
  )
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
