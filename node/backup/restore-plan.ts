/** Chooses the backup for a restore, and checks that restoring it replaces nothing. */

import { POLICY_VIOLATION, RESOURCE_NOT_FOUND } from '../../base/wire/errors.ts'
import type { Backup, RestoredTopic, RestorePlan } from '../../base/wire/messages/backup-results.ts'
import { isInternalTopic, SCHEMA_REGISTRY_TOPIC } from '../../base/wire/topic-names.ts'
import { topicLogConfig } from '../../kafka/config/topic-log-config.ts'
import { levelFor } from '../../kafka/metadata/image/features.ts'
import type { MetadataImage, TopicImage } from '../../kafka/metadata/image/image.ts'
import { decodeRecord, type MetadataRecord } from '../../kafka/metadata/image/records.ts'
import { canOpen, isAbsent, isUser } from '../../kafka/metadata/tier/restored-metadata.ts'
import {
  decideRestoreTopic,
  isRestoring,
  restoredReplicas,
} from '../../kafka/metadata/tier/restores.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { type BackupDeps, failed } from './calls.ts'
import {
  type Catalog,
  countGroups,
  listBackups,
  nameOf,
  readCatalog,
  type SavedTopic,
  sizeOf,
} from './catalog.ts'

export interface Selection {
  /** Empty for the newest backup. */
  readonly backupId: string
  /** Empty for all topics and the other metadata. */
  readonly topics: readonly string[]
}

export interface PreparedRestore {
  readonly plan: RestorePlan
  readonly topics: readonly SavedTopic[]
  readonly records: readonly MetadataRecord[]
}

const notFound = (message: string) => new Unavailable(RESOURCE_NOT_FOUND, message)
const conflict = (message: string) => new Unavailable(POLICY_VIOLATION, message)

/**
 * Returns the named backup. Otherwise it returns the one that an unfinished restore uses, or
 * the newest that has the topics. Several clusters may share the store, so this cluster's own
 * backups come first.
 */
export async function chooseBackup(
  { tier: { bucket, clusterId } }: BackupDeps,
  { backupId, topics }: Selection,
  begunId?: string,
): Promise<{ backup: Backup; catalog: Catalog; others: Backup[] }> {
  const all = await listBackups(bucket)
  const rank = (one: Backup) => Number(one.id !== begunId) + Number(one.clusterId !== clusterId) / 2
  const candidates = all
    .filter(({ id, topicCount, error }) => (backupId ? id === backupId : topicCount > 0 || error))
    .sort((one, other) => rank(one) - rank(other))
  // Only a cluster that has never had a topic has nothing but empty backups.
  if (backupId === '' && candidates.length === 0) candidates.push(...all.slice(0, 1))
  for (const backup of candidates) {
    if (backup.error !== undefined) throw failed(`${backup.error}; name another backup`)
    const catalog = await readCatalog(bucket, nameOf(backup))
    const names = new Set(catalog.topics.map(({ name }) => name))
    const lacking = topics.find((name) => !names.has(name))
    if (lacking === undefined) return { backup, catalog, others: backupId ? [] : candidates }
    if (backupId !== '') throw notFound(`Backup ${backupId} has no topic ${lacking}`)
  }
  if (backupId !== '') throw notFound(`There is no backup ${backupId} in ${bucket.name}`)
  if (candidates.length === 0) throw notFound(`There is no backup in ${bucket.name}`)
  const what = topics.length === 1 ? 'the topic' : 'all of the topics'
  throw notFound(`No backup in ${bucket.name} has ${what} ${topics.join(', ')}`)
}

const sourceOf = (topic: TopicImage | undefined) => topic?.partitions[0]?.restore?.backupId

const hasSchemas = (topics: readonly SavedTopic[]) =>
  topics.some(({ name }) => name === SCHEMA_REGISTRY_TOPIC)

export function stateOf(image: MetadataImage, name: string): RestoredTopic['state'] {
  const topic = image.topics.get(name)
  return topic === undefined ? 'pending' : isRestoring(topic) ? 'restoring' : 'restored'
}

