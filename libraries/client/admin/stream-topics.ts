/** Reads the topics in which an odradek/streams application describes itself. */
import { batchSizeAt, lastOffsetAt, RECORDS_AT } from '../../../base/wire/batch/batch-layout.ts'
import { LEADER_NOT_AVAILABLE } from '../../../base/wire/errors.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { check } from '../errors.ts'
import { committedBatches, recordsOf, verified } from '../fetched-batches.ts'
import { lookUpRange } from './offset-lookup.ts'
import { type AdminRequests, ask } from './requests.ts'

export const TOPOLOGY_SUFFIX = '-__topology-changelog'
export const CHECKPOINTS_SUFFIX = '-__offsets-changelog'
/** The name under which a topology describes the checkpoint topic, like a store. */
export const CHECKPOINTS = '__offsets'
/** The headers with which an application orders the records that it reads again. */
export const ORDER_HEADER = 'odradek.order'
export const LOOP_HEADER = 'odradek.loop'
const REPARTITION = /-(repartition|subscription-(registration|response)-topic)$/

/** The last version of Fetch that identifies topics by name. */
const FETCH_VERSION = 12
const FETCH_BYTES = 1024 * 1024
const FETCH_WAIT_MS = 100

/** The value of a record in an application's checkpoint topic. Its key is `TOPIC/PARTITION`. */
export interface Checkpoint {
  readonly offset: number
  readonly metadata: string
  /** The ID of the input topic. */
  readonly inputId: string
  /** The ID of the checkpoint topic, which differs in a restored or mirrored cluster. */
  readonly ownId: string
}

/** An operator that an application has or has had (libraries/streams/release/topology.ts). */
interface Operator {
  readonly form: string
  readonly keys: string
  readonly sources?: readonly string[]
  readonly history?: readonly string[]
  readonly hasAnyPlacement?: true
  isRemoved?: true
}

export interface Description {
  /** The operators of all releases whose descriptions remain, by name. */
  readonly topology: Record<string, Operator> | undefined
  /** The noted IDs of the input and internal topics, which outlast the offsets. */
  readonly ids: ReadonlyMap<string, string>
  /** The input topics that the application also writes. */
  readonly written: ReadonlyMap<string, string>
  /** The topics from which the state has records that the application cannot read again. */
  readonly lost: ReadonlyMap<string, string>
}

/** Whether an operator is a table that is read from the topic in its `keys`. */
export const isTable = (form: string): boolean => form.startsWith('a copy of ')

export function isRepartitionTopic(app: string, topic: string): boolean {
  return topic.startsWith(`${app}-`) && REPARTITION.test(topic)
}

/** Whether an instance has written the metadata of an offset, as opposed to a tool. */
export function isOwnMetadata(app: string, text: string): boolean {
  return text.startsWith(`${app}-`) || /^\S*( -?\d+)+( [{z].*)?$/s.test(text)
}

/** Returns the IDs of the topics that exist and are visible, among `names` or all. */
export function topicIds(requests: AdminRequests, names: readonly string[] | null) {
  const body = { topics: names?.map((name) => ({ name })) ?? null, allowAutoTopicCreation: false }
  return ask(requests, { to: 'any', api: metadata, body }, ({ topics }) => {
    const found = [...topics].filter(({ partitions }) => partitions.length > 0)
    return new Map(found.map(({ name, topicId }) => [name!, topicId]))
  })
}

export async function readDescription(requests: AdminRequests, app: string): Promise<Description> {
  let topology: Description['topology']
  const [ids, written, lost] = [new Map(), new Map(), new Map()]
  const notes = new Map(Object.entries({ id: ids, writes: written, lost }))
  for await (const [key, value] of entriesOf(requests, app + TOPOLOGY_SUFFIX)) {
    const [kind, topic] = key.split(' ')
    notes.get(kind!)?.set(topic, value)
    if (key !== 'topology') continue
    for (const operator of Object.values(topology ?? {})) operator.isRemoved = true
    topology = { ...topology, ...JSON.parse(value) }
  }
  return { topology, ids, written, lost }
}

/** Whether the last release has written checkpoints. Any other marks them as removed. */
export function hasCheckpoints({ topology = {} }: Description): boolean {
  return CHECKPOINTS in topology && !topology[CHECKPOINTS]!.isRemoved
}

/** Returns the checkpoints by `TOPIC/PARTITION`. */
export async function readCheckpoints(requests: AdminRequests, app: string) {
  const found = new Map<string, Checkpoint>()
  for await (const [key, value] of entriesOf(requests, app + CHECKPOINTS_SUFFIX))
    found.set(key, JSON.parse(value))
  return found
}

/** Yields the committed records of a topic's first partition, and waits for open transactions. */
async function* entriesOf(requests: AdminRequests, topic: string) {
  const { earliest, latest } = await lookUpRange(requests, { topic, partition: 0 })
  for (let fromOffset = earliest; fromOffset < latest;) {
    const { records, abortedTransactions } = await requests.retried(() => {
      return fetchOnce(requests, topic, fromOffset)
    })
    const source = records ?? Buffer.alloc(0)
    const all = verified({ topic, partition: 0, source, start: 0, end: source.length, fromOffset })
    for (const batches of committedBatches(all, [...(abortedTransactions ?? [])])) {
      for (const { key, value } of recordsOf(batches)) yield [String(key), String(value)] as const
    }
    for (let at = 0; at + RECORDS_AT <= all.end; at += batchSizeAt(source, at))
      fromOffset = lastOffsetAt(source, at) + 1
  }
}

async function fetchOnce(requests: AdminRequests, topic: string, fetchOffset: number) {
  const [nodeId = -1] = await requests.leaders(topic)
  check(nodeId < 0 ? LEADER_NOT_AVAILABLE : 0, `topic ${topic}`)
  const partitions = [{ partition: 0, fetchOffset, partitionMaxBytes: FETCH_BYTES }]
  const body = {
    maxWaitMs: FETCH_WAIT_MS,
    minBytes: 1,
    isolationLevel: 1,
    sessionId: 0,
    topics: [{ topic, partitions }],
    forgottenTopicsData: [],
    rackId: '',
  }
  const request = { to: { nodeId }, api: fetch, body, newestVersion: FETCH_VERSION }
  const { errorCode, responses } = await requests.send(request)
  const result = responses[0]?.partitions[0]
  check(result?.errorCode ?? errorCode, `topic ${topic}`)
  // A throttled response has no partitions.
  return result ?? { records: null, abortedTransactions: null }
}
