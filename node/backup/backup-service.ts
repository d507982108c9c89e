/**
 * The controller's work with the object store: the jobs that clients start, scheduled backups,
 * their expiry, and the sweep.
 */
import { ObjectStoreError } from '../../base/object-store.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type {
  Backup,
  BackupList,
  BackupVerification,
  CreatedBackup,
} from '../../base/wire/messages/backup-results.ts'
import type { StartRequest } from '../../base/wire/messages/backups.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { isRestoring } from '../../kafka/metadata/tier/restores.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { allOf, Slots } from '../../storage/log/concurrency.ts'
import { verifyCopy } from '../../storage/tier/backup/verify.ts'
import { type BackupReferences, Sweeper } from '../tier/sweeper.ts'
import { type BackupDeps, failed, failureOf } from './calls.ts'
import { catalogDirectory, listBackups, nameOf, readCatalog, summaryKey } from './catalog.ts'
import { createBackup } from './create.ts'
import { COORDINATOR_TOPICS } from './cut.ts'
import { Job } from './job.ts'
import { Restores } from './restore.ts'
import { chooseBackup, prepareRestore } from './restore-plan.ts'

/** A response waits this long for the end of its job. */
const STATUS_WAIT_MS = 500
const JOBS_MAX = 64
const RETRY_MS_MAX = 60_000
const LIST_RETRY_MS = 5000
const CONCURRENT_VERIFICATIONS = 8
const PROBLEMS_MAX = 1000

export class BackupService {
  readonly #deps: BackupDeps
  readonly #restores: Restores
  readonly #sweeper: Sweeper
  /** Oldest first. */
  readonly #jobs = new Map<string, Job>()
  /** The last backup job, which may be waiting for the one before it. */
  #last: { job: Job<CreatedBackup>; isWaiting: boolean; isFull: boolean } | undefined
  /** When the backup in progress began. */
  #runningSinceMs: number | undefined
  #failure: { readonly atMs: number; readonly message: string } | undefined
  /** The time of the newest backup, as it is known in this epoch of the controller. */
  #newest: { readonly epoch: number; readonly createdMs: number | undefined } | undefined
  #listAtMs = 0

