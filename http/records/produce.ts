/** Produces single records as the user. */

import { counted } from '../../base/units.ts'
import { encodeBatch, type LogRecord } from '../../base/wire/batch/records.ts'
import { INVALID_RECORD, MESSAGE_TOO_LARGE } from '../../base/wire/errors.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { produce } from '../../kafka/api/00-produce.ts'
import { leaderOf, type TopicImage } from '../../kafka/metadata/image/image.ts'
import { keyPlacementOf } from '../../libraries/client/admin/key-placement.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { PARTITIONERS } from '../../libraries/client/partitioner.ts'
import { type Part, unframe } from '../../libraries/schemas/framing.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type Transport } from '../../libraries/schemas/rest-types.ts'
import { subjectOf } from '../../libraries/schemas/subjects.ts'
import type { NewPayload, NewRecord } from '../api/records.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { topicValue } from '../cluster/placement.ts'
import { CHANGE_TIMEOUT_MS, type UserCluster } from '../cluster/user-cluster.ts'
import type { DecoderPool } from '../decoder/decoder-pool.ts'
import { registryFor } from '../registry/access.ts'
import {
  asConflict,
  expectSuccess,
  invalidRequest,
  kafkaError,
  planOutdated,
} from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'

const ACKS_ALL = -1
const DECLARE = 'choose the partitioner of its producers, or a partition'
/** The console waits 25 s for a response. */
const SEARCH_MS_MAX = 20_000
/** A longer value is not worth showing as a command. */
const COMMAND_LENGTH_MAX = 4096

export type RecordContent = Pick<LogRecord, 'key' | 'value' | 'headers'>

/** Checks that the user may write to the topic. Throws HttpError. */
export function writableTopic(cluster: UserCluster, name: string): TopicImage {
  const topic = cluster.topic(name, 'write')
  if (isInternalTopic(name)) throw invalidRequest(`Topic ${name} is internal`)
  return topic
}

/** Returns the record's offset. It is sent once, because a retry could duplicate it. */
export async function produceRecord(
  cluster: UserCluster,
  { topic, partition }: { readonly topic: string; readonly partition: number },
  { key, value, headers }: RecordContent,
): Promise<number> {
  const records = encodeBatch([{ timestampMs: cluster.clock.nowMs(), key, value, headers }])
  const body = {
    acks: ACKS_ALL,
    timeoutMs: CHANGE_TIMEOUT_MS,
    topicData: [{ name: topic, partitionData: [{ index: partition, records }] }],
  }
  const leader = cluster.leader(topic, partition)
  const { responses } = await cluster.request(leader, produce, 9, body, { isChange: true })
  const result = responses[0]?.partitionResponses[0]
  expectSuccess(result, `produce to ${topic}-${partition}`)
  return result!.baseOffset
}

export async function produceHandler(
  { topic: name, record, plan, dryRun = false }: RequestOf<'produce'>,
  context: ApiContext,
  decoder: DecoderPool,
): Promise<ResponseOf<'produce'>> {
  const { cluster, account, signal } = context
  const topic = writableTopic(cluster, name)
  const registry = registryFor(cluster.node, cluster.permissions)
  const encode = async (part: Part, payload: NewPayload | null) => {
    if (payload?.encoding !== 'schema') return bytesOf(payload, `record.${part}`)
    const encoded = await decoder.run(
      { topic: name, part, json: payload.data },
      account,
      signal,
      registry,
    )
    if (encoded) return encoded
    const advice = 'name the type of the record in "@type", or choose another encoding'
    throw invalidRequest(`Subject ${subjectOf(name, part)} has no schema; ${advice}`)
  }
  const content: RecordContent = {
    key: await encode('key', record.key ?? null),
    value: await encode('value', record.value),
    headers: (record.headers ?? []).map((header, at) => {
      return { key: header.name, value: bytesOf(header.value, `record.headers[${at}].value`) }
    }),
  }
  const { partitions: chosen, isFree, warning } = await placed(context, topic, record, content)
  const partitions = isFree && plan ? [plan.partition] : chosen
  const [partition] = partitions
  if (plan && plan.partition !== partition)
    throw planOutdated(`The key now belongs to another partition of topic ${name}`)
  const command = commandFor(cluster, name, isFree ? { ...record, partition } : record)
  if (partition === undefined) {
    const summary = `No record of ${name} has this key, so there is nothing to delete.`
    return { isApplied: false, summary, command, partition: null, offset: null }
  }
  for (const one of partitions) cluster.leader(name, one)
  const warnings = registry === undefined ? '' : await schemaWarnings(registry, name, content)
  if (dryRun) checkAcceptable(cluster, name, content)
  const offsets: number[] = []
  for (const partition of dryRun ? [] : partitions)
    offsets.push(await produceRecord(cluster, { topic: name, partition }, content))
  const what =
    content.value === null ? 'a tombstone' : `a value of ${counted(content.value.length, 'byte')}`
  const places = partitions.map(
    (one, at) => `${name}-${one}${dryRun ? '' : ` at offset ${offsets[at]}`}`,
  )
  const doubt = warning === undefined ? '' : ` Warning: ${warning}.`
  return {
    isApplied: !dryRun,
    summary: `Produce ${what} to ${places.join(' and ')}.${warnings}${doubt}`,
    command,
    plan: { partition },
    partition,
    offset: dryRun ? null : String(offsets[0]),
  }
}

