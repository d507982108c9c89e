/** The controller's side of a backup: it leads the nodes through a cut, and writes the catalog. */

import type {
  CreatedBackup,
  UnfinishedTransaction,
} from '../../base/wire/messages/backup-results.ts'
import { replicationFactorOf } from '../../base/wire/replication-factor.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import {
  leaderOf,
  type MetadataImage,
  overridesOf,
  RESOURCE,
  type TopicImage,
} from '../../kafka/metadata/image/image.ts'
import { encodeRecord } from '../../kafka/metadata/image/records.ts'
import { awaitsFinalize } from '../../kafka/metadata/security/secrets.ts'
import { isUser, savedMetadata } from '../../kafka/metadata/tier/restored-metadata.ts'
import { isRestoring } from '../../kafka/metadata/tier/restores.ts'
import { writersOf } from '../../kafka/metadata/tier/store-claim.ts'
import { allOf } from '../../storage/log/concurrency.ts'
import { type BackupDeps, type CopyRequest, failed, failureOf, partitionKey } from './calls.ts'
import {
  type Catalog,
  catalogKey,
  countGroups,
  describeBackup,
  listBackups,
  newBackupId,
  type SavedTopic,
  type Summary,
  sizeOf,
  summaryKey,
} from './catalog.ts'
import { COORDINATOR_TOPICS, HOLD_MS_MAX, type NodeReport, reportKey } from './cut.ts'
import type { Job } from './job.ts'
import type { StoreOwner } from './store-owner.ts'

/** With the backoff, the attempts outlast a restart of a node. */
const ATTEMPTS_MAX = 12
const BACKOFF_MS = 100
const BACKOFF_MS_MAX = 10_000
const POLL_MS = 50
const TRANSACTIONS_MAX = 1000
const WARNINGS_MAX = 100

/** Rejects with an error that `failureOf` knows. */
export async function createBackup(
  deps: BackupDeps,
  owner: StoreOwner,
  job: Job,
  isFull: boolean,
): Promise<CreatedBackup> {
  const { tier, member, clock, random, logger } = deps
  await owner.establish()
  await tier.checkStore()
  const { bucket, namespace: clusterId } = tier
  // A copy of this cluster has other records at the same offsets and leader epochs, and only the
  // stamp shows that a backup is not such a copy's.
  const isOwn = (one: Summary) => one.stamp !== undefined && tier.isOwn(one)
  const previous = (isFull ? [] : await listBackups(bucket, clusterId)).find(isOwn)
  const createdMs = clock.nowMs()
  const backupId = newBackupId(createdMs, random)
  for (let attempt = 1; ; attempt++) {
    const cutId = `${backupId}.${attempt}`
    try {
      const request = { cutId, backupId, previousId: previous?.id ?? null, isFull }
      const { image, reports } = await takeCut(deps, job, request)
      // The renewal shows any older copy of this cluster that the backup is not its own.
      const stamp = await owner.renew()
      const gaps = gapsOf(image, reports)
      const writers = writersOf(member.quorum.image)
      const catalog = { ...catalogOf(image, member.settings(), reports, gaps), writers }
      const { topics, warnings } = catalog
      const backup: Summary = {
        originId: tier.clusterId,
        stamp,
        isContested: tier.rivalKey !== undefined,
        isComplete: gaps.length === 0,
        id: backupId,
        clusterId,
        createdMs,
        uploadedBytes: job.doneBytes,
        topicCount: topics.length,
        groupCount: countGroups(topics),
        sizeBytes: topics.reduce((sum, topic) => sum + sizeOf(topic), 0),
      }
      job.check()
      await bucket.putDocument(catalogKey({ clusterId, backupId }), catalog)
      job.check()
      await bucket.putDocument(summaryKey(backup), backup)
      return {
        ...describeBackup(backup, true),
        openTransactions: openTransactionsOf(reports),
        warnings,
      }
    } catch (error) {
      const { message } = failureOf(error)
      job.check()
      if (attempt === ATTEMPTS_MAX) throw failed(message)
      job.obstacle = message
      logger.debug('Retrying a backup', { event: 'backup.retried', backupId, error: message })
      await job.sleep(Math.min(BACKOFF_MS * 2 ** attempt, BACKOFF_MS_MAX))
    }
  }
}

async function takeCut(deps: BackupDeps, job: Job, request: CopyRequest) {
  const { member, calls, tier } = deps
  const { cutId } = request
  // The image must have every topic that was created before the backup began.
  await member.quorum.whenApplied(await member.quorum.readIndex(), HOLD_MS_MAX)
  const { image } = member.quorum
  const nodeIds = [...image.brokers.values()].flatMap(({ id, isFenced }) => (isFenced ? [] : id))
  const all = <T>(call: (nodeId: number) => Promise<T>) => Promise.all(nodeIds.map(call))
  // Commits must not be delayed for a backup that cannot succeed.
  checkCovered(image, (topic, index) => leaderOf(image, topic.partitions[index]!) >= 0)
  try {
    const hold = { cutId, metadataOffset: image.offset }
    await all((id) => calls.call(id, 'holdCommits', hold, 2 * HOLD_MS_MAX))
    await all((id) => calls.call(id, 'savePositions', cutId, HOLD_MS_MAX))
    const keys = await all((id) => calls.call(id, 'saveEnds', cutId, HOLD_MS_MAX))
    const covered = new Set(keys.flat())
    checkCovered(image, (topic, index) => covered.has(partitionKey(topic.id, index)))
    await copyOnNodes(deps, job, nodeIds, request)
    const { bucket, namespace } = tier
    const reports = await all((id) =>
      bucket.getDocument<NodeReport>(reportKey(namespace, cutId, id)),
    )
    // The sweep deletes any report that is left.
    await all((id) => bucket.delete(reportKey(namespace, cutId, id)).catch(failureOf))
    return { image, reports }
  } finally {
    await all((id) => calls.call(id, 'abandon', cutId, HOLD_MS_MAX).catch(failureOf))
  }
}

