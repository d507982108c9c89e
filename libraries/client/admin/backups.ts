/** Lists, creates, restores and verifies backups. The controller does the work. */

import { UserError } from '../../../base/errors.ts'
import {
  POLICY_VIOLATION,
  RESOURCE_NOT_FOUND,
  UNKNOWN_SERVER_ERROR,
} from '../../../base/wire/errors.ts'
import type {
  BackupList,
  BackupVerification,
  CreatedBackup,
  JobStatus,
  RestorePlan,
} from '../../../base/wire/messages/backup-results.ts'
import {
  type BackupResponse,
  describeBackups,
  type StartRequest,
  startBackupJob,
} from '../../../base/wire/messages/backups.ts'
import type {
  BackupJobOptions,
  CreateBackupOptions,
  RestoreBackupOptions,
  VerifyBackupOptions,
} from './backup-types.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

const EXIT_NOT_FOUND = 4
const DEFAULTS = { backupId: '', topics: [], isFull: false, validateOnly: false }

export function resultOf<T>(response: BackupResponse, what = 'backups'): T {
  const { errorCode, errorMessage } = response
  if (errorCode === RESOURCE_NOT_FOUND)
    throw new UserError(errorMessage!, EXIT_NOT_FOUND, { code: 'missing' })
  if (errorCode === POLICY_VIOLATION || errorCode === UNKNOWN_SERVER_ERROR) {
    throw new UserError(errorMessage!, 1, { code: 'conflict' })
  }
  return JSON.parse(succeeded(response, what).result.toString()) as T
}

function describe<T>(requests: AdminRequests, jobId: string): Promise<T> {
  return ask(requests, { to: 'controller', api: describeBackups, body: { jobId } }, resultOf<T>)
}

function start<T>(requests: AdminRequests, fields: Partial<StartRequest> & { kind: string }) {
  const body = { ...DEFAULTS, ...fields }
  const request = { to: 'controller', api: startBackupJob, body, isChange: true } as const
  return ask(requests, request, resultOf<T>)
}

/** Starts a job and waits for its result. It is started again if the controller has changed. */
async function runJob<T>(
  requests: AdminRequests,
  fields: Parameters<typeof start>[1],
  { onProgress }: BackupJobOptions,
): Promise<T> {
  for (let jobId = await start<string>(requests, fields); ;) {
    const status = await describe<JobStatus<T> | null>(requests, jobId)
    if (status?.result !== undefined) return status.result
    if (status === null) jobId = await start<string>(requests, fields)
    else onProgress?.(status)
  }
}

export function listBackups(requests: AdminRequests): Promise<BackupList> {
  return describe<BackupList>(requests, '')
}

/** Makes the cluster accept its store as it is, and declares that other writers in it are gone. */
export async function claimStore(requests: AdminRequests): Promise<void> {
  await runJob(requests, { kind: 'claim' }, {})
}

/** Starts a backup without waiting for it, and returns the ID of its job. */
export function startBackup(requests: AdminRequests): Promise<string> {
  return start<string>(requests, { kind: 'create' })
}

/** Returns null if the controller does not know the job. Throws UserError if the job has failed. */
export function backupStatus(requests: AdminRequests, jobId: string) {
  return describe<JobStatus<CreatedBackup> | null>(requests, jobId)
}

export function createBackup(requests: AdminRequests, options: CreateBackupOptions) {
  return runJob<CreatedBackup>(requests, { kind: 'create', isFull: options.full === true }, options)
}

export function verifyBackup(requests: AdminRequests, options: VerifyBackupOptions) {
  const fields = { kind: 'verify', backupId: options.id ?? '' }
  return runJob<BackupVerification>(requests, fields, options)
}

export async function restoreBackup(
  requests: AdminRequests,
  options: RestoreBackupOptions,
): Promise<RestorePlan> {
  const { id: backupId = '', as: targetName = '', dryRun } = options
  if (options.topics?.length === 0) throw new UserError('topics must name at least one topic')
  if (options.as === '') throw new UserError('the new name of the topic is empty')
  const topics = [...(options.topics ?? [])]
  const configs = Object.entries(options.configs ?? {}).map(([name, it]) => ({
    name,
    value: `${it}`,
  }))
  const fields = { kind: 'restore', backupId, topics, targetName, configs }
  const plan = await start<RestorePlan>(requests, { ...fields, validateOnly: true })
  if (dryRun) return plan
  if (plan.openedTopics !== undefined && !options.allowOpen) {
    throw new UserError(
      `this cluster would let everybody read ${plan.openedTopics.join(', ')}, but the backup's ` +
        'cluster was secured. Secure this cluster first, or pass allowOpen: true',
      1,
      { code: 'conflict' },
    )
  }
  if (plan.expiringTopics !== undefined && !options.allowExpired) {
    throw new UserError(
      `retention would delete restored records of ${plan.expiringTopics.join(', ')}. To keep ` +
        "them, first restore or alter these topics with configs: { 'retention.ms': -1, " +
        "'retention.bytes': -1 }, and set their limits again once you no longer need the old " +
        'records. To accept the loss, pass allowExpired: true',
      1,
      { code: 'conflict' },
    )
  }
  return runJob(requests, { ...fields, backupId: plan.backup.id }, options)
}
