/**
 * The controller's work with the object store: the jobs that clients start, scheduled backups,
 * their expiry, and the sweep.
 */
import { isDamage, isObjectError, ObjectStoreError } from '../../base/object-store.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type {
  BackupList,
  BackupVerification,
  CreatedBackup,
} from '../../base/wire/messages/backup-results.ts'
import type { StartRequest } from '../../base/wire/messages/backups.ts'
import { leaderOf, type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import { awaitsPromotion } from '../../kafka/metadata/image/mirror.ts'
import { decodeRecord, type MetadataRecord } from '../../kafka/metadata/image/records.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import {
  backupFailureOf,
  backupFailureRecords,
  backupStartRecords,
} from '../../kafka/metadata/tier/backup-failure.ts'
import { canOpen } from '../../kafka/metadata/tier/restored-metadata.ts'
import { isRestoring } from '../../kafka/metadata/tier/restores.ts'
import { claimOf } from '../../kafka/metadata/tier/store-claim.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { allOf, Slots } from '../../storage/log/concurrency.ts'
import { verifyCopy } from '../../storage/tier/backup/verify.ts'
import { nameIdOf } from '../../storage/tier/format.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import { knowsTopic } from '../tier/claim-objects.ts'
import { type BackupReferences, Sweeper } from '../tier/sweeper.ts'
import { type BackupDeps, failed, failureOf } from './calls.ts'
import {
  catalogDirectory,
  describeBackup,
  listBackups,
  nameOf,
  readCatalog,
  type Summary,
  summaryKey,
} from './catalog.ts'
import { chooseBackup } from './choice.ts'
import { createBackup } from './create.ts'
import { COORDINATOR_TOPICS } from './cut.ts'
import { Job } from './job.ts'
import { Restores } from './restore.ts'
import { prepareRestore } from './restore-plan.ts'
import { StoreOwner } from './store-owner.ts'

/** A response waits this long for the end of its job. */
const STATUS_WAIT_MS = 500
const JOBS_MAX = 64
const RETRY_MS_MAX = 60_000
const LIST_RETRY_MS = 5000
const CONCURRENT_VERIFICATIONS = 8
const PROBLEMS_MAX = 1000

type Dated = Pick<Summary, 'id' | 'createdMs'>

export class BackupService {
  readonly #deps: BackupDeps
  readonly #restores: Restores
  readonly #owner: StoreOwner
  readonly #sweeper: Sweeper
  /** Oldest first. */
  readonly #jobs = new Map<string, Job>()
  /** The last backup job, which may be waiting for the one before it. */
  #last: { job: Job<CreatedBackup>; isWaiting: boolean; isFull: boolean } | undefined
  /** When the backup in progress began. */
  #runningSinceMs: number | undefined
  #failedAtMs: number | undefined
  /** The cluster's newest backup and its newest complete one, as this epoch knows them. */
  #newest:
    | { readonly epoch: number; any?: Dated | undefined; complete?: Dated | undefined }
    | undefined
  #listAtMs = 0

