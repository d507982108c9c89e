// DescribeBackups, v0
// Odradek's own API, which lists the backups or returns the status of a backup job

import { type BackupResponse, describeRequest, response } from '../../wire/messages/backups.ts'
import { defineApi, type Failure } from './define.ts'

export const describeBackups = defineApi({
  key: 1001,
  name: 'DescribeBackups',
  versions: [0, 0],
  flexibleSince: 0,
  request: describeRequest,
  response,
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker }, { jobId }) => broker.backups!.describe(jobId),
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})

export function backupFailure({ errorCode, message }: Failure): BackupResponse {
  return { errorCode, errorMessage: message, result: Buffer.alloc(0) }
}