/** Changes nothing. Rejects with Unavailable if the restore is not possible. */
export async function prepareRestore(
  deps: BackupDeps,
  selection: Selection,
): Promise<PreparedRestore> {
  const { member } = deps
  const isWhole = selection.topics.length === 0
  const wanted = new Set(selection.topics)
  const isWanted = ({ name }: { name: string }) => isWhole || wanted.has(name)
  // A topic whose restore has ended must not make other topics come from its older backup.
  const begunId = [...member.quorum.image.topics.values()]
    .filter((topic) => isWhole || (isWanted(topic) && isRestoring(topic)))
    .map(sourceOf)
    .find(Boolean)
  const { backup, catalog, others } = await chooseBackup(deps, selection, begunId)
  const { image } = member.quorum
  const topics = catalog.topics.filter(isWanted)
  checkAbsent(image, backup, topics, isWhole)
  const view = { image, settings: member.settings(), nextOffset: image.offset + 1 }
  const warnings = isWhole ? [...catalog.warnings] : []
  if (others.some(({ clusterId }) => clusterId !== backup.clusterId) && begunId !== backup.id) {
    // A new cluster may have backed up the topics that clients created before the restore.
    if (isWhole && backup.clusterId === deps.tier.clusterId) {
      throw conflict(
        'The store has backups of this cluster and of others. Pass the ID of the one to restore; ' +
          '`odradek backup list` shows them',
      )
    }
    warnings.push('The store also has backups of other clusters; `odradek backup list` shows them')
  }
  const isForeign =
    backup.clusterId !== deps.tier.clusterId &&
    sourceOf(image.topics.get(SCHEMA_REGISTRY_TOPIC)) !== backup.id
  if (isForeign && hasSchemas(catalog.topics) && !hasSchemas(topics)) {
    warnings.push(
      `The backup's schemas are not restored, so schema IDs in these records may name other ` +
        `schemas in this cluster; to restore them, add --topic ${SCHEMA_REGISTRY_TOPIC}`,
    )
  }
  const planned = topics.map((topic): RestoredTopic => {
    const { name, partitions } = topic
    const state = stateOf(image, name)
    const replicationFactor = restoredReplicas(view, topic.replicationFactor)
    if (state === 'pending') warnings.push(...checkTopic(deps, backup, topic, replicationFactor))
    const sizes = { sizeBytes: sizeOf(topic), groupCount: countGroups([topic]) }
    return { name, partitions: partitions.length, replicationFactor, ...sizes, state }
  })
  const [first] = topics.filter(({ name }) => !image.topics.has(name))
  if (first !== undefined)
    levelFor(image, decideRestoreTopic(view, deps, nameOf(backup), first).records)
  const absent = (isWhole ? catalog.records : [])
    .map((text) => decodeRecord(Buffer.from(text, 'base64')))
    .filter((record) => isAbsent(image, record))
  const records = absent.filter((record) => canOpen(record, member.vault?.()))
  if (records.length < absent.length) {
    warnings.push(
      'The users and password settings are left out, because secrets.key.file lacks the key that ' +
        'encrypted them; add that key and run the restore again to get them',
    )
  }
  const count = (type: MetadataRecord['type']) => records.filter((one) => one.type === type).length
  const plan = {
    ...{ backup, topics: planned, warnings, settingCount: count('ConfigRecord') },
    ...{ aclCount: count('AccessControlEntryRecord'), quotaCount: count('ClientQuotaRecord') },
    userCount: new Set(records.filter(isUser).map(({ name }) => name)).size,
  }
  return { plan, topics, records }
}

/** A topic that came from the same backup is not in the way, so that a restore can be resumed. */
function checkAbsent(
  image: MetadataImage,
  backup: Backup,
  topics: readonly SavedTopic[],
  isWhole: boolean,
): void {
  const names = new Set(topics.map(({ name }) => name))
  const obstacles = [...image.topics.values()]
    .filter(({ name }) => names.has(name) || (isWhole && !isInternalTopic(name)))
    .filter((topic) => sourceOf(topic) !== backup.id)
    .map(({ name }) => name)
    .sort()
  if (obstacles.length === 0) return
  const listed = obstacles.slice(0, 5).join(', ') + (obstacles.length > 5 ? ' and more' : '')
  throw conflict(
    isWhole
      ? `The cluster is not empty: it has ${listed}. Restore single topics with --topic, or ` +
          'delete these topics if clients have just created them'
      : `A restore never overwrites records, and the cluster already has ${listed}. Delete the ` +
          'topic first, and stop any client that would create it again',
  )
}

/** Returns warnings. Throws Unavailable if the topic cannot be created. */
function checkTopic(deps: BackupDeps, backup: Backup, topic: SavedTopic, replicas: number) {
  const { member, clock } = deps
  const { name, partitions, configs } = topic
  const { image } = member.quorum
  const view = { image, settings: member.settings(), nextOffset: image.offset + 1 }
  const single = { ...topic, partitions: partitions.slice(0, 1) }
  const rejection = decideRestoreTopic(view, deps, nameOf(backup), single).result
  if (rejection !== undefined) throw conflict(`Cannot create topic ${name}: ${rejection.message}`)
  const warnings: string[] = []
  if (replicas < topic.replicationFactor) {
    warnings.push(`Topic ${name} had ${topic.replicationFactor} replicas, and gets ${replicas}`)
  }
  const { log } = topicLogConfig(new Map(Object.entries(configs)), view.settings)
  const hasExpired = partitions.some(
    ({ copy }) => copy.sizeBytes > 0 && clock.nowMs() - copy.oldestTimestampMs > log.retentionMs,
  )
  if (log.isDeleted && log.retentionMs >= 0 && hasExpired) {
    warnings.push(
      `Topic ${name} has records older than its retention.ms of ${log.retentionMs}, which ` +
        'retention will delete again',
    )
  }
  return warnings
}
