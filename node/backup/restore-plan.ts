/** Plans a restore, and checks that it replaces nothing. */

import { POLICY_VIOLATION } from '../../base/wire/errors.ts'
import type { RestoredTopic, RestorePlan } from '../../base/wire/messages/backup-results.ts'
import { SHARE_TOPICS, timerGroupOf } from '../../base/wire/queue/share-topics.ts'
import { isInternalTopic, SCHEMA_REGISTRY_TOPIC } from '../../base/wire/topic-names.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { MetadataImage, TopicImage } from '../../kafka/metadata/image/image.ts'
import { decodeRecord, type MetadataRecord } from '../../kafka/metadata/image/records.ts'
import { canOpen, isAbsent, isUser } from '../../kafka/metadata/tier/restored-metadata.ts'
import {
  decideRestoreTopic,
  isRestoring,
  restoredReplicas,
} from '../../kafka/metadata/tier/restores.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { wasSecured } from '../migrations/backup-summary.ts'
import type { BackupDeps } from './calls.ts'
import {
  countGroups,
  describeBackup,
  nameOf,
  type SavedTopic,
  type Summary,
  sizeOf,
  topicOfWarning,
} from './catalog.ts'
import { chooseBackup, type Selection } from './choice.ts'
import { EVERYBODY, readersIn } from './readers.ts'
import { retentionCheck } from './retention-check.ts'

export interface RestoreRequest extends Selection {
  readonly targetName: string
  readonly configs: readonly { readonly name: string; readonly value: string }[]
}

export interface PreparedRestore {
  readonly plan: RestorePlan
  readonly topics: readonly SavedTopic[]
  readonly records: readonly MetadataRecord[]
}

const conflict = (message: string) => new Unavailable(POLICY_VIOLATION, message)

const sourceOf = (topic: TopicImage | undefined) => topic?.partitions[0]?.restore?.backupId

const isAcl = (record: MetadataRecord) => record.type === 'AccessControlEntryRecord'

const hasSchemas = (topics: readonly SavedTopic[]) =>
  topics.some(({ name }) => name === SCHEMA_REGISTRY_TOPIC)

export function stateOf(image: MetadataImage, name: string): RestoredTopic['state'] {
  const topic = image.topics.get(name)
  return topic === undefined ? 'pending' : isRestoring(topic) ? 'restoring' : 'restored'
}

/** Changes nothing. Rejects with Unavailable if the restore is not possible. */
export async function prepareRestore(
  deps: BackupDeps,
  request: RestoreRequest,
): Promise<PreparedRestore> {
  const { member, tier } = deps
  const { targetName } = request
  const configs = Object.fromEntries(request.configs.map(({ name, value }) => [name, value]))
  const isWhole = request.topics.length === 0
  checkChanges(request)
  const wanted = new Set(request.topics)
  const targets = targetName === '' ? wanted : new Set([targetName])
  // A topic whose restore has ended must not make other topics come from its older backup.
  const begunId = [...member.quorum.image.topics.values()]
    .filter((topic) => isWhole || (targets.has(topic.name) && isRestoring(topic)))
    .map(sourceOf)
    .find(Boolean)
  const { backup, catalog } = await chooseBackup(deps, request, begunId)
  const { image } = member.quorum
  const topics = catalog.topics
    .filter(({ name }) => isWhole || wanted.has(name))
    .map((topic) => ({
      ...topic,
      ...(!targets.has(topic.name) && !isWhole && { name: targetName, sourceTopic: topic.name }),
      configs: { ...topic.configs, ...configs },
    }))
  checkAbsent(image, backup, topics, isWhole)
  const view = member.view()
  const warnings = catalog.warnings.filter((text) => isWhole || wanted.has(topicOfWarning(text)))
  const isForeign =
    !tier.isOwn(backup) && sourceOf(image.topics.get(SCHEMA_REGISTRY_TOPIC)) !== backup.id
  if (isForeign && hasSchemas(catalog.topics) && !hasSchemas(topics)) {
    warnings.push(
      `The backup's schemas are not restored, so schema IDs in these records may name other ` +
        `schemas in this cluster; to restore them, add --topic ${SCHEMA_REGISTRY_TOPIC}`,
    )
  }
  const saved = catalog.records.map((text) => decodeRecord(Buffer.from(text, 'base64')))
  const absent = (isWhole ? saved : timersOf(topics, saved)).filter((one) => isAbsent(image, one))
  const readable = absent.filter((record) => canOpen(record, member.vault?.()))
  // A node does not start with ACLs that it would ignore.
  const isOpen = nodeSecurity(view.settings).authorization === undefined
  const records = readable.filter(({ type }) => !isOpen || type !== 'AccessControlEntryRecord')
  const excessOf = retentionCheck(deps, catalog.topics, saved, records)
  const readersOf = readersIn(image, view.settings, records.filter(isAcl))
  const expiringTopics: string[] = []
  const planned = topics.map((topic): RestoredTopic => {
    const { name, sourceTopic, partitions } = topic
    const source = sourceTopic === undefined ? {} : { sourceName: sourceTopic }
    const state = stateOf(image, name)
    const replicationFactor = restoredReplicas(view, topic.replicationFactor)
    if (state === 'pending') {
      checkTopic(deps, backup, topic)
      if (replicationFactor < topic.replicationFactor) {
        warnings.push(
          `Topic ${name} had ${topic.replicationFactor} replicas, and gets ${replicationFactor}`,
        )
      }
    }
    const excess = excessOf(topic)
    warnings.push(...excess)
    if (excess.length > 0) expiringTopics.push(name)
    const sizes = { sizeBytes: sizeOf(topic), groupCount: countGroups([topic]) }
    const shape = { partitions: partitions.length, replicationFactor }
    return { name, ...source, ...shape, ...sizes, readers: readersOf(name), state }
  })
  if (records.length < readable.length) {
    warnings.push(
      'The ACLs are left out, because this cluster enforces none; secure it and run the restore ' +
        'again to get them',
    )
  }
  if (readable.length < absent.length) {
    warnings.push(
      'The users and password settings are left out, because secrets.key.file lacks the key that ' +
        'encrypted them; add that key and run the restore again to get them',
    )
  }
  const isSecured = wasSecured(
    catalog,
    saved.map(({ type }) => type),
  )
  const openedTopics = planned
    .filter(({ readers, state }) => isSecured && state === 'pending' && readers.includes(EVERYBODY))
    .map(({ name }) => name)
  for (const name of openedTopics)
    warnings.push(
      `Topic ${name} is from a secured cluster, but this one would let everybody read it`,
    )
  const count = (type: MetadataRecord['type']) => records.filter((one) => one.type === type).length
  const plan = {
    backup: describeBackup(backup, tier.isOwn(backup)),
    ...(Object.keys(configs).length > 0 && { configs }),
    topics: planned,
    ...(expiringTopics.length > 0 && { expiringTopics }),
    ...(openedTopics.length > 0 && { openedTopics }),
    warnings,
    settingCount: count('ConfigRecord'),
    aclCount: count('AccessControlEntryRecord'),
    quotaCount: count('ClientQuotaRecord'),
    userCount: new Set(records.filter(isUser).map(({ name }) => name)).size,
  }
  return { plan, topics, records }
}

