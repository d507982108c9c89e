/** Reading, searching and producing records. */
import { groupId, partitionIndex, topicName } from './common.ts'
import {
  base64,
  between,
  bool,
  type Infer,
  int,
  int64,
  list,
  named,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from './schema.ts'

export const Decoder = oneOf(
  ['auto', 'json', 'text', 'avro', 'protobuf', 'hex', 'integer', 'uuid'],
  '`auto` tries a configured schema, JSON, UTF-8 and hex, in that order.',
)
export type Decoder = Infer<typeof Decoder>

/** What binary data of this length probably is. Integers are signed and big-endian, as in Java. */
export const Reading = named('Reading', {
  type: oneOf(['int16', 'int32', 'int64', 'uuid']),
  text: text(),
})
export type Reading = Infer<typeof Reading>

/** The part of a record that a filter matched, with some of the text around it. */
export const Excerpt = named('Excerpt', {
  field: text('Such as `value`, `value.customer.email` or `header.source`.'),
  before: text(),
  match: text(),
  after: text(),
})
export type Excerpt = Infer<typeof Excerpt>

/** A key, a value or the value of a header. A null in Kafka is a null in place of this object. */
export const Payload = named('Payload', {
  format: oneOf(['json', 'text', 'avro', 'protobuf', 'hex', 'integer', 'uuid']),
  text: text('JSON text with exact numbers, unless the format is `text`, `hex` or `uuid`.'),
  sizeBytes: int('The size of the original bytes.'),
  isTruncated: bool('Lists have the first 2 KB of the text.'),
  reading: optional(Reading),
  schema: optional(text('The schema that decoded the bytes.')),
  type: optional(text('The name of the Avro type, the Protobuf message or the JSON Schema.')),
  subject: optional(text('A subject that has the schema, preferably one of this topic.')),
  version: optional(int('The version of the schema in `subject`.')),
  unknownSchema: optional(text('The schema ID that the bytes seem to have, if it was not found.')),
  error: optional(text('Why the chosen decoder or the configured schema failed.')),
  bytes: optional(base64('The original bytes. Present only when a single record is requested.')),
})
export type Payload = Infer<typeof Payload>

export const TopicRecord = named('TopicRecord', {
  partition: int(),
  offset: int64(),
  timestampMs: int64(),
  key: nullable(Payload),
  value: nullable(Payload),
  headers: list(object({ name: text(), value: nullable(Payload) })),
  omittedHeaders: optional(int('Lists have the first 100 headers.')),
  excerpt: optional(Excerpt),
})
export type TopicRecord = Infer<typeof TopicRecord>

export const times = optional(
  oneOf(
    ['stored', 'iso'],
    'The notation of Avro and Protobuf data. By default, times are numbers. `iso` is the ' +
      'JSON that the encoding `schema` takes, with times in ISO 8601.',
  ),
)

export const DECODERS = { keyDecoder: optional(Decoder), valueDecoder: optional(Decoder), times }

/** The request fields that select records, wherever reading starts. */
export const SELECTION = {
  topic: topicName,
  partitions: optional(list(partitionIndex, 'The default is all partitions.', 100_000)),
  filter: optional(text('An expression, such as `value.amount > 100`.', 1024)),
  text: optional(text('Plain text to search for, instead of a `filter`.', 1024)),
  isolation: optional(oneOf(['read_committed', 'read_uncommitted'], 'The default is the first.')),
  ...DECODERS,
}

/** The request fields that say where reading starts. */
export const START = {
  from: optional(
    oneOf(
      ['newest', 'oldest', 'offset', 'timestamp', 'group'],
      '`newest`, the default, reads backwards. The others read forwards.',
    ),
  ),
  offset: optional(int64('Required with `from=offset`.')),
  timestampMs: optional(int64('Required with `from=timestamp`.')),
  group: optional(groupId),
  cursor: optional(text('Continues an earlier request that had the same other fields.')),
}

export const RECORD_LIMIT = optional(between(1, 1000, 'The default is 100 records.'))

const PROGRESS = {
  scannedRecords: int(),
  scannedBytes: int('The size of the scanned records after decompression.'),
  matches: int(),
  unexaminedRecords: int('The records that may match, but could not be decoded for the filter.'),
  totalOffsets: int64('The number of offsets that were left to scan when the request began.'),
  coveredOffsets: int64(),
  elapsedMs: int(),
}

export const ScanProgress = named('ScanProgress', PROGRESS)
export type ScanProgress = Infer<typeof ScanProgress>

export const UnexaminedRecord = named('UnexaminedRecord', {
  partition: int(),
  offset: int64(),
  reason: text(),
})
export type UnexaminedRecord = Infer<typeof UnexaminedRecord>

export const ScanEnd = named('ScanEnd', {
  ...PROGRESS,
  reason: oneOf(['end', 'limit', 'bytes', 'time', 'failures'], 'Why the scan stopped.'),
  cursor: nullable(text(), 'Null if nothing is left to scan.'),
  covered: list(
    object({ partition: int(), fromOffset: int64(), toOffset: int64('Exclusive.') }),
    'The ranges that this request scanned.',
  ),
  unexamined: list(UnexaminedRecord, 'The first such record of each partition.'),
  failures: list(
    object({ partition: int(), code: text(), error: text() }),
    'The partitions that could not be read to their end. The cursor retries them.',
  ),
})
export type ScanEnd = Infer<typeof ScanEnd>

export const NewPayload = named('NewPayload', {
  encoding: oneOf(
    ['text', 'json', 'base64', 'hex', 'schema'],
    '`json` is text that must be valid JSON. `schema` is JSON that is encoded with the ' +
      "topic's schema, or with the one that its `@type` names.",
  ),
  data: text(),
})
export type NewPayload = Infer<typeof NewPayload>

export const NewRecord = named('NewRecord', {
  partition: optional(partitionIndex),
  partitioner: optional(
    oneOf(
      ['java', 'librdkafka', 'kafkajs-legacy'],
      "By default, a key is placed as the topic's own keys are.",
    ),
  ),
  key: optional(nullable(NewPayload)),
  value: nullable(NewPayload, 'Null produces a tombstone.'),
  headers: optional(list(object({ name: text(), value: nullable(NewPayload) }), undefined, 10_000)),
})
export type NewRecord = Infer<typeof NewRecord>

export const RecordStory = named('RecordStory', {
  record: TopicRecord,
  batch: object({
    baseOffset: int64(),
    recordCount: int(),
    sizeBytes: int(),
    compression: text(),
    timestampType: oneOf(['CreateTime', 'LogAppendTime']),
    leaderEpoch: int(),
    producerId: nullable(int64(), 'Null unless the producer is idempotent.'),
    producerEpoch: nullable(int()),
    sequence: nullable(int()),
  }),
  replicas: list(
    object({
      node: int(),
      isLeader: bool(),
      isInSync: bool(),
      hasRecord: nullable(bool(), 'Null if the node did not respond.'),
    }),
  ),
  transaction: oneOf(['none', 'open', 'committed', 'aborted', 'unknown']),
  groups: list(
    object({
      group: text(),
      committedOffset: int64(),
      hasConsumed: bool('Whether the committed offset is past the record.'),
    }),
  ),
  retention: nullable(
    object({
      cleanupPolicy: text(),
      earliestDeletionMs: nullable(int(), 'Null if time-based retention does not apply.'),
      explanation: text(),
    }),
    'Null without DescribeConfigs on the topic.',
  ),
  unreachableNodes: list(int()),
})
export type RecordStory = Infer<typeof RecordStory>
