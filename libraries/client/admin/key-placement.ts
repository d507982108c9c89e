/**
 * Places a key as the keys of its topic are placed, for the commands and the HTTP API. Clients hash
 * keys differently, and a row or a tombstone replaces only the rows of its own partition.
 */
import { textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import {
  LEADER_NOT_AVAILABLE,
  OFFSET_OUT_OF_RANGE,
  TOPIC_AUTHORIZATION_FAILED,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { MEANING_SETTINGS } from '../../../base/wire/topic-meaning.ts'
import { check, hasCode } from '../errors.ts'
import { BatchReader, verified } from '../fetched-batches.ts'
import { PARTITIONER_NAMES, PARTITIONERS, type PartitionerName } from '../partitioner.ts'
import { allows, topicOperations } from './authorized-operations.ts'
import { readConfigs } from './configs.ts'
import { lookUpRange, lookUpRanges } from './offset-lookup.ts'
import { type AdminRequests, once, succeeded } from './requests.ts'
import type { PartitionOffsets } from './types.ts'

export interface PlacementOptions {
  /** The partitioner that the user has declared. */
  readonly partitioner?: PartitionerName | undefined
  /** The key of a single tombstone. */
  readonly deletedKey?: Uint8Array | undefined
  /** Whether the records are another topic's, so that their producers will follow them. */
  readonly isCopy?: boolean | undefined
  /** How the user declares a partitioner or a partition, such as "pass --partitioner". */
  readonly advice: string
}

export interface KeyPlacement {
  readonly partitioner: PartitionerName
  /** Whether the keys rule out every other partitioner. */
  readonly isProven?: boolean
  /** The partitions of a compacted topic that have `deletedKey`, whatever has placed it. */
  readonly partitions?: readonly number[]
  readonly warning?: string
}

interface PlacedKey {
  readonly key: Buffer
  readonly partition: number
}

/** The sample consists of the newest records of some partitions. */
const SAMPLE = { partitionsMax: 16, offsetsMax: 200, bytes: 128 * 1024 }
const SEARCH_BYTES = 1024 * 1024
/** The last version of Fetch that identifies topics by name. */
const FETCH_VERSION = 12
const WAIT_MS = 100
const DEFAULT = { partitioner: 'java' } as const

/**
 * Throws UserError if the topic is compacted and its keys do not show a partitioner. Any other
 * topic then gets the default one, because a key in a second partition leaves no outdated row.
 */
export async function keyPlacementOf(
  requests: AdminRequests,
  topic: string,
  { partitioner, deletedKey, isCopy, advice }: PlacementOptions,
): Promise<KeyPlacement> {
  if (partitioner !== undefined) return { partitioner }
  const undecided = (reason: string, code: 'conflict' | 'unauthorized' = 'conflict') =>
    new UserError(`cannot tell where ${topic} keeps a key, because ${reason}; ${advice}`, 1, {
      code,
    })
  let isCompacted = false
  try {
    const configs = await readConfigs(requests, { topic }, undefined, MEANING_SETTINGS)
    isCompacted = configs.get('cleanup.policy')?.value?.includes('compact') === true
  } catch (error) {
    if (hasCode(error, [UNKNOWN_TOPIC_OR_PARTITION])) return DEFAULT
    if (!hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) throw error
    if (deletedKey !== undefined)
      throw undecided('the ACL DescribeConfigs is missing', 'unauthorized')
  }
  const operations = (await topicOperations(requests, [topic])).get(topic)
  if (operations === undefined) return DEFAULT
  const { count, ranges } = await requests.retried(() => filledRanges(once(requests), topic))
  if (count < 2) return DEFAULT
  if (ranges.length > 0 && !allows(operations, 'read')) {
    if (isCompacted) throw undecided('the ACL Read is missing', 'unauthorized')
    return DEFAULT
  }
  if (isCompacted && deletedKey !== undefined)
    return { ...DEFAULT, partitions: await partitionsWithKey(requests, topic, deletedKey) }
  if (isCompacted && isCopy && ranges.length === 0) throw undecided('it is empty')
  const sampled = ranges.slice(0, SAMPLE.partitionsMax)
  const keys = (await Promise.all(sampled.map((one) => newestKeys(requests, topic, one)))).flat()
  // A tombstone is the remedy for a misplaced key, so deleted keys do not veto the others.
  const live = keys.filter(({ isDeleted }) => !isDeleted)
  for (const sample of live.length > 0 ? [keys, live] : [keys]) {
    const found = partitionerOf(sample, count, !isCompacted)
    if (found === undefined) continue
    return { partitioner: found, isProven: exactFits(sample, count).length === 1 }
  }
  const error = undecided('no single partitioner has placed its keys')
  if (isCompacted) throw error
  return { ...DEFAULT, warning: error.message }
}

const fits = (name: PartitionerName, { key, partition }: PlacedKey, count: number) =>
  (PARTITIONERS[name](key, count) ?? partition) === partition

const exactFits = (keys: readonly PlacedKey[], count: number) =>
  PARTITIONER_NAMES.filter((name) => keys.every((one) => fits(name, one, count)))

/**
 * Returns the first partitioner that explains all keys. Another one can fit a few keys by chance,
 * so the default is first. If none does and the topic `mayHaveGrown`, some keys may follow one
 * earlier partition count.
 */
export function partitionerOf(keys: readonly PlacedKey[], count: number, mayHaveGrown: boolean) {
  const [exact] = exactFits(keys, count)
  if (exact !== undefined || !mayHaveGrown) return exact
  return PARTITIONER_NAMES.find((name) => {
    const others = keys.filter((one) => !fits(name, one, count))
    for (let earlier = 1; earlier < count; earlier++)
      if (others.every((one) => fits(name, one, earlier))) return true
    return false
  })
}

/** Leaves out offline partitions, which must not stop a write to the others. */
async function filledRanges(requests: AdminRequests, topic: string) {
  const leaders = await requests.leaders(topic)
  const online = [...leaders.keys()].filter((partition) => leaders[partition]! >= 0)
  const ranges = leaders.length < 2 ? [] : await lookUpRanges(requests, topic, online)
  return { count: leaders.length, ranges: ranges.filter((one) => one.earliest < one.latest) }
}

async function newestKeys(requests: AdminRequests, topic: string, range: PartitionOffsets) {
  const { partition } = range
  const earliest = Math.max(range.earliest, range.latest - SAMPLE.offsetsMax)
  for await (const keys of keysIn(requests, topic, { ...range, earliest }, SAMPLE.bytes)) {
    const byKey = keys.take(SAMPLE.offsetsMax).map((one) => [textOf(one.key), one] as const)
    return Array.from(new Map(byKey).values(), (last) => ({ ...last, partition }))
  }
  return []
}

async function partitionsWithKey(requests: AdminRequests, topic: string, key: Uint8Array) {
  const found: number[] = []
  for (const range of await lookUpRanges(requests, topic)) {
    for await (const keys of keysIn(requests, topic, range, SEARCH_BYTES)) {
      if (!keys.some((one) => one.key.equals(key))) continue
      found.push(range.partition)
      break
    }
  }
  return found
}

/** Yields the keys of each fetch. */
async function* keysIn(
  requests: AdminRequests,
  topic: string,
  { partition, earliest, latest }: PartitionOffsets,
  maxBytes: number,
) {
  const what = `partition ${topic}-${partition}`
  const read = async (fetchOffset: number) => {
    const nodeId = (await requests.leaders(topic))[partition] ?? -1
    if (nodeId < 0) check(LEADER_NOT_AVAILABLE, what)
    const topics = [
      { topic, partitions: [{ partition, fetchOffset, partitionMaxBytes: maxBytes }] },
    ]
    const session = { replicaId: -1, sessionId: 0, sessionEpoch: -1, forgottenTopicsData: [] }
    const limits = { maxWaitMs: WAIT_MS, minBytes: 1, maxBytes, isolationLevel: 0 }
    const body = { ...session, ...limits, topics, rackId: '' }
    const request = { to: { nodeId }, api: fetch, body, newestVersion: FETCH_VERSION }
    // A throttled response has no partitions.
    const result = succeeded(await requests.send(request), what).responses[0]?.partitions[0]
    return result?.errorCode === OFFSET_OUT_OF_RANGE ? result : result && succeeded(result, what)
  }
  for (let [offset, end] = [earliest, latest]; offset < end;) {
    const result = await requests.retried(() => read(offset))
    if (result?.errorCode === OFFSET_OUT_OF_RANGE) {
      const now = await lookUpRange(requests, { topic, partition })
      ;[offset, end] = [Math.max(offset, now.earliest), Math.min(end, now.latest)]
      continue
    }
    end = Math.min(end, result?.highWatermark ?? end)
    const source = result?.records
    if (source == null || source.length === 0) continue
    const batches = { topic, partition, source, start: 0, end: source.length, fromOffset: offset }
    const reader = new BatchReader(verified(batches))
    offset = reader.toOffset
    yield keysOf(reader)
  }
}

function* keysOf(reader: BatchReader) {
  while (reader.next()) {
    const { bytes, keyStart, keyLength } = reader
    if (keyLength < 0) continue
    yield { key: bytes.subarray(keyStart, keyStart + keyLength), isDeleted: reader.valueLength < 0 }
  }
}
