/** Chooses the backup for a command that names none. A restore never guesses between histories. */
import { isObjectError } from '../../base/object-store.ts'
import { POLICY_VIOLATION, RESOURCE_NOT_FOUND } from '../../base/wire/errors.ts'
import { hasStamp } from '../../kafka/metadata/tier/store-claim.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { type BackupDeps, CALL_TIMEOUT_MS, failed } from './calls.ts'
import { type Catalog, listBackups, nameOf, readCatalog, type Summary } from './catalog.ts'

const CONCURRENT_READS = 8
/** The search ends when it has found this many backups to choose from. */
const CHOICES_MAX = 5
/** After a timeout, a client would only start the same search again. */
const SEARCH_MS_MAX = CALL_TIMEOUT_MS - 1000

export interface Selection {
  /** Empty for the newest backup. */
  readonly backupId: string
  /** Empty for all topics and the other metadata. */
  readonly topics: readonly string[]
}

export interface Chosen {
  readonly backup: Summary
  readonly catalog: Catalog
}

/** A series of backups, each of which continues the one before it. */
interface History extends Chosen {
  /** The newest backup, or the one from which this cluster has restored the topics. */
  base: Chosen
  /** The IDs of the topics in the oldest backup that has been read. */
  topicIds: ReadonlySet<string>
  /** The time of that backup. */
  oldestMs: number
}

const notFound = (message: string) => new Unavailable(RESOURCE_NOT_FOUND, message)

const topicIn = ({ topics }: Catalog, name: string) => topics.find((one) => one.name === name)

/**
 * Returns the named backup, or the one that an unfinished restore uses. Otherwise it returns the
 * newest that has the topics, provided that all others that have them are its predecessors.
 */
export async function chooseBackup(
  deps: BackupDeps,
  { backupId, topics }: Selection,
  begunId?: string,
): Promise<Chosen> {
  const { bucket } = deps.tier
  const deadlineMs = deps.clock.monotonicMs() + SEARCH_MS_MAX
  const all = await listBackups(bucket)
  const backup = all.find(({ id }) => id === (backupId || begunId))
  if (backup !== undefined) {
    const catalog = await catalogOf(deps, backup)
    const lacking = topics.find((name) => topicIn(catalog, name) === undefined)
    if (lacking === undefined) return { backup, catalog }
    if (backupId !== '') throw notFound(`Backup ${backupId} has no topic ${lacking}`)
  }
  if (backupId !== '') throw notFound(`There is no backup ${backupId} in ${bucket.name}`)
  if (all.length === 0) throw notFound(`There is no backup in ${bucket.name}`)
  // Only a cluster that has never had a topic has nothing but empty backups.
  const filled = all.filter(({ topicCount, error }) => topicCount > 0 || error)
  const searched = filled.length > 0 ? filled : all.slice(0, 1)
  const histories = await historiesOf(deps, searched, topics, deadlineMs)
  if (histories.length === 1) return histories[0]!
  const own = histories.find(({ backup }) => deps.tier.isOwn(backup))
  if (own !== undefined && topics.length > 0 && histories.length < CHOICES_MAX) {
    if (histories.every((one) => one === own || isNeighbour(deps, one.backup, own))) return own
  }
  const what = `${topics.length === 1 ? 'the topic' : 'all of the topics'} ${topics.join(', ')}`
  if (histories.length === 0) throw notFound(`No backup in ${bucket.name} has ${what}`)
  const subject =
    topics.length === 0
      ? 'The store has backups of several clusters'
      : 'The store has backups of several topics with the same name, from different clusters or ' +
        'from before and after the topic was created again'
  const choices = histories.map((one) => describeChoice(deps, one, topics)).join('; ')
  throw new Unavailable(
    POLICY_VIOLATION,
    `${subject}. Pass the ID of the one to restore: ${choices}`,
  )
}

/** The topic of another cluster that outlived the first backup of this one's is not its origin. */
function isNeighbour({ tier }: BackupDeps, backup: Summary, own: History): boolean {
  return backup.originId !== tier.clusterId && backup.createdMs > own.oldestMs
}