  constructor(deps: BackupDeps) {
    const { member, tier, clock, logger } = deps
    this.#deps = deps
    this.#restores = new Restores(deps)
    this.#sweeper = new Sweeper({
      ...{ clusterId: tier.clusterId, bucket: tier.bucket, logger, clock },
      image: () => member.quorum.image,
      expiryTimeMs: () => member.mesh.time.nowMs(),
      delayMs: () => member.settings().number('remote.log.delete.delay.ms'),
      references: () => this.#references(),
    })
  }

  /** The time of the newest backup, or undefined if there is none or it is not known here. */
  get newestMs(): number | undefined {
    return this.#isListed ? this.#newest?.createdMs : undefined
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

  get #isListed(): boolean {
    const { controller, quorum } = this.#deps.member
    return controller.leads && this.#newest?.epoch === quorum.leaderEpoch
  }

  /** Starts the work that is due. */
  tick(): void {
    if (!this.#deps.member.controller.leads) return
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
    return {
      clusterId: tier.clusterId,
      backups: await listBackups(tier.bucket),
      intervalMs: member.settings().number('backup.interval.ms'),
      isRunning: this.#last?.job.isOver === false,
      lastError: this.#failure?.message ?? null,
    } satisfies BackupList
  }

  async start(request: StartRequest): Promise<unknown> {
    const { kind, validateOnly, isFull } = request
    this.#checkLeads()
    if (validateOnly) return (await prepareRestore(this.#deps, request)).plan
    if (kind === 'create') return this.#create(isFull).id
    if ([...this.#jobs.values()].filter(({ isOver }) => !isOver).length >= JOBS_MAX) {
      throw failed(`The controller is already running ${JOBS_MAX} backup jobs`)
    }
    if (kind === 'restore') return this.#add((job) => this.#restores.run(job, request)).id
    if (kind === 'verify') return this.#add((job) => this.#verify(job, request.backupId)).id
    throw new Unavailable(INVALID_REQUEST, `There is no backup job of the kind '${kind}'`)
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
      const backup = await createBackup(this.#deps, job, isFull)
      const { id: backupId, sizeBytes, uploadedBytes, warnings } = backup
      this.#newest = { epoch: member.quorum.leaderEpoch, createdMs: backup.createdMs }
      this.#failure = undefined
      logger.info('Created a backup', {
        ...{ event: 'backup.created', backupId, sizeBytes, uploadedBytes, warnings },
        openTransactions: backup.openTransactions.length,
      })
      await this.#retained().catch(failureOf) // The sweep tries again.
      return backup
    } catch (error) {
      const { message } = failureOf(error)
      job.check()
      this.#failure = { atMs: clock.monotonicMs(), message }
      logger.error('Failed to create a backup', { event: 'backup.failed', error: message })
      throw error
    } finally {
      this.#runningSinceMs = undefined
    }
  }

  async #learnNewest(): Promise<void> {
    const { clock, member, tier } = this.#deps
    if (clock.monotonicMs() < this.#listAtMs) return
    this.#listAtMs = clock.monotonicMs() + LIST_RETRY_MS
    const epoch = member.quorum.leaderEpoch
    try {
      const [newest] = await listBackups(tier.bucket, tier.clusterId)
      if (!this.#isListed) this.#newest = { epoch, createdMs: newest?.createdMs }
    } catch (error) {
      if (!(error instanceof ObjectStoreError)) throw error // The bucket remembers the failure.
    }
  }

  #isBackupDue(): boolean {
    const { clock, member } = this.#deps
    const { intervalMs } = this
    if (intervalMs === undefined || this.#last?.job.isOver === false) return false
    const retryAtMs = this.#failure ? this.#failure.atMs + Math.min(intervalMs, RETRY_MS_MAX) : 0
    const dueAtMs = this.newestMs === undefined ? 0 : this.newestMs + intervalMs
    if (clock.monotonicMs() < retryAtMs || clock.nowMs() < dueAtMs) return false
    // A backup of a half-restored cluster would hide the complete one that it is restored from.
    return (
      this.newestMs !== undefined || ![...member.quorum.image.topics.values()].some(isRestoring)
    )
  }

  /** Deletes this cluster's expired backups, and returns the others. */
  async #retained(): Promise<Backup[]> {
    const { member, tier, logger } = this.#deps
    const backups = await listBackups(tier.bucket, tier.clusterId)
    const retentionMs = member.settings().number('backup.retention.ms')
    const nowMs = member.mesh.time.nowMs()
    if (retentionMs < 0 || nowMs === undefined) return backups
    const restoring = [...member.quorum.image.topics.values()].filter(isRestoring)
    const kept = new Set(restoring.map(({ partitions }) => partitions[0]!.restore!.backupId))
    kept.add(backups[0]?.id ?? '').add(backups.find(({ topicCount }) => topicCount > 0)?.id ?? '')
    const expired = backups.filter(
      (one) => nowMs - one.createdMs > retentionMs && !kept.has(one.id),
    )
    for (const backup of expired) {
      await tier.bucket.delete(summaryKey(backup))
      logger.info('Deleted an expired backup', { event: 'backup.expired', backupId: backup.id })
    }
    return backups.filter((backup) => !expired.includes(backup))
  }

  async #references(): Promise<BackupReferences> {
    const { tier, clock, member } = this.#deps
    const completeUntilMs = this.#runningSinceMs ?? clock.nowMs()
    const manifests = new Map<string, Set<string>>()
    const add = ({ directory, manifest }: { directory: string; manifest: string }) => {
      manifests.set(directory, (manifests.get(directory) ?? new Set<string>()).add(manifest))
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
      directory: catalogDirectory(tier.clusterId),
      names: new Set(backups.map(({ id }) => id)),
    }
    return { completeUntilMs, manifests, catalogs }
  }

  async #verify(job: Job, backupId: string): Promise<BackupVerification> {
    const { bucket } = this.#deps.tier
    const { backup, catalog } = await chooseBackup(this.#deps, { backupId, topics: [] })
    const problems: BackupVerification['problems'][number][] = []
    let problemCount = 0
    job.totalBytes = backup.sizeBytes
    const slots = new Slots(CONCURRENT_VERIFICATIONS)
    const checks = catalog.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ copy }, partition) => {
        const onProblem = (message: string) => {
          if (++problemCount <= PROBLEMS_MAX) problems.push({ topic, partition, message })
        }
        const onVerified = (sizeBytes: number) => {
          job.doneBytes += sizeBytes
          job.check()
        }
        return slots.run(() => verifyCopy(bucket, copy, { onProblem, onVerified }))
      }),
    )
    await allOf(checks)
    return { backup, verifiedBytes: job.doneBytes, problemCount, problems }
  }
}
