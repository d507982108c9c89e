/**
 * Locates a node's metadata log and determines whether it should have one. The log can be outside
 * the configured directory, because the setting changed or another disk was listed first. In that
 * case the node uses the log where it is. An empty directory is never taken as proof that the node
 * had no log.
 */

import type { Disk } from '../../../base/disk.ts'
import { CorruptionError, UserError } from '../../../base/errors.ts'
import type { Membership } from '../../../raft/messages.ts'
import { LAST_RUN } from '../../../storage/log/files/checkpoints.ts'
import { readOrGarbage } from '../../../storage/log/files/unreadable.ts'
import type { MetadataImage } from '../image/image.ts'
import { imageOf } from '../image/stored-image.ts'
import { parseQuorumState, QUORUM_STATE } from '../quorum/quorum-state.ts'
import { METADATA_LOG, RaftLog, type RaftLogOptions } from '../quorum/raft-log.ts'
import { REPAIRED_LOG } from '../quorum/repair/log-files.ts'
import type { OffsetRange } from '../quorum/repair/merge.ts'
import { finishRepair } from '../quorum/repair/metadata-log-repair.ts'
import { salvageMetadata } from '../quorum/repair/metadata-salvage.ts'
import { isOfKafka, META_PROPERTIES, readMetaProperties } from './meta-properties.ts'
import { VOTER_ID, writeVoterId } from './voter-identity.ts'

/** Returns true if the log has an entry or a snapshot. A log that was only opened has neither. */
function hasMetadataLog(disk: Disk, directory: string): boolean {
  return [METADATA_LOG, REPAIRED_LOG].some((name) =>
    hasFiles(disk, `${directory}/${name}`, /\.(log|checkpoint)$/),
  )
}

function hasTerm(disk: Disk, directory: string): boolean {
  const bytes = readOrGarbage(disk, `${directory}/${QUORUM_STATE}`)
  return bytes !== undefined && (parseQuorumState(bytes)?.term ?? 0) > 0
}

/** Returns true if the directory holds records of any topic partition. */
function hasLogs(disk: Disk, directory: string): boolean {
  if (!disk.exists(directory)) return false
  return disk.list(directory).some(({ name, isDirectory }) => {
    const isLog = isDirectory && /-\d+$/.test(name) && name !== METADATA_LOG
    return isLog && hasFiles(disk, `${directory}/${name}`, /\.log$/)
  })
}

function hasFiles(disk: Disk, directory: string, names: RegExp): boolean {
  if (!disk.exists(directory)) return false
  return disk
    .list(directory)
    .some(({ name }) => names.test(name) && disk.sizeOf(`${directory}/${name}`) > 0)
}

export interface MetadataLocationOptions extends Omit<RaftLogOptions, 'directory'> {
  readonly nodeId: number
  /** All configured directories. */
  readonly directories: readonly string[]
  /** The configured metadata directory. */
  readonly wanted: string
  /** Returns the IDs of the topics that have logs in these directories. */
  topicIds(): ReadonlySet<string>
}

/** Returns `wanted`, unless the metadata log is found in another directory. */
export async function findMetadataLog(options: MetadataLocationOptions): Promise<string> {
  const { disk, logger, directories, wanted } = options
  // List the configured directory first, so that it wins a tie.
  const all = [wanted, ...directories.filter((directory) => directory !== wanted)]
  const withLog = all.filter((directory) => hasMetadataLog(disk, directory))
  // A node can have a term and a vote before it has received any entry.
  const places = withLog.length > 0 ? withLog : all.filter((one) => hasTerm(disk, one))
  // Mutation test: search-one-directory
  const [first = wanted] = places
  const found = places.length > 1 ? await newestOf(places, options) : first
  const others = places.filter((directory) => directory !== found)
  if (others.length > 0) {
    logger.warn('Found several metadata logs; using the newest one', {
      event: 'metadata.several_logs',
      directory: found,
      others: others.join(', '),
    })
  }
  if (places.length > 0) await keepVoterId(found, options)
  if (found === wanted) return found
  logger.warn('The metadata log is not in the configured directory; using it where it is', {
    event: 'metadata.log_misplaced',
    directory: found,
    settings: wanted,
    reason:
      `to move it, stop the node, and move ${METADATA_LOG}, quorum-state and ${VOTER_ID} ` +
      'to the configured directory',
  })
  return found
}

/**
 * Writes the log's voter ID to a file of its own, so that the ID stays the same when the log is, or
 * already has been, moved to another directory.
 */
async function keepVoterId(found: string, options: MetadataLocationOptions): Promise<void> {
  const { disk, directories, wanted, nodeId } = options
  if (disk.exists(`${found}/${VOTER_ID}`)) return
  const own = readMetaProperties(disk, found)?.directoryId
  if (own !== undefined) {
    if (found !== wanted) await writeVoterId(disk, found, own)
    return
  }
  const { voters } = await readStored({ ...options, directory: found })
  const listed = voters.get(nodeId)
  const isOurs = directories.some((one) => readMetaProperties(disk, one)?.directoryId === listed)
  if (listed !== undefined && isOurs) await writeVoterId(disk, found, listed)
}

interface Evidence {
  readonly directory: string
  /** How many of the topics with partition logs on this node appear in this metadata log. */
  readonly knownTopics: number
  readonly term: number
  readonly endOffset: number
}

