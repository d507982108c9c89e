/**
 * Reports the state of this node's replicas to the controller: which have lost records (before the
 * broker is unfenced), and which log directory holds each one.
 *
 * Invariant: a missing log is not recreated while the metadata relies on its records. Either
 * another replica has them, or the partition waits until an operator forces it to start empty.
 */

import { delay, type Timer } from '../../base/clock.ts'
import { parentOf } from '../../base/directories.ts'
import { StorageError } from '../../base/errors.ts'
import { errorName, NONE } from '../../base/wire/errors.ts'
import {
  type PartitionImage,
  type TopicImage,
  topicById,
} from '../../kafka/metadata/image/image.ts'
import { isCounted, isLeaderUnknown } from '../../kafka/metadata/partitions/partition-change.ts'
import {
  type ReplicaGroup,
  type ReplicaState,
  reportReplicas,
} from '../../kafka/metadata/partitions/replica-apis.ts'
import {
  isLogGone,
  isOffline,
  knownDirectory,
  type NodeFacts,
  stateOfLog,
} from '../../kafka/metadata/partitions/replica-facts.ts'
import { REPORT_REPLICAS_MAX } from '../../kafka/metadata/partitions/replica-reports.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import type { Partition } from '../../replication/partition.ts'
import { RULES } from '../../storage/log/integrity/doubts.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { ForwardFailure } from '../peers/controller-client.ts'
import type { ReplicaContext } from './replica-context.ts'

/** The log directories of this process; see RunMarks. */
export interface DirectoryFacts {
  /** Directory IDs by path. */
  readonly ids: ReadonlyMap<string, string>
  /** Whether the directory is stale: this node had newer logs there, or has run without it. */
  isOld(path: string): boolean
  wasAbsent(path: string): boolean
  /** IDs of directories that the node used to have. */
  readonly goneIds: ReadonlySet<string>
  /** The IDs in `goneIds`, plus those of stale directories. */
  readonly suspectIds: ReadonlySet<string>
}

export interface ReplicaEvidenceDeps extends ReplicaContext {
  readonly directories: DirectoryFacts
  find(topicId: string, index: number): Partition | undefined
}

interface Finding {
  readonly topic: TopicImage
  readonly image: PartitionImage
  /** Undefined if the log is missing. */
  readonly replica: Partition | undefined
  readonly state: ReplicaState
  /** The directory that holds or held the log; '' if unknown. */
  readonly directoryId: string
}

/** Delay for batching the reports of new logs. */
const DIRECTORY_REPORT_DELAY_MS = 300
const RETRY_BACKOFF_MS = 200
/** After this many failed attempts, the broker starts serving anyway. */
const TRIES_MAX = 30
/** Maximum number of partitions named in one log line. */
const NAMED_MAX = 20

export class ReplicaEvidence {
  /** The partitions that continue without committed records which this node has lost. */
  readonly incomplete = new Set<string>()
  readonly #deps: ReplicaEvidenceDeps
  readonly #directoryIds: ReadonlySet<string>
  /** Maps each missing replica that has been reported to its leader epoch at that time. */
  readonly #reportedMissing = new Map<string, number>()
  /** Replicas whose directory is not recorded in the metadata yet. */
  readonly #unplaced = new Set<Partition>()
  /** The metadata names the wrong directory for these, so a failed report is repeated. */
  readonly #moved = new WeakSet<Partition>()
  #hasReported = false
  #timer: Timer | undefined
  #isClosed = false

  constructor(deps: ReplicaEvidenceDeps) {
    this.#deps = deps
    this.#directoryIds = new Set(deps.directories.ids.values())
  }

  get #facts(): NodeFacts {
    const { nodeId, directories } = this.#deps
    return { nodeId, directoryIds: this.#directoryIds, suspectIds: directories.suspectIds }
  }

