/** Lists the cluster's backups, and starts one. */
import { UserError } from '../../base/errors.ts'
import { storeConfigOf } from '../../kafka/config/object-store.ts'
import {
  backupFailureOf,
  HIDDEN_CAUSE,
  INTERRUPTED,
  maySeeCause,
} from '../../kafka/metadata/tier/backup-failure.ts'
import * as admin from '../../libraries/client/admin/backups.ts'
import type { Task } from '../api/common.ts'
import { expectPermission, HttpError } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import type { UserCluster } from './user-cluster.ts'

/** The ID of the controller's job follows this prefix. */
export const BACKUP_TASK = 'backup-'

const NO_STORE = { hasStore: false, items: [], intervalMs: null, isRunning: false, lastError: null }

function asConflict(error: unknown): never {
  if (!(error instanceof UserError)) throw error
  throw new HttpError(409, 'BACKUPS_UNAVAILABLE', error.message)
}

export const BACKUP_HANDLERS: Handlers = {
  async backups(_request, { cluster }) {
    if (storeConfigOf(cluster.node.settings) === undefined) return NO_STORE
    expectPermission(cluster.permissions, 'describe', 'cluster')
    const list = await admin.listBackups(adminRequests(cluster)).catch(asConflict)
    const { intervalMs, isRunning, lastError } = list
    const items = list.backups
      .filter((backup) => backup.isOwn && backup.isComplete)
      .map(({ id, createdMs, topicCount, groupCount, sizeBytes, uploadedBytes }) => ({
        id,
        createdMs: Math.floor(createdMs),
        topicCount,
        groupCount,
        sizeBytes: String(sizeBytes),
        uploadedBytes: String(uploadedBytes),
      }))
    const interval = intervalMs < 0 ? null : intervalMs
    return { hasStore: true, items, intervalMs: interval, isRunning, lastError }
  },

  async startBackup({ dryRun = false }, { cluster }) {
    expectPermission(cluster.permissions, 'alter', 'cluster')
    const jobId = dryRun
      ? undefined
      : await admin.startBackup(adminRequests(cluster)).catch(asConflict)
    return {
      isApplied: !dryRun,
      summary:
        'Copy the records that the object store lacks, and the current offsets and settings.',
      command: cluster.command('backup create', [], []),
      task: jobId && `${BACKUP_TASK}${jobId}`,
    }
  },
}

export async function backupTask(cluster: UserCluster, jobId: string): Promise<Task> {
  try {
    const status = await admin.backupStatus(adminRequests(cluster), jobId)
    if (status === null && backupFailureOf(cluster.image) === INTERRUPTED) {
      return { state: 'failed', summary: `The backup did not complete. ${INTERRUPTED}.` }
    }
    if (status === null) {
      const summary =
        'The controller no longer knows the backup. Unless it is in the list, start it again.'
      return { state: 'unknown', summary }
    }
    if (status.result === undefined) return { state: 'running', summary: 'The backup is running.' }
    return { state: 'done', summary: `Backup ${status.result.id} is complete.` }
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    const cause = maySeeCause(cluster.image, cluster.permissions) ? error.message : HIDDEN_CAUSE
    return { state: 'failed', summary: `The backup did not complete. ${cause}` }
  }
}
