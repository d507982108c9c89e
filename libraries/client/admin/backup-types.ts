/** The public types of the backup methods of `client.admin`. */
import type { BackupProgress } from '../../../base/wire/messages/backup-results.ts'

export type {
  Backup,
  BackupList,
  BackupProgress,
  BackupVerification,
  CreatedBackup,
  RestoredTopic,
  RestorePlan,
  UnfinishedTransaction,
} from '../../../base/wire/messages/backup-results.ts'

export interface BackupJobOptions {
  /** Called about twice a second. */
  readonly onProgress?: ((progress: BackupProgress) => void) | undefined
}

export interface CreateBackupOptions extends BackupJobOptions {
  /** Copies all records again, instead of extending the previous backup. */
  readonly full?: boolean | undefined
}

export interface VerifyBackupOptions extends BackupJobOptions {
  /** The backup's ID. The default is the newest backup. A restore fails if that is ambiguous. */
  readonly id?: string | undefined
}

export interface RestoreBackupOptions extends VerifyBackupOptions {
  /** The default is everything, which needs an empty cluster. */
  readonly topics?: readonly string[] | undefined
  /** Restores the one topic in `topics` under this name. */
  readonly as?: string | undefined
  /** Settings for the topics in `topics`, which replace those in the backup. */
  readonly configs?: Readonly<Record<string, string | number | boolean>> | undefined
  /** Restores a topic even if retention will then delete some of its records. */
  readonly allowExpired?: boolean | undefined
  /** Restores a topic of a secured cluster even if a client can read it here without an ACL. */
  readonly allowOpen?: boolean | undefined
  /** Returns the plan, and changes nothing. */
  readonly dryRun?: boolean | undefined
}