  /** Whether the log is missing while the metadata relies on its records. */
  isAwaited(topic: { readonly id: string; readonly name: string }, image: PartitionImage): boolean {
    const { nodeId, store } = this.#deps
    if (store.get(topic.name, image.index) !== undefined) return false
    const reportedEpoch = this.#reportedMissing.get(`${topic.id}/${image.index}`)
    const isRemembered = reportedEpoch !== undefined || store.missing.has(topic.name, image.index)
    if (!isLogGone(image, this.#facts, isRemembered)) return false
    // A replica whose log is missing is offline. If it has become the leader since it was reported,
    // an operator must have forced the election, so it starts with an empty log.
    const isForced =
      reportedEpoch !== undefined && image.leader === nodeId && image.leaderEpoch > reportedEpoch
    return !isForced
  }

  /** Raises a doubt about a log found at startup, if its directory is stale. */
  checkDirectory({ directory, integrity }: PartitionLog): void {
    const isStale = !this.#hasReported && this.#deps.directories.isOld(parentOf(directory))
    if (isStale) integrity.report({ kind: 'stale-directory' })
  }

  /**
   * Reports the findings, if any, to the controller while the broker is registered but still
   * fenced. Returns false if the controller did not accept the report in time.
   */
  async report(): Promise<boolean> {
    const { clock, logger } = this.#deps
    this.#hasReported = true
    const examined: Partition[] = []
    const findings = this.#findings(examined)
    for (let tries = 1; findings.length > 0; tries++) {
      const reason = await this.#trySend(findings)
      if (this.#isClosed) return false
      if (reason === undefined) break
      if (tries === TRIES_MAX) {
        const message = 'Failed to report incomplete replicas to the controller'
        logger.error(message, { event: 'replica.report_failed', count: findings.length, reason })
        return false
      }
      await delay(clock, RETRY_BACKOFF_MS)
    }
    this.#onAccepted(findings)
    for (const { log } of examined) await log.integrity.onApplied('follower', 'report')
    return true
  }

  /** Whether the metadata places this node's replica in the directory. */
  #isIn(image: PartitionImage, directoryId: string): boolean {
    return knownDirectory(image, this.#deps.nodeId) === directoryId
  }

  /** Also adds the replicas that are in doubt to `examined`. */
  #findings(examined: Partition[]): Finding[] {
    const { nodeId, find } = this.#deps
    const findings: Finding[] = []
    for (const topic of this.#deps.image().topics.values()) {
      for (const image of topic.partitions) {
        if (!image.replicas.includes(nodeId)) continue
        const replica = find(topic.id, image.index)
        if (replica?.log.integrity.doubts.length) examined.push(replica)
        const finding =
          replica === undefined ? this.#absence(topic, image) : this.#flawOf(topic, image, replica)
        if (finding !== undefined) findings.push(finding)
      }
    }
    return findings
  }

  /**
   * Returns a finding if the replica's log is missing. A log that exists but could not be opened is
   * not included, because that failure is reported separately.
   */
  #absence(topic: TopicImage, image: PartitionImage): Finding | undefined {
    if (!this.isAwaited(topic, image)) return undefined
    const [gone = ''] = this.#deps.directories.goneIds
    const directoryId = this.#deps.store.missing.has(topic.name, image.index) ? '' : gone
    return { topic, image, replica: undefined, state: RULES['missing-log'].evidence, directoryId }
  }

  #flawOf(topic: TopicImage, image: PartitionImage, replica: Partition): Finding | undefined {
    const path = parentOf(replica.log.directory)
    const directoryId = this.#deps.directories.ids.get(path) ?? ''
    const isPlaced = directoryId === '' || this.#isIn(image, directoryId)
    const state = this.#stateOf(image, replica)
    if (state === 'whole' && isPlaced) return undefined
    return { topic, image, replica, state, directoryId }
  }

