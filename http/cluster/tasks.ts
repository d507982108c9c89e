/** Reports the outcome of a change that continues after its response. */
import { REBALANCE_TASK, type Task } from '../api/common.ts'
import type { RequestOf } from '../api/routes.ts'
import { expectPermission, HttpError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { BACKUP_TASK, backupTask } from './backups.ts'
import { rebalanceTask } from './rebalancing.ts'

export function describeTask({ task }: RequestOf<'task'>, { cluster }: ApiContext): Promise<Task> {
  expectPermission(cluster.permissions, 'alter', 'cluster')
  if (task === REBALANCE_TASK) return rebalanceTask(cluster)
  const jobId = task.startsWith(BACKUP_TASK) ? task.slice(BACKUP_TASK.length) : ''
  if (jobId !== '') return backupTask(cluster, jobId)
  throw new HttpError(404, 'NOT_FOUND', 'No change has returned this task')
}
