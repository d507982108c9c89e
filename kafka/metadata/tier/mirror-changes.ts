/**
 * The controller's decisions about the mirror. Each can be repeated, and throws Unavailable if it
 * is rejected. A mirrored partition is a restore whose stage is `positions` until the promotion.
 */
import type { Random } from '../../../base/random.ts'
import { NONE, POLICY_VIOLATION, RESOURCE_NOT_FOUND } from '../../../base/wire/errors.ts'
import type {
  Anchor,
  Mirror,
  MirrorSource,
  MirrorTopic,
} from '../../../base/wire/messages/mirror.ts'
import { isInternalTopic } from '../../../base/wire/topic-names.ts'
import { Unavailable } from '../../unavailable.ts'
import type { Decision, View } from '../controller/decision.ts'
import {
  type MetadataImage,
  type RestoreImage,
  type TopicImage,
  topicById,
} from '../image/image.ts'
import {
  anchorRecord,
  awaitsPromotion,
  isMirrored,
  mirrorOf,
  mirrorRecord,
  returnNoteRecord,
  revocationRecords,
  revocationsOf,
  roleRecord,
  secretRecords,
  storedAnchors,
  topicRoles,
} from '../image/mirror.ts'
import type { MetadataRecord } from '../image/records.ts'
import { decideCreateTopics, decideDeleteTopics, growTopic } from '../topics/topic-changes.ts'
import { restoreRecord } from './restores.ts'

/** The definition is stored in one string. */
const DEFINITION_BYTES_MAX = 30_000
/** The deletion must fit into one change. Any further revocations stay, and have no effect. */
const REVOCATIONS_MAX = 10_000
const DEFAULT_REPLICAS = -1
const OPEN_RANGE = { startOffset: 0, earliestOffset: 0, endOffset: -1 }

export interface AdditionDeps {
  readonly random: Random
  readonly ignoresCase: boolean
  readonly nowMs: number
}

/** What a leader has found out about the source. */
export interface MirrorNote {
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
  readonly changes: Partial<Pick<RestoreImage, 'hasGaps' | 'stopReason' | 'syncedMs'>>
}

const rejection = (message: string) => new Unavailable(POLICY_VIOLATION, message)
const changed = (records: readonly MetadataRecord[]) => ({ records, result: undefined })

export function expectMirror(image: MetadataImage, id: string): Mirror {
  const mirror = mirrorOf(image)
  if (mirror?.id === id) return mirror
  throw new Unavailable(RESOURCE_NOT_FOUND, 'The mirror has been deleted in the meantime')
}

export function mirroredTopic(image: MetadataImage, name: string): TopicImage {
  const topic = image.topics.get(name)
  if (isMirrored(image, topic)) return topic!
  throw rejection(`Topic ${name} is not part of the mirror`)
}

/** Returns the mirror's ID, which is `newId` if the cluster had none. */
export function decideConnect(
  { image }: View,
  newId: string,
  source: MirrorSource,
  secret: string,
): Decision<string> {
  const old = mirrorOf(image)
  if (old !== undefined && old.source.clusterId !== source.clusterId) {
    throw rejection(
      `This cluster already mirrors cluster ${old.source.clusterId} at ${old.source.bootstrap}; ` +
        'run `odradek mirror delete` first',
    )
  }
  const mirror = { id: newId, ...old, source }
  if (Buffer.byteLength(JSON.stringify(mirror)) > DEFINITION_BYTES_MAX) {
    throw rejection(`The topic patterns exceed ${DEFINITION_BYTES_MAX} bytes; use wildcards`)
  }
  const own = old ? [] : [...image.topics.values()].filter(({ name }) => !isInternalTopic(name))
  const roles = own.map(({ id }) => roleRecord(id, 'own'))
  const records = [mirrorRecord(mirror), ...secretRecords(image, secret), ...roles]
  return { records, result: mirror.id }
}

/** Creates a topic for the mirror, or adds the partitions that it lacks. */
export function decideAddTopic(
  view: View,
  { random, ignoresCase, nowMs }: AdditionDeps,
  mirrorId: string,
  { name, sourceTopicId, partitionCount, configs }: MirrorTopic,
): Decision<undefined> {
  const { image } = view
  expectMirror(image, mirrorId)
  if (isInternalTopic(name)) throw rejection(`The internal topic ${name} cannot be mirrored`)
  const copies = (topicId: string, from: number) =>
    Array.from({ length: partitionCount - from }, (_, at) =>
      restoreRecord(topicId, from + at, {
        clusterId: '',
        backupId: '',
        sourceTopic: '',
        stage: 'positions',
        mirrorId,
        sourceTopicId,
        syncedMs: Math.floor(nowMs),
        hasGaps: false,
        stopReason: '',
        source: { ...OPEN_RANGE, sizeBytes: 0, oldestTimestampMs: -1, parts: [] },
      }),
    )
  const old = image.topics.get(name)
  if (old !== undefined && isMirrored(image, old)) {
    const { length } = old.partitions
    const isSame = old.partitions[0]!.restore!.sourceTopicId === sourceTopicId
    if (!isSame || !awaitsPromotion(old) || length >= partitionCount) return changed([])
    const grown = growTopic(view, random, { name, count: partitionCount, assignments: null })
    if ('error' in grown) throw rejection(`Cannot add partitions to ${name}: ${grown.message}`)
    return changed([...grown, ...copies(old.id, length)])
  }
  const shape = { numPartitions: partitionCount, replicationFactor: DEFAULT_REPLICAS }
  if (partitionCount < 1) throw rejection(`Topic ${name} needs at least one partition`)
  const topics = [{ name, ...shape, assignments: [], configs }]
  const request = { topics, timeoutMs: 0, validateOnly: false }
  const created = decideCreateTopics(view, random, request, ignoresCase)
  const { errorCode, errorMessage, topicId } = created.result.topics[0]!
  if (errorCode !== NONE) throw rejection(`Cannot create topic ${name}: ${errorMessage}`)
  return changed([...created.records, ...copies(topicId!, 0)])
}