/** Picks the newest metadata log by its contents rather than by directory order. */
async function newestOf(
  places: readonly string[],
  options: MetadataLocationOptions,
): Promise<string> {
  const topicIds = options.topicIds()
  let newest: Evidence | undefined
  for (const directory of places) {
    const found = await inspect(directory, topicIds, options)
    if (newest === undefined || isNewer(found, newest)) newest = found
  }
  return newest!.directory
}

async function inspect(
  directory: string,
  topicIds: ReadonlySet<string>,
  options: MetadataLocationOptions,
): Promise<Evidence> {
  const nothing = { directory, knownTopics: -1, term: -1, endOffset: -1 }
  try {
    const { image, term, endOffset } = await readStored({ ...options, directory })
    const knownTopics = [...topicIds].filter((id) => image.topicNames.has(id)).length
    return { directory, knownTopics, term, endOffset }
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return nothing
  }
}

function isNewer(one: Evidence, other: Evidence): boolean {
  if (one.knownTopics !== other.knownTopics) return one.knownTopics > other.knownTopics
  if (one.term !== other.term) return one.term > other.term
  return one.endOffset > other.endOffset
}

export interface Stored {
  readonly image: MetadataImage
  readonly term: number
  readonly endOffset: number
  /** Directory IDs of the voters, by node ID. */
  readonly voters: ReadonlyMap<number, string>
  /** The offsets that are corrupt or missing. The image lacks their changes. */
  readonly lost: readonly OffsetRange[]
}

/** Reads the metadata of a stopped node, or what is left of it. May reject with CorruptionError. */
export async function readStored(options: RaftLogOptions): Promise<Stored> {
  await finishRepair(options.disk, options.directory)
  const salvaged = salvageMetadata(options.disk, options.directory)
  if (salvaged !== undefined) return { ...salvaged, voters: directoryIds(salvaged.membership) }
  const storage = await RaftLog.open(options)
  try {
    const { terms, startTerm, endOffset, memberships } = storage.state
    return {
      image: imageOf(storage),
      term: terms.at(-1)?.term ?? startTerm,
      endOffset,
      voters: directoryIds(memberships.at(-1)?.membership),
      lost: [],
    }
  } finally {
    await storage.close()
  }
}

function directoryIds(membership: Membership | undefined): Map<number, string> {
  return new Map(membership?.voters.map(({ nodeId, directoryId }) => [nodeId, directoryId]))
}

/**
 * Rejects directories that contain logs but no `meta.properties`. Their node and cluster are
 * unknown, and with new IDs the node would lose its vote and its replicas would be treated as lost.
 * The UserError includes the file's contents if they can be derived from the metadata log.
 */
export async function rejectUnidentifiedDirectories(
  directories: readonly string[],
  nodeId: number,
  options: Omit<RaftLogOptions, 'directory'>,
): Promise<void> {
  const { disk } = options
  const named = directories.filter((one) => disk.exists(`${one}/${META_PROPERTIES}`))
  for (const directory of directories) {
    if (named.includes(directory)) continue
    // A metadata log that was moved here belongs to the node that owns the other directories.
    const isUnnamed = hasMetadataLog(disk, directory) && named.length === 0
    if (!isUnnamed && !hasLogs(disk, directory)) continue
    const lines = await linesFor(directory, { ...options, nodeId, named, directories })
    throw new UserError(
      `${directory} has logs but no ${META_PROPERTIES} to identify their owner: restore the file` +
        (lines === undefined
          ? ' from a backup or, if the directory is new, start the node once while it is empty'
          : `; for node ${nodeId} its lines are ${lines}`),
    )
  }
}

/** Reconstructs a directory's `meta.properties` from the node's last registration. */
async function linesFor(
  directory: string,
  options: Omit<RaftLogOptions, 'directory'> & {
    readonly nodeId: number
    readonly directories: readonly string[]
    readonly named: readonly string[]
  },
): Promise<string | undefined> {
  const { disk, nodeId, directories, named } = options
  const place = directories.find((one) => hasMetadataLog(disk, one))
  if (place === undefined) return undefined
  try {
    const { image, voters } = await readStored({ ...options, directory: place })
    const { clusterId } = image
    const taken = new Set(named.map((one) => readMetaProperties(disk, one)?.directoryId))
    const free = (image.brokers.get(nodeId)?.logDirs ?? []).filter((id) => !taken.has(id))
    const id = place === directory ? voters.get(nodeId) : undefined
    const directoryId = id || (free.length === 1 ? free[0] : undefined)
    if (directoryId === undefined || clusterId === undefined) return undefined
    return `version=1, cluster.id=${clusterId}, node.id=${nodeId}, directory.id=${directoryId}`
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
}

/**
 * Returns true if the node has ever belonged to a cluster, even if its metadata log is gone. Such a
 * node must not bootstrap a cluster or pose as a new node. `clusterId` is the configured cluster
 * ID. If it is set, a cluster ID in meta.properties proves nothing, because it may have been copied
 * from the configuration.
 */
export function hasBeenMember(
  disk: Disk,
  directories: readonly string[],
  clusterId: string | undefined,
): boolean {
  return directories.some((directory) => {
    if (disk.exists(`${directory}/${LAST_RUN}`) || hasLogs(disk, directory)) return true
    const meta = readMetaProperties(disk, directory)
    if (clusterId !== undefined || meta?.clusterId === undefined) return false
    return !isOfKafka(disk, directory)
  })
}