  #stateOf(image: PartitionImage, { log }: Partition): ReplicaState {
    const { directories } = this.#deps
    const { evidence } = log.integrity
    const path = parentOf(log.directory)
    return stateOfLog(image, this.#facts, {
      directoryId: directories.ids.get(path) ?? '',
      isOld: log.integrity.has('stale-directory'),
      wasAbsent: directories.wasAbsent(path),
      isShort: evidence === 'short',
      isCut: evidence === 'cut',
    })
  }

  /** Returns the reason for a retry, or undefined if the controller accepted the report. */
  async #trySend(findings: readonly Finding[]): Promise<string | undefined> {
    const { controller, nodeId: brokerId } = this.#deps
    const brokerEpoch = this.#deps.brokerEpoch()
    try {
      for (const groups of inReports(findings)) {
        const request = { brokerId, brokerEpoch, groups }
        const { errorCode } = await controller.ask(reportReplicas, request)
        if (errorCode !== NONE) return errorName(errorCode)
      }
      return undefined
    } catch (error) {
      if (error instanceof NotLeaderError || error instanceof StorageError) return error.message
      if (error instanceof ForwardFailure) return error.message
      throw error
    }
  }

  #latest({ topic, image }: Finding): PartitionImage | undefined {
    return topicById(this.#deps.image(), topic.id)?.partitions[image.index]
  }

  #isStillCounted(finding: Finding): boolean {
    const latest = this.#latest(finding)
    return latest !== undefined && isCounted(latest, this.#deps.nodeId)
  }

  #onAccepted(findings: readonly Finding[]): void {
    for (const finding of findings) {
      if (finding.replica !== undefined) continue
      const leaderEpoch = this.#latest(finding)?.leaderEpoch ?? -1
      this.#reportedMissing.set(`${finding.topic.id}/${finding.image.index}`, leaderEpoch)
    }
    const lacking = findings.filter(({ state }) => state === 'short' || state === 'missing')
    const compared = lacking.filter((one) =>
      isLeaderUnknown(this.#latest(one)?.leaderRecoveryState ?? 0),
    )
    const last = lacking.filter((one) => this.#isStillCounted(one))
    const replaced = lacking.filter((one) => !last.includes(one) && !compared.includes(one))
    const lastIn = (state: ReplicaState) => last.filter((one) => one.state === state)
    this.#log('error', NO_COMPLETE_REPLICA, compared)
    this.#log('warn', RECORDS_LOST, replaced)
    this.#log('error', LOG_MISSING, lastIn('missing'))
    this.#log('error', CONTINUED_INCOMPLETE, lastIn('short'))
    for (const { topic, image } of lastIn('short')) {
      this.incomplete.add(`${topic.name}:${image.index}`)
    }
  }

  #log(
    level: 'warn' | 'error',
    { event, message }: { event: string; message: string },
    findings: readonly Finding[],
  ): void {
    if (findings.length === 0) return
    const names = findings
      .slice(0, NAMED_MAX)
      .map(({ topic, image }) => `${topic.name}:${image.index}`)
    this.#deps.logger[level](message, {
      event,
      count: findings.length,
      partitions: names.join(','),
    })
  }

  /** Schedules a report for a log that was created or opened after the first report. */
  place(replica: Partition, image: PartitionImage, isMoved = false): void {
    const id = this.#deps.directories.ids.get(parentOf(replica.log.directory))
    // After a move, the image may not show the report of the previous move yet.
    if (id === undefined || (this.#isIn(image, id) && !isMoved && !isUnreported(replica))) return
    if (isMoved) this.#moved.add(replica)
    this.#unplaced.add(replica)
    this.#reportDirectoriesLater()
  }

  #reportDirectoriesLater(): void {
    if (this.#isClosed) return
    this.#timer ??= this.#deps.clock.after(DIRECTORY_REPORT_DELAY_MS, () => {
      void this.#reportDirectories().finally(() => {
        this.#timer = undefined
        if (this.#unplaced.size > 0) this.#reportDirectoriesLater()
      })
    })
  }

  /** Reports the directories of new logs. If this fails, the next start reports them. */
  async #reportDirectories(): Promise<void> {
    const replicas = [...this.#unplaced].filter(({ state }) => state !== 'closed')
    this.#unplaced.clear()
    const findings = replicas.flatMap((replica): Finding[] => {
      const topic = topicById(this.#deps.image(), replica.topicId)
      const image = topic?.partitions[replica.index]
      const directoryId = this.#deps.directories.ids.get(parentOf(replica.log.directory))
      if (topic === undefined || image === undefined || directoryId === undefined) return []
      return [{ topic, image, replica, state: 'whole', directoryId }]
    })
    // The directory brings an offline replica back online, so its evidence has to come first.
    const offline = findings.filter(({ image }) => isOffline(image, this.#deps.nodeId))
    const flaws = offline
      .map((one) => ({ ...one, state: this.#stateOf(one.image, one.replica!) }))
      .filter(({ state }) => state !== 'whole')
    const reason = (await this.#trySend(flaws)) ?? (await this.#trySend(findings))
    if (this.#isClosed) return
    if (reason === undefined) {
      for (const replica of replicas) {
        if (replica.state !== 'closed') await replica.log.integrity.onApplied('follower', 'report')
      }
      return
    }
    for (const replica of replicas) {
      if (this.#moved.has(replica) || isUnreported(replica)) this.#unplaced.add(replica)
    }
    for (const { replica } of offline) this.#unplaced.add(replica!)
    this.#deps.logger.info('Failed to report the directories of new logs to the controller', {
      event: 'replica.directory_report_failed',
      reason,
    })
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }
}

function isUnreported({ log }: Partition): boolean {
  return log.integrity.remedies('follower').has('report')
}

const RECORDS_LOST = {
  event: 'replica.records_lost',
  message: 'Replicas have lost records and will fetch them from their new leaders',
}
const NO_COMPLETE_REPLICA = {
  event: 'replica.no_complete_replica',
  message:
    'Replicas have lost records and no replica is known to be complete; the longest log will lead',
}
const CONTINUED_INCOMPLETE = {
  event: 'replica.continued_incomplete',
  message:
    'Replicas have lost records and continue without them, because no other replica has more',
}
const LOG_MISSING = {
  event: 'replica.log_missing',
  message:
    'Replicas are offline because their logs are missing and no other replica is complete; ' +
    'restore the directory and restart this node, or accept the data loss with odradek ' +
    'partition elect --unclean TOPIC:PARTITION',
}

/** Groups findings by topic, state and directory, and splits them into reports of limited size. */
function* inReports(findings: readonly Finding[]): Generator<ReplicaGroup[]> {
  for (let at = 0; at < findings.length; at += REPORT_REPLICAS_MAX) {
    const groups = new Map<string, ReplicaGroup & { partitionIndexes: number[] }>()
    for (const { topic, image, state, directoryId } of findings.slice(
      at,
      at + REPORT_REPLICAS_MAX,
    )) {
      const key = `${topic.id}/${state}/${directoryId}`
      const group = groups.get(key)
      if (group !== undefined) group.partitionIndexes.push(image.index)
      else
        groups.set(key, { topicId: topic.id, state, directoryId, partitionIndexes: [image.index] })
    }
    yield [...groups.values()]
  }
}