/** Gives all partitions of the topics their end, after which their leaders finish the copy. */
export function decidePromote(
  { image }: View,
  mirrorId: string,
  topics: readonly Pick<MirrorTopic, 'name' | 'ranges'>[],
): Decision<undefined> {
  expectMirror(image, mirrorId)
  const promote = ({ name, ranges }: (typeof topics)[number]) => {
    const topic = mirroredTopic(image, name)
    if (!awaitsPromotion(topic)) return []
    return topic.partitions.map(({ index, restore }) => {
      const range = ranges[index]
      if (!range || range.earliestOffset < 0 || range.endOffset < range.earliestOffset) {
        throw rejection(`The promotion has no valid offsets for ${name}-${index}`)
      }
      if (restore!.stopReason) throw rejection(`${name}-${index}: ${restore!.stopReason}`)
      const source = { ...restore!.source, ...range }
      return restoreRecord(topic.id, index, { ...restore!, stage: 'copying', source })
    })
  }
  return changed(topics.flatMap(promote))
}

export function decideNote({ image }: View, note: MirrorNote): Decision<undefined> {
  const { topicId, index, leaderEpoch, changes } = note
  const partition = topicById(image, topicId)?.partitions[index]
  if (partition?.leaderEpoch !== leaderEpoch || !partition.restore?.mirrorId) {
    throw rejection('The leader has changed')
  }
  return changed([restoreRecord(topicId, index, { ...partition.restore, ...changes })])
}

/** The command is about to write to `topics` in the source, or has reached the `anchors`. */
export function decideReturn(
  { image }: View,
  mirrorId: string,
  topics: readonly MirrorTopic[],
  anchors: readonly Anchor[],
): Decision<undefined> {
  expectMirror(image, mirrorId)
  const recordsOf = ({ name, configs }: MirrorTopic) => {
    const topic = image.topics.get(name)
    if (topic === undefined) return []
    if (awaitsPromotion(topic)) throw rejection(`Topic ${name} has not been promoted`)
    const notes = configs.map((note) => returnNoteRecord(topic.id, note.name, note.value))
    return [roleRecord(topic.id, 'returned'), ...notes]
  }
  return changed([
    ...topics.flatMap(recordsOf),
    ...anchors.flatMap(({ topic, partition, offset, sourceOffset }) => {
      const { id, partitions = [] } = image.topics.get(topic) ?? {}
      return partitions[partition]
        ? anchorRecord(`${id}/${partition}`, `${offset}:${sourceOffset}`)
        : []
    }),
  ])
}

/** Deletes copies, unless one has been promoted in the meantime. */
export function decideDiscard(
  view: View,
  mirrorId: string,
  copies: readonly { readonly name: string }[],
): Decision<undefined> {
  const { image } = view
  expectMirror(image, mirrorId)
  const topics = copies
    .flatMap(({ name }) => image.topics.get(name) ?? [])
    .map((topic) => {
      if (!awaitsPromotion(topic)) throw rejection(`Topic ${topic.name} is no longer a copy`)
      return { name: null, topicId: topic.id }
    })
  const deleted = decideDeleteTopics(view, { topics, topicNames: [], timeoutMs: 0 })
  const failure = deleted.result.responses.find(({ errorCode }) => errorCode !== NONE)
  if (failure !== undefined) throw rejection(`Cannot delete the copies: ${failure.errorMessage}`)
  return changed(deleted.records)
}

/** Deletes the definition, and the topics that have not been promoted. */
export function decideDelete(view: View, mirrorId: string): Decision<undefined> {
  const { image } = view
  if (mirrorOf(image)?.id !== mirrorId) return changed([])
  const mirrored = [...image.topics.values()].filter((topic) => isMirrored(image, topic))
  const finishing = mirrored.find(({ partitions }) =>
    partitions.some(({ restore }) => restore?.stage === 'copying'),
  )
  if (finishing !== undefined) {
    throw rejection(
      `The promotion of ${finishing.name} has not finished; see odradek mirror status`,
    )
  }
  const deleted = decideDiscard(view, mirrorId, mirrored.filter(awaitsPromotion))
  const roles = [...topicRoles(image).keys()].map((id) => roleRecord(id, null))
  const anchors = [...storedAnchors(image).keys()].map((key) => anchorRecord(key, null))
  return changed([
    ...deleted.records.filter(({ type }) => type !== 'ConfigRecord'),
    ...roles,
    ...anchors,
    ...revocationRecords(image, revocationsOf(image, mirrorId).slice(0, REVOCATIONS_MAX), false),
    ...secretRecords(image, ''),
    mirrorRecord(null),
  ])
}
