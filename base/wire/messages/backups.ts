/**
 * The schemas of DescribeBackups and StartBackupJob. Only Odradek's own clients send them, so a
 * result is a JSON document, whose types are in backup-results.ts.
 */
import { defineApiSchema } from '../api-schema.ts'
import { array, bool, bytes, type Infer, int16, nullableString, string, struct } from '../schema.ts'

/** Without a job ID the result is a `BackupList`. Otherwise it is a `JobStatus`, or null. */
const describeRequest = struct({ jobId: string() })

/** The result is the job's ID. With `validateOnly`, nothing starts and it is a `RestorePlan`. */
const startRequest = struct({
  /** `create`, `restore`, `verify` or `claim`. */
  kind: string(),
  /** Empty for the newest backup. */
  backupId: string(),
  /** The topics to restore. Empty for the whole cluster. */
  topics: array(string()),
  /** Whether a new backup ignores the previous one. */
  isFull: bool(),
  validateOnly: bool(),
  /** The name for the one topic that is restored, or '' to keep its name. */
  targetName: string({ tag: 0 }),
  /** The topic settings that replace those in the backup. */
  configs: array({ name: string(), value: string() }, { tag: 1 }),
})

const response = struct({
  errorCode: int16(),
  errorMessage: nullableString(),
  result: bytes(),
})

export type StartRequest = Infer<typeof startRequest>
export type BackupResponse = Infer<typeof response>

export interface Permissions {
  allows(operation: 'describe', resource: 'topic' | 'transactionalId', name: string): boolean
}

export interface BackupsPort {
  describe(jobId: string, permissions: Permissions): Promise<BackupResponse>
  start(request: StartRequest): Promise<BackupResponse>
}

export const describeBackups = defineApiSchema({
  key: 1001,
  name: 'DescribeBackups',
  versions: [0, 0],
  flexibleSince: 0,
  request: describeRequest,
  response,
})

export const startBackupJob = defineApiSchema({
  key: 1002,
  name: 'StartBackupJob',
  versions: [0, 0],
  flexibleSince: 0,
  request: startRequest,
  response,
})