/** Returns the settings that make the topics' leaders look for their delayed jobs. */
function timersOf(topics: readonly SavedTopic[], saved: MetadataRecord[]): MetadataRecord[] {
  const names = new Map(topics.map((one) => [timerGroupOf(one.sourceTopic ?? one.name), one.name]))
  return saved.flatMap((record) => {
    if (record.type !== 'ConfigRecord' || record.name !== SHARE_TOPICS) return []
    const name = names.get(record.resourceName)
    return name === undefined ? [] : { ...record, resourceName: timerGroupOf(name), value: name }
  })
}

function checkChanges({ topics, targetName, configs }: RestoreRequest): void {
  if (configs.length > 0 && topics.length === 0) {
    throw conflict('Settings can be changed only for named topics; add --topic')
  }
  if (!targetName) return
  if (topics.length !== 1) throw conflict('A restore under another name needs exactly one topic')
  if (isInternalTopic(targetName) || targetName === SCHEMA_REGISTRY_TOPIC) {
    throw conflict(`A topic cannot be restored under the name of the internal topic ${targetName}`)
  }
}

/** A topic that came from the same backup is not in the way, so that a restore can be resumed. */
function checkAbsent(
  image: MetadataImage,
  backup: Summary,
  topics: readonly SavedTopic[],
  isWhole: boolean,
): void {
  const names = new Map(topics.map(({ name, sourceTopic = '' }) => [name, sourceTopic]))
  const isResumed = (topic: TopicImage) =>
    sourceOf(topic) === backup.id &&
    topic.partitions[0]!.restore!.sourceTopic === (names.get(topic.name) ?? '')
  const obstacles = [...image.topics.values()]
    .filter(({ name }) => names.has(name) || (isWhole && !isInternalTopic(name)))
    .filter((topic) => !isResumed(topic))
    .map(({ name }) => name)
    .sort()
  if (obstacles.length === 0) return
  const listed = obstacles.slice(0, 5).join(', ') + (obstacles.length > 5 ? ' and more' : '')
  throw conflict(
    isWhole
      ? `The cluster is not empty: it has ${listed}. Restore single topics with --topic, or ` +
          'delete these topics if clients have just created them'
      : `A restore never overwrites records, and the cluster already has ${listed}. Restore ` +
          'under another name with --as, or delete the topic and stop any client that would ' +
          'create it again',
  )
}

/** Throws Unavailable if the topic cannot be created. */
function checkTopic(deps: BackupDeps, backup: Summary, topic: SavedTopic): void {
  const single = { ...topic, partitions: topic.partitions.slice(0, 1) }
  const rejection = decideRestoreTopic(deps.member.view(), deps, nameOf(backup), single).result
  if (rejection === undefined) return
  throw conflict(`Cannot create topic ${topic.name}: ${rejection.message}`)
}
