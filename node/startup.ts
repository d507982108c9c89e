/** The stages of `Node.start` that come before the components. Each needs the last one's result. */

import type { Clock } from '../base/clock.ts'
import type { DiskLock } from '../base/disk.ts'
import { PartitionLines } from '../base/partition-lines.ts'
import type { World } from '../base/world.ts'
import { firstUsersOf } from '../kafka/config/first-users.ts'
import { expectEnforced, expectNoLostPeers } from '../kafka/config/node-security.ts'
import type { Settings } from '../kafka/config/settings.ts'
import { topicLogConfig } from '../kafka/config/topic-log-config.ts'
import { rejectForeignDirectories } from '../kafka/metadata/identity/foreign-directories.ts'
import {
  adoptClusterId,
  checkOwners,
  claimDirectories,
  type Identity,
  lockMetadataDirectory,
  newUuid,
} from '../kafka/metadata/identity/meta-properties.ts'
import {
  findMetadataLog,
  hasBeenMember,
  rejectUnidentifiedDirectories,
} from '../kafka/metadata/identity/metadata-location.ts'
import { RunMarks, readRunMark } from '../kafka/metadata/identity/run-marks.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../kafka/metadata/image/image.ts'
import { knownDirectory } from '../kafka/metadata/partitions/replica-facts.ts'
import {
  type MetadataQuorum,
  NotLeaderError,
  QuorumTimeoutError,
} from '../kafka/metadata/quorum/quorum.ts'
import { LogProbe } from '../storage/log/probe.ts'
import { type ListedLog, LogStore } from '../storage/log/store/store.ts'
import { requireHeap } from './client-state/client-state.ts'
import { ClusterMember, type ClusterMemberDeps } from './cluster-member.ts'
import { type DescriptorBudget, descriptorBudget } from './descriptor-budget.ts'
import { withCredentials } from './security/first-users.ts'
import { VERSION } from './version.ts'

const CLEANING_MS_MIN = 100
/** How often startup logs what it is waiting for, if the reason has changed and if it has not. */
const WAITING_LOG_MS = 5000
const WAITING_STILL_MS = 60_000
const POLL_AGAIN_MS = 20
const CURRENT_WITHIN_MS = 5000

export interface Locked {
  readonly world: World
  readonly settings: Settings
  readonly logger: PartitionLines
  readonly descriptors: DescriptorBudget
  readonly incarnationId: string
  readonly store: LogStore
  /** Later stages add what they acquire, so that `release` finds it even if they fail. */
  readonly held: { metadataLock?: DiskLock | undefined; member?: ClusterMember }
}
type Recovered = Locked & Pick<ClusterMemberDeps, 'claim' | 'wasMember'>
type Joined = Recovered & { readonly member: ClusterMember; readonly identity: Identity }
export type Opened = Joined & { readonly marks: RunMarks }

/** Throws UserError, before any write or lock, unless each directory is new or this node's. */
export async function lockDirectories(world: World, settings: Settings): Promise<Locked> {
  const { disk, random, clock } = world
  const { nodeId, logDirectories: directories } = settings
  const all = [...new Set([...directories, settings.metadataDirectory])]
  rejectForeignDirectories(disk, all)
  checkOwners(disk, all, { nodeId, clusterId: settings.optionalText('cluster.id') ?? undefined })
  const logger = new PartitionLines(clock, world.logger.child({ node: nodeId }))
  const descriptors = descriptorBudget(world.descriptorLimit?.())
  const incarnationId = newUuid(random)
  const store = await LogStore.open({
    directories,
    openFilesMax: descriptors.logFiles,
    sizeDivisor: world.sizeDivisor,
    deps: {
      disk,
      clock,
      random,
      logger,
      maybe: world.maybe,
      ...(world.trackAllocation && { trackAllocation: world.trackAllocation }),
    },
    journal: {
      isEnabled: settings.boolean('log.journal.enable'),
      runId: incarnationId,
      lastRunOf: (directory) => readRunMark(disk, directory)?.incarnationIds[0],
    },
    maintenanceMs: settings.number('log.retention.check.interval.ms'),
    cleaning: settings.boolean('log.cleaner.enable')
      ? {
          intervalMs: Math.max(CLEANING_MS_MIN, settings.number('log.cleaner.backoff.ms')),
          mapBytesMax: settings.number('log.cleaner.dedupe.buffer.size'),
        }
      : 'off',
  })
  logger.info('Node starting', {
    event: 'node.starting',
    version: VERSION,
    file: settings.origin.file,
    data: directories,
    before: LAST_END[store.lastEnd],
  })
  for (const note of settings.notes) logger.info(note, { event: 'config.note' })
  return { world, settings, logger, descriptors, incarnationId, store, held: {} }
}

const LAST_END = {
  none: 'first start',
  stopped: 'clean shutdown',
  crashed: 'crash or kill',
} as const

/** Claims the directories, locates the metadata log and replays the journals. */
export async function recoverDirectories(locked: Locked): Promise<Recovered> {
  const { world, settings, logger, store, held } = locked
  const { disk, random, clock, maybe } = world
  const { nodeId, logDirectories: directories, metadataDirectory: wanted } = settings
  held.metadataLock = await lockMetadataDirectory(disk, wanted, directories)
  const clusterId = settings.optionalText('cluster.id') ?? undefined
  const all = [...new Set([...directories, wanted])]
  const deps = { disk, clock, logger, maybe, probe: new LogProbe() }
  await rejectUnidentifiedDirectories(all, nodeId, deps)
  const wasMember = hasBeenMember(disk, all, clusterId)
  const topicIds = () => new Set(store.listed().flatMap(({ topicId }) => topicId ?? []))
  const place = { nodeId, directories: all, wanted, topicIds }
  const metadataDirectory = await findMetadataLog({ ...deps, ...place })
  const own = { disk, random, nodeId, directories, clusterId }
  const claim = await claimDirectories({
    ...own,
    metadataDirectory,
    wantedMetadataDirectory: wanted,
  })
  await store.replayJournals()
  return { ...locked, claim, wasMember }
}

