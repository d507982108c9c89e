/**
 * The documents that describe a backup (docs/internals/tier-format.md#backups). The summary is
 * written last and deleted first, so a backup exists exactly as long as its summary does.
 */

import { isMissing, isObjectError } from '../../base/object-store.ts'
import type { Random } from '../../base/random.ts'
import type { Backup } from '../../base/wire/messages/backup-results.ts'
import type { KeyState } from '../../kafka/coordinator/share/key-positions.ts'
import type { StateBatch } from '../../kafka/coordinator/share/state-batches.ts'
import type { BackupName, TopicCopy } from '../../kafka/metadata/tier/restores.ts'
import type { Stamp, Writers } from '../../kafka/metadata/tier/store-claim.ts'
import type { Bucket } from '../../storage/tier/bucket.ts'
import type { PartitionCopy, StoredRange } from '../../storage/tier/format.ts'
import { completeSummary } from '../migrations/backup-summary.ts'

export interface SavedOffset {
  readonly groupId: string
  readonly partition: number
  readonly offset: number
  readonly metadata: string
}

/** The progress of a share group, or the checkpoint of a queue's timers. */
export interface SavedShare {
  readonly groupId: string
  readonly partition: number
  readonly startOffset: number
  readonly batches: readonly StateBatch[]
  readonly keyStates?: readonly KeyState[]
}

export interface SavedPartition {
  readonly copy: PartitionCopy
  /** The part of the copy that the next backup can extend. */
  readonly own: StoredRange
}

export interface SavedTopic extends TopicCopy {
  readonly id: string
  /** The ID of the backup from which the topic was restored under this name. */
  readonly restoredFrom?: string
  readonly partitions: readonly SavedPartition[]
  readonly offsets: readonly SavedOffset[]
  readonly shares: readonly SavedShare[]
}

export interface Catalog {
  readonly topics: readonly SavedTopic[]
  /** Metadata records in base64; see kafka/metadata/tier/restored-metadata.ts. */
  readonly records: readonly string[]
  /** Whether the cluster enforced ACLs. Read it with `wasSecured`. */
  readonly isSecured?: boolean
  /** What the backup leaves out. */
  readonly warnings: readonly string[]
  /** The history of the cluster that took the backup, if it is known. */
  readonly writers?: Writers
}

/** The first two words of this warning are a part of the catalog's format. */
export const lossWarning = (partition: string, loss: string): string =>
  `Partition ${partition} cannot be restored: ${loss}`
export const topicOfWarning = (warning: string): string =>
  /^Partition (\S+)-\d+ /.exec(warning)?.[1] ?? ''

export interface Summary extends Omit<Backup, 'clusterId' | 'directory' | 'isOwn'> {
  /** The cluster's directory. The name of the field is part of the stored format. */
  readonly clusterId: string
  /** The cluster's ID. */
  readonly originId: string
  /** The renewal of the cluster's claim that preceded this document, if it is known. */
  readonly stamp?: Stamp
  /** Whether the cluster knew of another writer in its directory. */
  readonly isContested: boolean
}

export function describeBackup(summary: Summary, isOwn: boolean): Backup {
  const { clusterId: directory, originId, stamp: _, isContested: __, ...others } = summary
  return { ...others, clusterId: originId, directory, isOwn }
}

/** All clusters list their backups here, so that a new cluster can find them. */
const SUMMARIES = 'backups/'
const DAYS_BEFORE_1970 = 719_468
const SUMMARY_KEY = /^backups\/([\w-]+)\/(\d{8}-\d{6}-[0-9a-f]{6})$/

export const summaryKey = ({ clusterId, id }: Pick<Summary, 'clusterId' | 'id'>): string =>
  `${SUMMARIES}${clusterId}/${id}`

/** Holds the catalogs, and the reports of nodes for backups in progress. */
export const catalogDirectory = (namespace: string): string => `${namespace}/catalogs/`

export const catalogKey = ({ clusterId, backupId }: BackupName): string =>
  catalogDirectory(clusterId) + backupId

export const nameOf = ({ clusterId, id }: Summary): BackupName => ({ clusterId, backupId: id })

export const readCatalog = (bucket: Bucket, name: BackupName): Promise<Catalog> =>
  bucket.getDocument(catalogKey(name))

/** IDs sort by time: the UTC date and time, and then the milliseconds and a random part in hex. */
export function newBackupId(nowMs: number, random: Random): string {
  const instant = Temporal.Instant.fromEpochMilliseconds(Math.floor(nowMs))
  const text = instant.toString({ smallestUnit: 'second' })
  const time = text.replace(/\D/g, '').replace(/^\d{8}/, '$&-')
  const unique = (Math.floor(nowMs) % 1000) * 0x1000 + random.below(0x1000)
  return `${time}-${unique.toString(16).padStart(6, '0')}`
}

/** The time in an ID, to the second. Counting years from March puts the leap day last. */
function timeOf(id: string): number {
  const field = (at: number, length = 2) => Number(id.slice(at, at + length))
  const year = field(0, 4) - Number(field(4) <= 2)
  const leapDays = Math.floor(year / 4) - Math.floor(year / 100) + Math.floor(year / 400)
  const dayOfYear = Math.floor((153 * ((field(4) + 9) % 12) + 2) / 5) + field(6) - 1
  const days = 365 * year + leapDays + dayOfYear - DAYS_BEFORE_1970
  return (((days * 24 + field(9)) * 60 + field(11)) * 60 + field(13)) * 1000
}

const CONCURRENT_READS = 16

/** Returns the backups in one directory or of all, newest first. Rejects with ObjectStoreError. */
export async function listBackups(bucket: Bucket, namespace?: string): Promise<Summary[]> {
  const keys: string[] = []
  for await (const key of bucket.list(namespace ? `${SUMMARIES}${namespace}/` : SUMMARIES)) {
    if (SUMMARY_KEY.test(key)) keys.push(key)
  }
  const read = async (key: string): Promise<Summary[]> => {
    try {
      return [completeSummary(await bucket.cachedDocument<Summary>(key))]
    } catch (error) {
      if (isMissing(error)) return []
      if (!isObjectError(error)) throw error
      const [, clusterId = '', id = ''] = SUMMARY_KEY.exec(key)!
      const counts = { topicCount: 0, groupCount: 0, sizeBytes: 0, uploadedBytes: 0 }
      const states = { originId: clusterId, isComplete: false, isContested: false }
      return [{ id, clusterId, createdMs: timeOf(id), ...counts, ...states, error: error.message }]
    }
  }
  const backups: Summary[] = []
  for (let at = 0; at < keys.length; at += CONCURRENT_READS) {
    backups.push(...(await Promise.all(keys.slice(at, at + CONCURRENT_READS).map(read))).flat())
  }
  return backups.sort((one, other) => (one.id < other.id ? 1 : -1))
}

export const sizeOf = ({ partitions }: TopicCopy): number =>
  partitions.reduce((sum, { copy }) => sum + copy.sizeBytes, 0)

/** The checkpoint of a queue's timers has an empty group ID, and is not counted. */
export function countGroups(topics: readonly SavedTopic[]): number {
  const positions = topics.flatMap(({ offsets, shares }) => [...offsets, ...shares])
  return new Set(positions.flatMap(({ groupId }) => groupId || [])).size
}