function checkCovered(image: MetadataImage, has: (topic: TopicImage, index: number) => boolean) {
  for (const topic of image.topics.values()) {
    const lacking = topic.partitions.find(({ index }) => !has(topic, index))
    if (lacking === undefined || isRestoring(topic)) continue
    throw failed(`Partition ${topic.name}-${lacking.index} has no leader that is ready`)
  }
}

async function copyOnNodes(
  { calls }: BackupDeps,
  job: Job,
  nodeIds: readonly number[],
  request: CopyRequest,
): Promise<void> {
  job.totalBytes = job.doneBytes
  const follow = async (nodeId: number) => {
    for (let last = { doneBytes: 0, totalBytes: 0 }; ; await job.sleep(POLL_MS)) {
      const status = await calls.call(nodeId, 'copy', request)
      if (status.doneBytes > last.doneBytes) job.obstacle = null
      job.doneBytes += status.doneBytes - last.doneBytes
      job.totalBytes += status.totalBytes - last.totalBytes
      last = status
      if (status.isDone) return
    }
  }
  await allOf(nodeIds.map(follow))
}

/** Whether a restore is bringing the topic back, rather than copying it under another name. */
function isBeingRecovered(topic: TopicImage): boolean {
  const { restore } = topic.partitions[0]!
  return isRestoring(topic) && restore?.sourceTopic === '' && !restore.mirrorId
}

/** Returns the reasons why the backup is incomplete. */
function gapsOf(image: MetadataImage, reports: NodeReport[]): string[] {
  const recovered = [...image.topics.values()].filter(isBeingRecovered)
  return [
    ...reports.flatMap((report) => report.warnings),
    ...recovered.map(({ name }) => `Topic ${name} is left out: it is being restored`),
  ]
}

function catalogOf(
  image: MetadataImage,
  settings: Settings,
  reports: NodeReport[],
  gaps: string[],
): Catalog {
  const saved = new Map(reports.flatMap(({ partitions }) => partitions))
  const offsets = byTopic(reports.flatMap((report) => report.offsets))
  const shares = byTopic(reports.flatMap((report) => report.shares))
  const topics: SavedTopic[] = []
  const warnings = gaps.slice(0, WARNINGS_MAX)
  for (const topic of image.topics.values()) {
    const { name, id, partitions } = topic
    if (COORDINATOR_TOPICS.includes(name) || isBeingRecovered(topic)) continue
    if (isRestoring(topic)) {
      const verb = topic.partitions[0]!.restore?.mirrorId ? 'mirrored' : 'restored'
      warnings.push(`Topic ${name} is left out: it is being ${verb}`)
      continue
    }
    const exists = ({ partition }: { partition: number }) => partition < partitions.length
    const { restore } = partitions[0]!
    topics.push({
      ...(restore?.sourceTopic === '' && !restore.mirrorId && { restoredFrom: restore.backupId }),
      name,
      id,
      replicationFactor: replicationFactorOf(partitions[0]!),
      configs: Object.fromEntries(overridesOf(image, RESOURCE.topic, name)),
      partitions: partitions.map(({ index }) => saved.get(partitionKey(id, index))!),
      offsets: offsets.get(id)?.filter(exists) ?? [],
      shares: shares.get(id)?.filter(exists) ?? [],
    })
  }
  const { records, omitted } = savedMetadata(image)
  const wait = awaitsFinalize(image) ? ', and encryption begins after cluster finalize' : ''
  const reason = `are left out, because only secrets that secrets.key.file encrypts are saved`
  if (omitted.some(isUser)) warnings.push(`The users ${reason}${wait}`)
  if (!omitted.every(isUser)) warnings.push(`The password settings ${reason}${wait}`)
  topics.sort((one, other) => (one.name < other.name ? -1 : 1))
  const encoded = records.map((one) => encodeRecord(one).toString('base64'))
  const isSecured = nodeSecurity(settings).authorization !== undefined
  return { topics, records: encoded, isSecured, warnings }
}

function byTopic<T extends { readonly topicId: string }>(positions: readonly T[]) {
  const lists = new Map<string, Omit<T, 'topicId'>[]>()
  for (const { topicId, ...position } of positions) {
    lists.getOrInsert(topicId, []).push(position)
  }
  return lists
}

function openTransactionsOf(reports: readonly NodeReport[]): UnfinishedTransaction[] {
  const ids = new Map(reports.flatMap(({ transactionalIds }) => transactionalIds))
  const open = new Map<number, string[]>()
  for (const { producerId, partition } of reports.flatMap((one) => one.openTransactions)) {
    open.set(producerId, [...(open.get(producerId) ?? []), partition])
  }
  return [...open].slice(0, TRANSACTIONS_MAX).map(([producerId, partitions]) => {
    return {
      transactionalId: ids.get(producerId) ?? null,
      producerId,
      partitions: partitions.sort(),
    }
  })
}