/** Warns of a key or value that lacks a schema although its subject has one. */
async function schemaWarnings(registry: Transport, topic: string, content: RecordContent) {
  const warnings = (['key', 'value'] as const).map(async (part) => {
    const [bytes, subject] = [content[part], subjectOf(topic, part)]
    if (bytes === null || unframe(bytes, part, content.headers) !== undefined) return ''
    const versions = await new RestClient(registry).versions(subject).catch((error: unknown) => {
      if (error instanceof RegistryError) return []
      throw error
    })
    if (versions.length === 0) return ''
    return ` The ${part} is not encoded with the schema of ${subject}, so consumers may reject it.`
  })
  return (await Promise.all(warnings)).join('')
}

/** A dry run sends nothing, so the leader cannot reject the record. */
function checkAcceptable(cluster: UserCluster, topic: string, content: RecordContent): void {
  if (content.key === null && topicValue(cluster, topic, 'cleanup.policy')?.includes('compact')) {
    throw kafkaError(INVALID_RECORD, `Topic ${topic} is compacted, so a record needs a key`)
  }
  const { length } = encodeBatch([{ ...content, timestampMs: cluster.clock.nowMs() }])
  if (length <= Number(topicValue(cluster, topic, 'max.message.bytes'))) return
  const message = `The record batch of ${length} bytes exceeds max.message.bytes of topic ${topic}`
  throw kafkaError(MESSAGE_TOO_LARGE, message)
}

/** A record that `isFree`, such as one without a key, may go to any partition with a leader. */
async function placed(
  context: ApiContext,
  topic: TopicImage,
  record: NewRecord,
  { key, value }: RecordContent,
): Promise<{ partitions: readonly number[]; isFree?: true; warning?: string | undefined }> {
  const { cluster } = context
  if (record.partition !== undefined) {
    if (record.partitioner === undefined) return { partitions: [record.partition] }
    throw invalidRequest('`partition` and `partitioner` cannot be used together')
  }
  if (key !== null) {
    const { partitioner, partitions, warning } = await keyPlacementOf(
      searchRequests(context, topic.name),
      topic.name,
      {
        partitioner: record.partitioner,
        deletedKey: value === null ? key : undefined,
        advice: DECLARE,
      },
    ).catch(asConflict('UNKNOWN_PARTITIONER'))
    if (partitions !== undefined) return { partitions }
    const partition = PARTITIONERS[partitioner](key, topic.partitions.length)
    if (partition !== undefined) return { partitions: [partition], warning }
  }
  const online = topic.partitions.filter((one) => leaderOf(cluster.image, one) >= 0)
  return { partitions: [online[cluster.clock.nowMs() % online.length]?.index ?? 0], isFree: true }
}

/** The search for a key can read a whole topic, so it ends with its caller, or at a time limit. */
function searchRequests({ cluster, signal }: ApiContext, topic: string): AdminRequests {
  const requests = adminRequests(cluster)
  const deadlineMs = cluster.clock.monotonicMs() + SEARCH_MS_MAX
  return {
    ...requests,
    async send(request) {
      signal.throwIfAborted()
      if (cluster.clock.monotonicMs() <= deadlineMs) return requests.send(request)
      const problem = `Topic ${topic} cannot be searched for the key in ${SEARCH_MS_MAX / 1000} s`
      throw invalidRequest(`${problem}; ${DECLARE}`)
    },
  }
}

/** Decodes strictly, because `Buffer.from` skips or replaces whatever it cannot convert. */
function bytesOf(payload: NewPayload | null, field: string): Buffer | null {
  if (payload === null) return null
  const { encoding, data } = payload
  const invalid = (reason: string) => invalidRequest(`\`${field}\` is not valid ${reason}`)
  if (encoding === 'schema') throw invalidRequest(`\`${field}\` cannot have a schema`)
  if (encoding === 'hex' || encoding === 'base64') {
    const compact = data.replace(/\s/g, '')
    const bytes = Buffer.from(compact, encoding)
    const normal = (text: string) =>
      encoding === 'hex' ? text.toLowerCase() : text.replace(/={1,2}$/, '')
    if (normal(bytes.toString(encoding)) !== normal(compact)) throw invalid(encoding)
    return bytes
  }
  if (/\p{Cs}/u.test(data)) throw invalid('Unicode')
  try {
    if (encoding === 'json') JSON.parse(data)
  } catch (error) {
    throw invalid(`JSON: ${(error as Error).message}`)
  }
  return Buffer.from(data)
}

/** Returns an empty string unless the whole record can be written as text arguments. */
function commandFor(
  cluster: UserCluster,
  topic: string,
  { key, value, headers = [], partition, partitioner }: NewRecord,
): string {
  const isText = (payload: NewPayload | null) => ['text', 'json'].includes(payload?.encoding ?? '')
  const payloads = [value, ...(key ? [key] : []), ...headers.map((header) => header.value)]
  if (!payloads.every(isText) || headers.some(({ name }) => name.includes('='))) return ''
  const command = cluster.command(
    'produce',
    [topic, value!.data],
    [
      ...(key ? [`--key=${key.data}`] : []),
      ...(partition === undefined ? [] : [`--partition=${partition}`]),
      ...(partitioner === undefined || partition !== undefined
        ? []
        : [`--partitioner=${partitioner}`]),
      ...headers.map((header) => `--header=${header.name}=${header.value!.data}`),
    ],
  )
  return command.length > COMMAND_LENGTH_MAX ? '' : command
}
