/**
 * The controller's side of a restore. Creating a topic records where its partitions come from, so
 * the cluster finishes the restore of that topic by itself, through any failover.
 */
import { isObjectError } from '../../base/object-store.ts'
import { POLICY_VIOLATION } from '../../base/wire/errors.ts'
import type { RestorePlan } from '../../base/wire/messages/backup-results.ts'
import type { Decision, View } from '../../kafka/metadata/controller/decision.ts'
import { decideInPortions } from '../../kafka/metadata/controller/portions.ts'
import { leaderOf, type TopicImage, topicById } from '../../kafka/metadata/image/image.ts'
import { awaitsPromotion } from '../../kafka/metadata/image/mirror.ts'
import { isUser, restoredMetadata } from '../../kafka/metadata/tier/restored-metadata.ts'
import {
  awaitsPositions,
  decideRestoreTopic,
  decideStartCopying,
  isRestoring,
} from '../../kafka/metadata/tier/restores.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { allOf, Slots } from '../../storage/log/concurrency.ts'
import { type BackupDeps, failed, failureOf, type RestoreStatus } from './calls.ts'
import { type Catalog, catalogKey, readCatalog, type SavedTopic } from './catalog.ts'
import type { Job } from './job.ts'
import { sendPositions } from './positions.ts'
import { prepareRestore, type RestoreRequest } from './restore-plan.ts'

const POLL_MS = 200
const TOPICS_PER_BATCH = 50
const CONCURRENT_TOPICS = 8
/** The coordinators of a new cluster need a moment to load. */
const FAILURES_BEFORE_WARNING = 10

export class Restores {
  readonly #deps: BackupDeps
  /** Why the positions could not be restored at the last attempt. */
  #obstacle: Omit<RestoreStatus, 'doneBytes'> | undefined
  #failures = 0
  #isAdvancing = false

  constructor(deps: BackupDeps) {
    this.#deps = deps
  }