/** Resolves when this node has applied all metadata committed so far and knows its cluster ID. */
export async function joinCluster(
  recovered: Recovered,
  callbacks: Pick<ClusterMemberDeps, 'onStale' | 'onFatal'>,
): Promise<Joined> {
  const { world, settings, store, claim, held } = recovered
  const users = firstUsersOf(settings)
  const hashed = users.length === 0 ? undefined : withCredentials(users, world.random)
  const member = new ClusterMember({
    ...recovered,
    ...callbacks,
    firstUsers: hashed === undefined ? [] : await (world.waitFor?.(hashed) ?? hashed),
    ignoresCase: store.ignoresCase,
    lastTime: store.checkpoints,
  })
  held.member = member
  await member.start()
  const clusterId = await catchUp(recovered, member)
  const { image } = member.quorum
  expectNoLostPeers(settings, image.brokers.keys())
  expectEnforced(settings, { hasUsers: image.users.size > 0, hasAcls: image.acls.size > 0 })
  return { ...recovered, member, identity: await adoptClusterId(world.disk, claim, clusterId) }
}

/** The run marks reveal whether a directory is an outdated copy, so they are read first. */
export async function openLogs(joined: Joined): Promise<Opened> {
  const { world, settings, logger, store, member, claim, incarnationId } = joined
  const { nodeId } = settings
  const paths = [...claim.directoryIds].filter(([, id]) => claim.logDirectoryIds.includes(id))
  const deps = { disk: world.disk, logger, nodeId, incarnationId, directoryIds: new Map(paths) }
  const marks = new RunMarks(deps, member.quorum.image)
  store.expireProducersAfter(() => member.settings().number('producer.id.expiration.ms'))
  requireHeap(member.quorum.image, nodeId, world.heapBytes)
  await store.openLogs(
    (topic) => settingsOf(topic, member).log,
    (copy) => rankOf(copy, member.quorum.image, nodeId, marks),
  )
  return { ...joined, marks }
}

/** Undoes these stages: leaves the cluster, closes the logs and unlocks the directories. */
export async function release(locked: Locked, how: { mayMarkClean: boolean }): Promise<void> {
  await locked.held.member?.stop()
  await locked.store.close(how)
  locked.held.metadataLock?.release()
  locked.logger.close()
}

/**
 * Ranks one of several complete copies of a log in different directories. The criteria, in
 * order: the copy has the current topic ID, its directory was used more recently, and the metadata
 * assigns the replica to that directory.
 */
function rankOf(copy: ListedLog, image: MetadataImage, nodeId: number, marks: RunMarks): number[] {
  const topic = image.topics.get(copy.topic)
  const partition = topic?.partitions[copy.partition]
  const directoryId = partition && knownDirectory(partition, nodeId)
  const isNamed = directoryId !== undefined && directoryId === marks.ids.get(copy.parent)
  return [Number(topic?.id === copy.topicId), marks.ageOf(copy.parent), Number(isNamed)]
}

export function settingsOf(topic: string, member: ClusterMember) {
  const overrides = overridesOf(member.quorum.image, RESOURCE.topic, topic)
  return topicLogConfig(overrides, member.settings())
}

/** Waits for current metadata, and returns its cluster ID. */
async function catchUp({ world: { clock }, logger }: Locked, { quorum, mesh }: ClusterMember) {
  let loggedAtMs = clock.monotonicMs()
  let loggedReason = ''
  for (;;) {
    if (await isCurrent(quorum)) {
      const { clusterId } = quorum.image
      if (clusterId !== undefined) return clusterId
    }
    const reason =
      mesh.peers.lastRejection ?? quorum.waitsToFound ?? 'the metadata quorum has no known leader'
    const restMs = reason === loggedReason ? WAITING_STILL_MS : WAITING_LOG_MS
    if (clock.monotonicMs() - loggedAtMs > restMs) {
      loggedAtMs = clock.monotonicMs()
      loggedReason = reason
      logger.warn('Waiting for a majority of controller.quorum.voters', {
        event: 'node.waiting_for_quorum',
        leader: quorum.leaderId,
        metadataOffset: quorum.image.offset,
        reason,
      })
    }
    await whenApplied(clock, quorum)
  }
}

/** Resolves when metadata is applied, or after a short delay in case none arrives. */
function whenApplied(clock: Clock, quorum: MetadataQuorum): Promise<void> {
  return new Promise((resolve) => {
    const over = () => {
      timer.cancel()
      forget()
      resolve()
    }
    const timer = clock.after(POLL_AGAIN_MS, over)
    const forget = quorum.onApplied(over)
  })
}

export async function isCurrent(quorum: MetadataQuorum): Promise<boolean> {
  try {
    await quorum.whenApplied(await quorum.readIndex(), CURRENT_WITHIN_MS)
    return true
  } catch (error) {
    if (error instanceof NotLeaderError || error instanceof QuorumTimeoutError) return false
    throw error
  }
}
