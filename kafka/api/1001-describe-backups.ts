/** The handler and required ACLs of DescribeBackups. */
import { type BackupResponse, describeBackups as schema } from '../../base/wire/messages/backups.ts'
import { defineApi, type Failure } from './define.ts'

export const describeBackups = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker, permissions }, { jobId }) => broker.backups!.describe(jobId, permissions),
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})

export function backupFailure({ errorCode, message }: Failure): BackupResponse {
  return { errorCode, errorMessage: message, result: Buffer.alloc(0) }
}