  /** Starts or resumes a restore, and resolves when all its topics are open to clients. */
  async run(job: Job, request: RestoreRequest): Promise<RestorePlan> {
    const { member, random, logger } = this.#deps
    const { plan, topics, records } = await prepareRestore(this.#deps, request)
    const backup = { clusterId: plan.backup.directory, backupId: plan.backup.id }
    const fields = { ...backup, topics: topics.length }
    logger.info('Restoring a backup', { event: 'backup.restore_started', ...fields })
    job.totalBytes = plan.topics.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const decide = <T>(decision: (view: View) => Decision<T>) => member.controller.decide(decision)
    // The ACLs come first, so that no topic is ever open without them.
    await decideInPortions(
      { decide, pause: () => job.sleep(0) },
      records.map((record, at) => [isUser(record) ? `user ${record.name}` : `${at}`, record]),
      ({ image }, saved) => ({
        records: restoredMetadata(image, saved, random),
        result: undefined,
      }),
    )
    const topicIds: string[] = []
    const create = async (topic: SavedTopic) => {
      const rejection = await decide((view) => decideRestoreTopic(view, this.#deps, backup, topic))
      const { id, partitions } = member.quorum.image.topics.get(topic.name) ?? {}
      if (partitions?.[0]?.restore?.backupId !== backup.backupId) {
        const message = `Cannot create topic ${topic.name}: ${rejection?.message ?? 'it is gone'}`
        throw new Unavailable(POLICY_VIOLATION, message)
      }
      topicIds.push(id!)
    }
    // Creating the topics together leaves a waiting client little time to create one itself.
    const slots = new Slots(TOPICS_PER_BATCH)
    await allOf(topics.map((topic) => slots.run(() => create(topic))))
    while (!(await this.#follow(job, topicIds))) await job.sleep(POLL_MS)
    logger.info('Restored a backup', { event: 'backup.restored', ...fields })
    return { ...plan, topics: plan.topics.map((topic) => ({ ...topic, state: 'restored' })) }
  }

  /** Updates the job's progress, and returns true if the topics are restored. */
  async #follow(job: Job, topicIds: readonly string[]): Promise<boolean> {
    const { member, calls } = this.#deps
    const { image } = member.quorum
    const topics = topicIds.flatMap((id) => topicById(image, id) ?? [])
    if (topics.length < topicIds.length) throw failed('A topic was deleted during its restore')
    const unfinished = topics.filter(isRestoring)
    const nodeIds = new Set<number>()
    let obstacle = unfinished.some(awaitsPositions) ? this.#obstacle : undefined
    let doneBytes = 0
    for (const { name, partitions } of topics) {
      for (const partition of partitions) {
        const { restore, index } = partition
        const nodeId = leaderOf(image, partition)
        if (restore === undefined) continue
        if (restore.stage === 'done') doneBytes += restore.source.sizeBytes
        else if (nodeId >= 0) nodeIds.add(nodeId)
        else obstacle ??= { obstacle: `Partition ${name}-${index} has no leader`, isDamaged: false }
      }
    }
    void this.advance()
    const ids = unfinished.map(({ id }) => id)
    for (const nodeId of nodeIds) {
      const status = await calls.call(nodeId, 'restoreStatus', ids).catch((error: unknown) => {
        return { doneBytes: 0, obstacle: failureOf(error).message, isDamaged: false }
      })
      doneBytes += status.doneBytes
      if (status.obstacle !== null && !obstacle?.isDamaged) obstacle = status
    }
    if (obstacle?.isDamaged) {
      throw failed(
        `${obstacle.obstacle}. The restore continues if the object is put back. Otherwise ` +
          'delete the topic and restore another backup',
      )
    }
    job.doneBytes = Math.max(job.doneBytes, doneBytes)
    job.obstacle = obstacle?.obstacle ?? null
    return unfinished.length === 0
  }

  /** Restores the positions of the topics that wait for them. The controller calls it regularly. */
  async advance(): Promise<void> {
    const { member, tier, logger } = this.#deps
    if (this.#isAdvancing) return
    const waiting = [...member.quorum.image.topics.values()].filter(
      (topic) => awaitsPositions(topic) && !awaitsPromotion(topic),
    )
    const catalogs = new Map<string, Promise<Catalog>>()
    const advanceOne = async ({ id, name, partitions }: TopicImage) => {
      const backup = partitions[0]!.restore!
      const key = catalogKey(backup)
      const saved = (
        await catalogs.getOrInsertComputed(key, () => readCatalog(tier.bucket, backup))
      ).topics.find((topic) => topic.name === (backup.sourceTopic || name))!
      await sendPositions(this.#deps, id, saved)
      await member.controller.decide((view) => decideStartCopying(view, id))
    }
    this.#isAdvancing = true
    try {
      const slots = new Slots(CONCURRENT_TOPICS)
      await allOf(waiting.map((topic) => slots.run(() => advanceOne(topic))))
      this.#obstacle = undefined
      this.#failures = 0
    } catch (error) {
      const { message } = failureOf(error)
      if (++this.#failures < FAILURES_BEFORE_WARNING) return
      if (this.#obstacle === undefined) {
        logger.warn('Cannot restore the positions of groups; retrying', {
          event: 'backup.positions_failed',
          error: message,
        })
      }
      this.#obstacle = { obstacle: message, isDamaged: isObjectError(error) }
    } finally {
      this.#isAdvancing = false
    }
  }
}

/** Runs on the leaders of the topics' partitions. */
export function restoreStatus(deps: BackupDeps, topicIds: readonly string[]): RestoreStatus {
  let doneBytes = 0
  let stuck: Omit<RestoreStatus, 'doneBytes'> = { obstacle: null, isDamaged: false }
  const wanted = new Set(topicIds)
  for (const partition of deps.partitions.all()) {
    const { restoring } = partition.tier
    if (restoring === undefined || !partition.isLeader || !wanted.has(partition.topicId)) continue
    const { startOffset, endOffset, sizeBytes } = restoring
    const share = (partition.highWatermark - startOffset) / Math.max(1, endOffset - startOffset)
    doneBytes += Math.floor(sizeBytes * Math.max(0, Math.min(1, share)))
    const error = deps.tier.ledOf(partition)?.restoreError
    if (error === undefined || stuck.isDamaged) continue
    const obstacle = `Cannot restore ${partition.topic}-${partition.index}: ${error.message}`
    stuck = { obstacle, isDamaged: isObjectError(error) }
  }
  return { doneBytes, ...stuck }
}