  constructor(deps: BackupDeps) {
    const { member, tier, clock, logger } = deps
    this.#deps = deps
    this.#restores = new Restores(deps)
    const owner = new StoreOwner(deps, () => this.#newestId)
    this.#owner = owner
    this.#sweeper = new Sweeper({
      bucket: tier.bucket,
      logger,
      clock,
      namespace: () => tier.namespace,
      mayDelete: () => owner.mayDelete,
      image: () => member.quorum.image,
      expiryTimeMs: () => member.mesh.time.nowMs(),
      delayMs: () => member.settings().number('remote.log.delete.delay.ms'),
      references: () => this.#references(),
    })
  }

  /** The time of the newest complete backup, or undefined if this node knows none. */
  get newestMs(): number | undefined {
    return this.#isListed ? this.#newest?.complete?.createdMs : undefined
  }

  /** Undefined unless this node schedules backups. A cluster without topics takes none. */
  get intervalMs(): number | undefined {
    const { member } = this.#deps
    const intervalMs = member.settings().number('backup.interval.ms')
    if (intervalMs < 0 || !member.controller.leads) return undefined
    for (const name of member.quorum.image.topics.keys()) {
      if (!COORDINATOR_TOPICS.includes(name)) return intervalMs
    }
    return undefined
  }

  get #newestId(): string | null {
    return (this.#isListed && this.#newest?.any?.id) || null
  }

  get #isListed(): boolean {
    const { controller, quorum } = this.#deps.member
    return controller.leads && this.#newest?.epoch === quorum.leaderEpoch
  }

  /** Starts the work that is due. */
  tick(): void {
    if (!this.#deps.member.controller.leads) return
    this.#owner.tick()
    void this.#sweeper.check()
    void this.#restores.advance()
    if (!this.#isListed) void this.#learnNewest()
    else if (this.#isBackupDue()) this.#create(false)
  }

  async describe(jobId: string): Promise<unknown> {
    const { member, tier } = this.#deps
    this.#checkLeads()
    if (jobId !== '') {
      const job = this.#jobs.get(jobId)
      return job?.isWanted ? job.status(STATUS_WAIT_MS) : null
    }
    await this.#learnNamespace()
    const backups = await listBackups(tier.bucket)
    return {
      clusterId: tier.clusterId,
      directory: tier.namespace,
      backups: backups.map((one) => describeBackup(one, tier.isOwn(one))),
      intervalMs: member.settings().number('backup.interval.ms'),
      isRunning: this.#last?.job.isOver === false,
      lastError: backupFailureOf(member.quorum.image),
    } satisfies BackupList
  }

  async start(request: StartRequest): Promise<unknown> {
    const { kind, validateOnly, isFull } = request
    this.#checkLeads()
    if (kind === 'claim') return this.#add(() => this.#claim()).id
    if (kind !== 'create') await this.#learnNamespace()
    if (validateOnly) return (await prepareRestore(this.#deps, request)).plan
    if (kind === 'create') return this.#create(isFull).id
    if ([...this.#jobs.values()].filter(({ isOver }) => !isOver).length >= JOBS_MAX) {
      throw failed(`The controller is already running ${JOBS_MAX} backup jobs`)
    }
    if (kind === 'restore') return this.#add((job) => this.#restores.run(job, request)).id
    if (kind === 'verify') return this.#add((job) => this.#verify(job, request.backupId)).id
    throw new Unavailable(INVALID_REQUEST, `There is no backup job of the kind '${kind}'`)
  }

  /** A new cluster knows which backups are its own only once it has chosen its directory. */
  async #learnNamespace(): Promise<void> {
    // A cluster that may only read the store can still list and restore.
    if (!claimOf(this.#deps.member.quorum.image)) await this.#owner.renew().catch(failureOf)
  }

  async #claim(): Promise<null> {
    await this.#owner.takeOver()
    // The store may be another one.
    this.#newest = undefined
    return null
  }

  #checkLeads(): void {
    if (!this.#deps.member.controller.leads) throw new NotLeaderError('the controller has moved')
  }

  #add<T>(run: (job: Job<T>) => Promise<T>): Job<T> {
    const jobs = this.#jobs
    for (const [id, { isOver }] of jobs) if (isOver && jobs.size >= JOBS_MAX) jobs.delete(id)
    const job = new Job(this.#deps, run)
    jobs.set(job.id, job)
    return job
  }

  /** A backup that has begun may lack recent records, so a request joins only one that waits. */
  #create(isFull: boolean): Job<CreatedBackup> {
    const before = this.#last
    if (before?.isWaiting && before.job.isWanted) {
      before.isFull ||= isFull
      return before.job
    }
    const run = async (job: Job<CreatedBackup>): Promise<CreatedBackup> => {
      await before?.job.ended
      last.isWaiting = false
      return this.#runBackup(job, last.isFull)
    }
    const job = this.#add(run)
    const last = { job, isWaiting: true, isFull }
    this.#last = last
    return job
  }

  async #runBackup(job: Job, isFull: boolean): Promise<CreatedBackup> {
    const { clock, logger, member } = this.#deps
    this.#runningSinceMs = clock.nowMs()
    try {
      await this.#store(job, (image) => backupStartRecords(image, member.quorum.leaderEpoch))
      const backup = await createBackup(this.#deps, this.#owner, job, isFull)
      const { id: backupId, sizeBytes, uploadedBytes, warnings } = backup
      const complete = backup.isComplete ? backup : this.#newest?.complete
      this.#newest = { epoch: member.quorum.leaderEpoch, any: backup, complete }
      if (!backup.isComplete) {
        throw failed(`Backup ${backupId} was stored, but is incomplete. ${warnings[0]}`)
      }
      this.#failedAtMs = undefined
      await this.#store(job, (image) => backupFailureRecords(image, null))
      logger.info('Created a backup', {
        event: 'backup.created',
        backupId,
        sizeBytes,
        uploadedBytes,
        warnings,
        openTransactions: backup.openTransactions.length,
      })
      await this.#retained().catch(failureOf) // The sweep tries again.
      return backup
    } catch (error) {
      const { message } = failureOf(error)
      job.check()
      this.#failedAtMs = clock.monotonicMs()
      logger.error('Failed to create a backup', { event: 'backup.failed', error: message })
      await this.#store(job, (image) => backupFailureRecords(image, message))
      throw error
    } finally {
      this.#runningSinceMs = undefined
    }
  }

  /** If this node has lost the quorum, the backup counts as interrupted. */
  async #store(job: Job, recordsOf: (image: MetadataImage) => MetadataRecord[]): Promise<void> {
    await this.#deps.member.controller
      .decide(({ image }) => ({ records: job.isWanted ? recordsOf(image) : [], result: undefined }))
      .catch(failureOf)
  }

  async #learnNewest(): Promise<void> {
    const { clock, member, tier } = this.#deps
    if (clock.monotonicMs() < this.#listAtMs || !claimOf(member.quorum.image)) return
    this.#listAtMs = clock.monotonicMs() + LIST_RETRY_MS
    const epoch = member.quorum.leaderEpoch
    try {
      const own = (await listBackups(tier.bucket, tier.namespace)).filter((it) => tier.isOwn(it))
      if (!this.#isListed)
        this.#newest = { epoch, any: own[0], complete: own.find((it) => it.isComplete) }
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error // The bucket remembers the failure.
    }
  }

  #isBackupDue(): boolean {
    const { clock, member } = this.#deps
    const { intervalMs } = this
    if (intervalMs === undefined || this.#last?.job.isOver === false) return false
    const retryAtMs = (this.#failedAtMs ?? -Infinity) + Math.min(intervalMs, RETRY_MS_MAX)
    const last = this.#newest?.any
    const dueAtMs = last === undefined ? 0 : last.createdMs + intervalMs
    if (clock.monotonicMs() < retryAtMs || clock.nowMs() < dueAtMs) return false
    // A backup of a half-restored cluster would hide the complete one that it is restored from.
    const topics = [...member.quorum.image.topics.values()]
    if (!topics.some((one) => isRestoring(one) && !awaitsPromotion(one))) return true
    // A restore that is stuck must not leave the other topics without backups.
    const others = topics.filter(({ name }) => !COORDINATOR_TOPICS.includes(name))
    return last !== undefined && !others.every(isRestoring)
  }

  /** Deletes the expired backups in this cluster's directory, and returns the others. */
  async #retained(): Promise<Summary[]> {
    const { member, tier, logger } = this.#deps
    const backups = await listBackups(tier.bucket, tier.namespace)
    const retentionMs = member.settings().number('backup.retention.ms')
    const nowMs = member.mesh.time.nowMs()
    if (retentionMs < 0 || nowMs === undefined) return backups
    const restoring = [...member.quorum.image.topics.values()].filter(isRestoring)
    const kept = new Set(restoring.map(({ partitions }) => partitions[0]!.restore!.backupId))
    for (const some of [backups, backups.filter((one) => tier.isOwn(one))]) {
      const usable = some.find((one) => one.topicCount > 0 && one.isComplete)
      kept.add(some[0]?.id ?? '').add(usable?.id ?? '')
    }
    const owner = this.#owner
    const expired = backups.filter((it) => nowMs - it.createdMs > retentionMs && !kept.has(it.id))
    const cutoffMs =
      owner.mayDelete && !expired.every(({ stamp }) => owner.hasMade(stamp))
        ? await owner.delayedCutoff(nowMs - retentionMs, nowMs).catch(supersede)
        : 0
    const due = new Set(expired.filter((it) => owner.hasMade(it.stamp) || it.createdMs < cutoffMs))
    const retained: Summary[] = []
    for (const backup of backups) {
      if (due.has(backup) && (await this.#expire(backup))) {
        logger.info('Deleted an expired backup', { event: 'backup.expired', backupId: backup.id })
      } else retained.push(backup)
    }
    return retained
  }

  /** Returns false if the backup stays, because it may be another cluster's or is protected. */
  async #expire(backup: Summary): Promise<boolean> {
    const { member, tier } = this.#deps
    if (!this.#owner.mayDelete) return false
    try {
      if (backup.stamp === undefined || !tier.isOwn(backup)) {
        const catalog = await readCatalog(tier.bucket, nameOf(backup)).catch((error: unknown) => {
          if (!isDamage(error)) throw error // Otherwise no cluster can restore the backup.
        })
        const ids = catalog?.topics.map(({ id }) => id) ?? []
        if (ids.length > 0 && !ids.some((id) => knowsTopic(member.quorum.image, id))) return false
      }
      await tier.bucket.delete(summaryKey(backup))
      return true
    } catch (error) {
      if (!isObjectError(error)) throw error
      return false
    }
  }

  async #references(): Promise<BackupReferences> {
    const { tier, clock, member } = this.#deps
    const completeUntilMs = this.#runningSinceMs ?? clock.nowMs()
    const manifests = new Map<string, number[]>()
    const add = ({ directory, manifest }: { directory: string; manifest: string }) => {
      manifests.getOrInsert(directory, []).push(nameIdOf(manifest))
    }
    const backups = await this.#retained()
    for (const backup of backups) {
      const { topics } = await readCatalog(tier.bucket, nameOf(backup))
      for (const { partitions } of topics)
        for (const { copy } of partitions) copy.parts.forEach(add)
    }
    for (const { partitions } of member.quorum.image.topics.values()) {
      for (const { restore } of partitions) restore?.source.parts.forEach(add)
    }
    const catalogs = {
      directory: catalogDirectory(tier.namespace),
      names: new Set(backups.map(({ id }) => id)),
    }
    return { completeUntilMs, manifests, catalogs }
  }

  async #verify(job: Job, namedId: string): Promise<BackupVerification> {
    const { tier } = this.#deps
    const all = namedId === '' ? await listBackups(tier.bucket) : []
    const filled = all.filter(({ topicCount, error }) => topicCount > 0 || error)
    const backupId = (filled.find((one) => tier.isOwn(one)) ?? filled[0])?.id ?? namedId
    const { backup, catalog } = await chooseBackup(this.#deps, { backupId, topics: [] })
    const problems: BackupVerification['problems'][number][] = []
    const vault = this.#deps.member.vault?.()
    if (
      catalog.records.some((text) => !canOpen(decodeRecord(Buffer.from(text, 'base64')), vault))
    ) {
      const message =
        'The users and password settings cannot be restored, because secrets.key.file lacks the ' +
        'key that encrypted them; add that key as its last line'
      problems.push({ topic: '', partition: -1, message })
    }
    let problemCount = problems.length
    job.totalBytes = backup.sizeBytes
    const slots = new Slots(CONCURRENT_VERIFICATIONS)
    const checks = catalog.topics.flatMap(({ name: topic, id, partitions }) =>
      partitions.map(async ({ copy }, partition) => {
        const offsets: number[] = []
        const onProblem = (message: string, offset: number) => {
          if (++problemCount > PROBLEMS_MAX) return
          problems.push({ topic, partition, message })
          offsets.push(offset)
        }
        const onVerified = (sizeBytes: number) => {
          job.doneBytes += sizeBytes
          job.check()
        }
        await slots.run(async () => {
          await verifyCopy(tier.bucket, copy, { onProblem, onVerified })
          for (const offset of offsets) await this.#tellLeader(id, partition, offset)
        })
      }),
    )
    await allOf(checks)
    const described = describeBackup(backup, tier.isOwn(backup))
    return { backup: described, verifiedBytes: job.doneBytes, problemCount, problems }
  }

  /** The leader repairs the object if it can, or else leaves it out of the next backup. */
  async #tellLeader(topicId: string, index: number, offset: number): Promise<void> {
    const { member, calls } = this.#deps
    const { image } = member.quorum
    const topic = topicById(image, topicId)
    const nodeId = topic?.partitions[index] ? leaderOf(image, topic.partitions[index]) : -1
    if (topic === undefined || nodeId < 0) return
    const place = { topic: topic.name, index, offset, backupId: this.#newestId }
    await calls.call(nodeId, 'scrub', place).catch(failureOf)
  }
}

/** Makes a failed change of the metadata interrupt a sweep. */
function supersede(error: unknown): never {
  throw new Superseded(failureOf(error).message)
}
