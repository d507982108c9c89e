/** The results of DescribeBackups and StartBackupJob. They are also public types of the client. */

export interface Backup {
  readonly id: string
  /** The cluster that took the backup. */
  readonly clusterId: string
  /** That cluster's directory in the store. It has a suffix if another cluster had the ID. */
  readonly directory: string
  /** False for the backups of other clusters, including copies of this one and its predecessors. */
  readonly isOwn: boolean
  /** False if tiered records were lost or unreadable, or a topic was still being restored. */
  readonly isComplete: boolean
  /** The backup has everything that was committed before this time. */
  readonly createdMs: number
  readonly topicCount: number
  readonly groupCount: number
  /** The size of the records that a restore copies. */
  readonly sizeBytes: number
  /** The size of the records that the store did not have yet. */
  readonly uploadedBytes: number
  /** Set if the backup's summary is corrupt. The counts are then 0. */
  readonly error?: string
}

export interface BackupList {
  readonly clusterId: string
  /** This cluster's directory in the store. */
  readonly directory: string
  /** The backups of all clusters that use the store, newest first. */
  readonly backups: readonly Backup[]
  /** `backup.interval.ms`. */
  readonly intervalMs: number
  readonly isRunning: boolean
  /** Why the last backup failed, or null. */
  readonly lastError: string | null
}

/** A transaction that was open during a backup. A restore aborts it. */
export interface UnfinishedTransaction {
  /** Null if no coordinator knows the transaction. */
  readonly transactionalId: string | null
  readonly producerId: number
  /** Such as `orders-0`. */
  readonly partitions: readonly string[]
}

export interface CreatedBackup extends Backup {
  readonly openTransactions: readonly UnfinishedTransaction[]
  /** What the backup leaves out. */
  readonly warnings: readonly string[]
}

export interface RestoredTopic {
  readonly name: string
  /** The name in the backup, if the topic is restored under another one. */
  readonly sourceName?: string
  readonly partitions: number
  readonly replicationFactor: number
  readonly sizeBytes: number
  readonly groupCount: number
  /** The principals that can read the restored topic, or `everybody` if that needs no ACL. */
  readonly readers: readonly string[]
  /** `pending` means that the topic does not exist yet. */
  readonly state: 'pending' | 'restoring' | 'restored'
}

/** The counts are of entries that the cluster does not have yet. */
export interface RestorePlan {
  readonly backup: Backup
  readonly topics: readonly RestoredTopic[]
  /** The topic settings that replace those in the backup. */
  readonly configs?: Readonly<Record<string, string>>
  /** The topics with records that retention would delete soon after the restore. */
  readonly expiringTopics?: readonly string[]
  /** The topics of a secured cluster that a client could read here without an ACL. */
  readonly openedTopics?: readonly string[]
  readonly settingCount: number
  readonly aclCount: number
  readonly userCount: number
  readonly quotaCount: number
  readonly warnings: readonly string[]
}

export interface BackupVerification {
  readonly backup: Backup
  readonly verifiedBytes: number
  /** Includes the problems that are not listed. */
  readonly problemCount: number
  readonly problems: readonly {
    /** Empty for a problem with the users and settings. */
    readonly topic: string
    readonly partition: number
    readonly message: string
  }[]
}

export interface BackupProgress {
  readonly doneBytes: number
  readonly totalBytes: number
  /** The error after which the job is retrying, or null. */
  readonly obstacle: string | null
}

export interface JobStatus<T> extends BackupProgress {
  /** Set once the job has succeeded. */
  readonly result?: T
}