function catalogOf({ tier }: BackupDeps, backup: Summary): Promise<Catalog> {
  if (backup.error !== undefined)
    return Promise.reject(failed(`${backup.error}; name another backup`))
  return readCatalog(tier.bucket, nameOf(backup))
}

/** `backups` are ordered from the newest to the oldest, and so is the result. */
async function historiesOf(
  deps: BackupDeps,
  backups: readonly Summary[],
  topics: readonly string[],
  deadlineMs: number,
): Promise<History[]> {
  const histories: History[] = []
  const needsCatalog = (backup: Summary) =>
    topics.length > 0 || !histories.some((history) => isInHistory(deps, history, backup) === true)
  for (let at = 0; at < backups.length && histories.length < CHOICES_MAX; at += CONCURRENT_READS) {
    const some = backups.slice(at, at + CONCURRENT_READS).filter(needsCatalog)
    if (some.length > 0 && deps.clock.monotonicMs() > deadlineMs) {
      const newest = histories[0] && describeChoice(deps, histories[0], topics)
      throw new Unavailable(
        POLICY_VIOLATION,
        `Searching ${backups.length} backups takes too long. Pass the ID of the one to restore` +
          (newest ? `; the newest that matches is ${newest}` : ''),
      )
    }
    const reads = await Promise.allSettled(some.map((backup) => catalogOf(deps, backup)))
    for (const [index, read] of reads.entries()) {
      const backup = some[index]!
      if (read.status === 'rejected') {
        // An unreadable backup matters only if it could have been the choice.
        const isUnreadable = backup.error !== undefined || isObjectError(read.reason)
        if (isUnreadable && histories.length > 0) continue
        throw read.reason
      }
      const catalog = read.value
      if (topics.some((name) => topicIn(catalog, name) === undefined)) continue
      const topicIds = new Set(catalog.topics.map(({ id }) => id))
      const chosen = { backup, catalog }
      const oldest = { topicIds, oldestMs: backup.createdMs }
      // Only its own restore continues a topic; that of another cluster may have been a drill.
      const continued = histories.find(
        (one) => deps.tier.isOwn(one.backup) && isRestoredFrom(one.base, backup, topics),
      )
      const history = continued ?? histories.find((one) => isPredecessor(deps, chosen, one, topics))
      if (history === undefined) histories.push({ ...chosen, base: chosen, ...oldest })
      else Object.assign(history, oldest, continued && { base: chosen })
    }
  }
  return histories
}

/** Undefined if the history of either backup is unknown. */
function isInHistory({ tier }: BackupDeps, { base }: History, older: Summary) {
  const { backup, catalog } = base
  if (older.clusterId !== backup.clusterId) return false
  // A copy of a cluster also continues the backups from before it was made.
  const mayBeCopy = tier.isOwn(older) || (backup.isContested && !older.isContested)
  if (mayBeCopy && !tier.isOwn(backup)) return false
  return catalog.writers && older.stamp && hasStamp(catalog.writers, older.stamp)
}

const isRestoredFrom = ({ catalog }: Chosen, { id }: Summary, topics: readonly string[]) =>
  topics.length > 0 && topics.every((name) => topicIn(catalog, name)!.restoredFrom === id)

function isPredecessor(
  deps: BackupDeps,
  { backup, catalog }: Chosen,
  history: History,
  topics: readonly string[],
) {
  const isSame = (name: string) =>
    topicIn(catalog, name)!.id === topicIn(history.base.catalog, name)!.id
  const isRelated =
    isInHistory(deps, history, backup) ?? catalog.topics.some(({ id }) => history.topicIds.has(id))
  return isRelated && topics.every(isSame)
}

function describeChoice(
  { tier }: BackupDeps,
  { backup, catalog }: Chosen,
  names: readonly string[],
) {
  const topics = names.length === 0 ? catalog.topics : names.map((name) => topicIn(catalog, name)!)
  const offsets = topics
    .flatMap(({ partitions }) => partitions)
    .reduce((sum, { copy }) => sum + copy.endOffset - copy.earliestOffset, 0)
  const origin = tier.isOwn(backup) ? 'this cluster' : `another cluster, in ${backup.clusterId}/`
  const count = names.length === 0 ? `topics: ${topics.length}, ` : ''
  return `${backup.id} (${origin}, ${count}offsets: ${offsets})`
}
