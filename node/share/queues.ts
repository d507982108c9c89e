/** Opens the partitions of job queues that this node leads, and routes QueueJobs to them. */

import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { commandOf } from '../../base/shell-command.ts'
import { RECORDS_AT } from '../../base/wire/batch/batch-layout.ts'
import type { RecordFilter } from '../../base/wire/batch/batch-validation.ts'
import { RecordCursor } from '../../base/wire/batch/record-cursor.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  errorName,
  GROUP_AUTHORIZATION_FAILED,
  INVALID_REQUEST,
  INVALID_TOPIC_EXCEPTION,
  MESSAGE_TOO_LARGE,
  NONE,
  NOT_LEADER_OR_FOLLOWER,
  POLICY_VIOLATION,
  REQUEST_TIMED_OUT,
  UNKNOWN_TOPIC_ID,
  UNSUPPORTED_VERSION,
} from '../../base/wire/errors.ts'
import {
  ADD,
  AWAIT,
  CANCEL_JOB,
  CANCEL_KEY,
  DECLARE,
  FINISH,
  ID_LENGTH_MAX,
  type JobOperation,
  type JobResult,
  OUTCOME,
  OUTCOMES_LEVEL,
  type QueueJobsRequest,
  type QueueJobsResponse,
  REPLAY,
  SCHEDULE,
  sizeOf,
  UNKNOWN,
} from '../../base/wire/messages/1000-queue-jobs.ts'
import { keyIdOf } from '../../base/wire/queue/key-id.ts'
import { timerGroupOf } from '../../base/wire/queue/share-topics.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { settingNames } from '../../kafka/api/required-acls.ts'
import type { Failure } from '../../kafka/api/spec.ts'
import { type ClientPermissions, mayConfigureTopic } from '../../kafka/client-permissions.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { effectiveValue, isQueue, topicSetting } from '../../kafka/config/topic-log-config.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { Cancellations } from '../../kafka/coordinator/share/cancellations.ts'
import type { LedPartition } from '../../kafka/coordinator/share/leader/led-partition.ts'
import type { LedPartitions } from '../../kafka/coordinator/share/leader/led-partitions.ts'
import type { ShareStateClient } from '../../kafka/coordinator/share/operations.ts'
import {
  countKey,
  longestBacklogs,
  withoutCancelled,
} from '../../kafka/coordinator/share/queue/backlog-by-key.ts'
import type { JobFilter } from '../../kafka/coordinator/share/queue/held-bytes.ts'
import { Jobs } from '../../kafka/coordinator/share/queue/jobs.ts'
import { OutcomeWatches, unfinished } from '../../kafka/coordinator/share/queue/outcome-watches.ts'
import { Progress } from '../../kafka/coordinator/share/queue/progress.ts'
import {
  NO_PROGRESS,
  QueuePartition,
  type QueueSettings,
} from '../../kafka/coordinator/share/queue/queue-partition.ts'
import { queuedBytesMax } from '../../kafka/coordinator/share/queue/records.ts'
import { outcomeOf } from '../../kafka/gate.ts'
import { levelOfRecords } from '../../kafka/metadata/image/features.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { groupsByQueue, isDenied } from '../../kafka/metadata/image/queues.ts'
import type { QueuesPort } from '../../kafka/share-ports.ts'
import type { Partition } from '../../replication/partition.ts'
import type { RetentionHold } from '../../storage/log/retention.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { DeadLetterHold, type DeadLetterHoldDeps, LetterFilter } from './dead-letter-hold.ts'
import { takesDeadLetters } from './dead-letter-topics.ts'
import { FinishedJobs, type FinishedJobsDeps } from './finished-jobs.ts'

export interface QueuesDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly partitions: Pick<Partitions, 'image' | 'find' | 'topic' | 'leader'>
  readonly relay: FinishedJobsDeps['relay']
  readonly controller: ControllerPort
  readonly states: ShareStateClient
  readonly led: LedPartitions
  readonly replays: DeadLetterHoldDeps['replays']
  isRunning(groupId: string, topic: string): Promise<boolean | undefined>
  settings(): Settings
}

const ENABLE = 'queue.enable'
const HOLD_BYTES = 'queue.retention.hold.bytes'
const UPKEEP_MS_MAX = 10_000
/** A follower deletes only what its leader has deleted. */
const FOLLOWING: RetentionHold = { offset: 0, onHeld() {} }

const NOT_LEADING: Failure = {
  errorCode: NOT_LEADER_OR_FOLLOWER,
  message: errorName(NOT_LEADER_OR_FOLLOWER),
}
const NOT_FINALIZED: Failure = {
  errorCode: UNSUPPORTED_VERSION,
  message:
    `Outcomes and cancellations need level ${OUTCOMES_LEVEL} of odradek.version. Upgrade all ` +
    'nodes, then run `odradek cluster finalize`.',
}

const notAQueue = (topic: string): Failure => ({
  errorCode: POLICY_VIOLATION,
  message:
    `Topic ${topic} lacks ${ENABLE}=true, so retention could delete its jobs. ` +
    'Have an administrator run ' +
    `\`${commandOf('odradek topic alter', [topic], ['--config', `${ENABLE}=true`])}\`.`,
})

export class Queues implements QueuesPort {
  readonly #deps: QueuesDeps
  readonly #open = new Map<Partition, QueuePartition>()
  readonly #letterHolds = new Map<Partition, DeadLetterHold>()
  readonly #letterDeps: DeadLetterHoldDeps
  readonly #finished: FinishedJobs
  readonly #watches: OutcomeWatches
  /** The metadata for which partitions were last opened, and from which `#groups` comes. */
  #applied: Pick<MetadataImage, 'configs' | 'features'> | undefined
  #grouped: MetadataImage['configs'] | undefined
  #groups = new Map<string, string[]>()
  #isClosed = false

  constructor(deps: QueuesDeps) {
    const { clock, replays, partitions } = deps
    this.#deps = deps
    this.#watches = new OutcomeWatches(clock, deps.led.timers)
    const isQueue = (topic: string) => partitions.image.topics.has(topic) && this.#keepsJobs(topic)
    const bytesMaxOf = (topic: string) => this.#number(topic, HOLD_BYTES)
    this.#letterDeps = { clock, replays, isQueue, bytesMaxOf }
    this.#finished = new FinishedJobs({
      ...deps,
      bytesMaxOf,
      censusOf: (replica) => {
        const led = (this.#holdsJobs(replica.topic) ? this.#open : this.#letterHolds).get(replica)
        return led?.isOpen ? led.census : undefined
      },
      filterOf: (replica, groupIds) => this.#filterOf(replica, groupIds),
    })
  }

  all(): QueuePartition[] {
    return [...this.#open.values()].filter(({ isOpen }) => isOpen)
  }

  deadLetterHolds(): DeadLetterHold[] {
    return [...this.#letterHolds.values()].filter(({ isOpen }) => isOpen)
  }

  /** Returns undefined unless the replica leads a queue's partition. */
  open(replica: Partition): QueuePartition | undefined {
    const known = this.#open.get(replica)
    const isWanted = this.#isQueue(replica.topic) && readerError(replica) === NONE
    if (isWanted && known?.isOpen) return known
    if (isWanted) known?.close()
    else known?.abandon()
    this.#open.delete(replica)
    if (!isWanted || this.#isClosed) return undefined
    const { led, settings } = this.#deps
    const partition = new QueuePartition({
      ...this.#deps,
      replica,
      timers: led.timers,
      probe: led.probe,
      upkeepMs: Math.min(UPKEEP_MS_MAX, settings().number('log.retention.check.interval.ms')),
      settings: () => this.settingsOf(replica.topic),
      watches: this.#watches,
      mayEndJobs: () => this.#mayEndJobs,
      shares: () => this.#sharesOf(replica),
      readers: () => this.#readersOf(replica),
      isRunning: (groupId) => this.#deps.isRunning(groupId, replica.topic),
      onDoubt: () => {
        partition.close()
        this.open(replica)
      },
    })
    this.#open.set(replica, partition)
    return partition
  }

  cancellationsOf(replica: Partition): Cancellations | undefined {
    if (!this.#mayEndJobs) return undefined
    const known = this.#open.get(replica)
    return (known?.isOpen ? known : this.open(replica))?.jobs.endings.cancellations
  }

  get #mayEndJobs(): boolean {
    return levelOfRecords(this.#deps.partitions.image) >= OUTCOMES_LEVEL
  }

  #sharesOf({ topic, topicId, index: partition }: Partition): Map<string, LedPartition> {
    const shares = new Map<string, LedPartition>()
    for (const groupId of [topic, ...this.#groupsOf(topic)]) {
      const led = this.#deps.led.find({ groupId, topicId, partition })
      if (led !== undefined) shares.set(groupId, led)
    }
    return shares
  }

  /** Must be called after each change of the metadata. */
  onMetadata(): void {
    const { image } = this.#deps.partitions
    for (const [replica, { isOpen }] of [...this.#open]) if (!isOpen) this.open(replica)
    for (const [replica, hold] of this.#letterHolds) {
      if (hold.isOpen && this.#keepsLetters(replica.topic)) continue
      hold.close()
      this.#letterHolds.delete(replica)
    }
    if (image.configs === this.#applied?.configs && image.features === this.#applied.features)
      return
    this.#applied = { configs: image.configs, features: image.features }
    for (const replica of [...this.#open.keys()]) this.open(replica)
    for (const { name, partitions } of image.topics.values()) {
      for (const { index } of this.#isQueue(name) ? partitions : []) {
        const replica = this.#deps.partitions.find(name, index)
        if (replica !== undefined) this.open(replica)
      }
    }
  }

  holdOf(topic: string, index: number): RetentionHold | undefined {
    const isHeld = this.#holdsJobs(topic)
    if (!isHeld && !this.#keepsLetters(topic)) return undefined
    const replica = this.#deps.partitions.find(topic, index)
    if (replica === undefined) return FOLLOWING
    const hold = (isHeld ? this.open(replica)?.hold : this.#lettersOf(replica)) ?? FOLLOWING
    return {
      ...hold,
      thinning: this.#finished.thinningOf(replica),
      onHeld: (segments) => {
        hold.onHeld(segments)
        void this.#finished.onHeld(replica, segments)
      },
    }
  }

  async #filterOf(replica: Partition, groupIds: readonly string[]): Promise<JobFilter | undefined> {
    const { topic, topicId, index: partition } = replica
    if (this.#keepsLetters(topic)) return new LetterFilter(this.#letterDeps, replica)
    const groups = new Set([...groupIds, ...this.#groupsOf(topic), topic])
    const keys = Array.from(groups, (groupId) => ({ groupId, topicId, partition }))
    return (await Progress.read(this.#deps.states, keys, true))?.filter
  }

  #holdsJobs(topic: string): boolean {
    return this.#isQueue(topic) && (this.#keepsJobs(topic) || this.#hasTimers(topic))
  }

  /** A dead-letter topic that is itself a queue keeps what its own workers have not finished. */
  #keepsLetters(topic: string): boolean {
    return takesDeadLetters(this.#deps.partitions.image, topic) && !this.#holdsJobs(topic)
  }

  #lettersOf(replica: Partition): DeadLetterHold | undefined {
    const known = this.#letterHolds.get(replica)
    if (known?.isOpen) return known
    known?.close()
    if (this.#isClosed || readerError(replica) !== NONE) return undefined
    const hold = new DeadLetterHold(this.#letterDeps, replica)
    this.#letterHolds.set(replica, hold)
    return hold
  }

  settingsOf(topic: string): QueueSettings {
    return {
      isEnabled: this.#isEnabled(topic),
      keepsJobs: this.#keepsJobs(topic),
      indexedJobsMax: this.#number(topic, 'queue.max.indexed.jobs'),
      holdBytesMax: this.#number(topic, HOLD_BYTES),
      groups: this.#groupsOf(topic),
    }
  }

  async perform(
    request: QueueJobsRequest,
    permissions: ClientPermissions,
  ): Promise<QueueJobsResponse | Failure> {
    const { topic, operations, countedGroup, replayGroup } = request
    const replica = this.#deps.partitions.find(topic, request.partition)
    const absent = operations.map(() => ({ errorCode: NONE, existed: false, offset: -1 }))
    // A worker may not send operations, so it declares its queue with a request for nothing.
    const isEmpty = operations.length === 0 && countedGroup === null && !request.listsSchedules
    const isDeclaration = isEmpty || (operations.length === 1 && operations[0]!.kind === DECLARE)
    if (isDeclaration && replica !== undefined) {
      const failure = await this.#declare(replica, permissions)
      return failure ?? { errorCode: NONE, results: absent, schedules: [] }
    }
    const whyNot = this.#whyNoEnds(request)
    if (whyNot !== undefined) return whyNot
    if (operations[0]?.kind === AWAIT || operations[0]?.kind === OUTCOME) {
      return this.#outcomes(request, replica)
    }
    const errorCode = readerError(replica)
    if (replica === undefined || errorCode !== NONE)
      return { errorCode, message: errorName(errorCode) }
    if (operations[0]?.kind === FINISH && request.topicId !== replica.topicId) {
      return { errorCode: UNKNOWN_TOPIC_ID, message: `Topic ${topic} has been created again.` }
    }
    // Only the groups of a queue skip cancelled jobs.
    const isCancel = operations.some(({ kind }) => kind === CANCEL_KEY)
    if (isCancel && !this.#isEnabled(topic)) return notAQueue(topic)
    if (replayGroup !== null || operations.some(({ kind }) => kind === REPLAY)) {
      const rejection = await this.#whyNoReplay(replica, replayGroup)
      if (rejection !== undefined) return rejection
    }
    const isAdding = operations.some(({ kind }) => kind === ADD || kind === SCHEDULE)
    const failure = isAdding ? await this.#enable(replica, permissions) : undefined
    const partition = this.open(replica)
    // Without the lease, another leader may have newer jobs.
    if (failure === undefined && (!replica.lease.isHeld || (isAdding && !partition))) {
      return NOT_LEADING
    }
    const { config } = replica.log
    const rejections = operations.map(
      (one) => excessOf(one, config.maxMessageBytes) ?? rejectionOf(one, config.recordFilter),
    )
    const valid = operations.filter((_, at) => rejections[at] === undefined)
    const performed =
      failure ?? partition?.whyUnloaded ?? (await partition?.perform(valid)) ?? absent
    if (!Array.isArray(performed)) return performed
    let next = 0
    const results = rejections.map((rejection) => rejection ?? performed[next++]!)
    const jobs = partition?.jobs ?? new Jobs()
    // Keys are part of the records.
    const mayList = request.longestKeys > 0 && permissions.allows('read', 'topic', topic)
    const asked = { ...request, longestKeys: mayList ? request.longestKeys : 0 }
    const counts =
      countedGroup === null ? undefined : await this.#count(replica, jobs, countedGroup, asked)
    if (counts !== undefined && 'message' in counts) return counts
    const listed = request.listsSchedules ? [...jobs.schedules] : []
    const schedules = listed.map(([name, schedule]) => ({ name, ...schedule }))
    return { errorCode: NONE, results, schedules, ...counts }
  }

  /** Checks a request that has any of the operations from CANCEL_JOB on. */
  #whyNoEnds({ topic, operations, workerGroup, watcher }: QueueJobsRequest): Failure | undefined {
    const kind = operations.find((one) => one.kind >= CANCEL_JOB && one.kind <= AWAIT)?.kind
    if (kind === undefined) return undefined
    if (!this.#mayEndJobs) return NOT_FINALIZED
    const isAlone = operations.every((one, at) => one.kind === kind && (kind !== CANCEL_KEY || !at))
    if (!isAlone || watcher.length > ID_LENGTH_MAX) {
      const message = `Operation ${kind} needs a request of its own, and a short watcher name.`
      return { errorCode: INVALID_REQUEST, message }
    }
    const groups = [topic, ...this.#claimantsOf(topic)]
    if (kind !== FINISH || groups.includes(workerGroup ?? '')) return undefined
    const message = `Group ${workerGroup} does not have queue ${topic} in its share.topics.`
    return { errorCode: GROUP_AUTHORIZATION_FAILED, message }
  }

  async #outcomes(
    { topic, operations, watcher }: QueueJobsRequest,
    replica: Partition | undefined,
  ): Promise<QueueJobsResponse | Failure> {
    const empty = { errorCode: NONE, results: [], schedules: [] }
    // A watcher belongs to one topic, whose ACLs have been checked.
    const name = `${topic} ${watcher}`
    if (operations[0]!.kind === AWAIT) {
      return { ...empty, outcomes: await this.#watches.await(name, operations[0]!.delayMs) }
    }
    if (readerError(replica) !== NONE || !replica!.lease.isHeld) return NOT_LEADING
    const partition = this.open(replica!)
    const ids = operations.map(({ id }) => id.slice(0, ID_LENGTH_MAX + 1))
    if (partition === undefined) {
      return { ...empty, outcomes: ids.map((id) => ({ ...unfinished(id), status: UNKNOWN })) }
    }
    const { whyUnloaded, ends } = partition
    return whyUnloaded ?? { ...empty, outcomes: await this.#watches.ask(name, ends, ids) }
  }

  close(): void {
    this.#isClosed = true
    this.#watches.close()
    for (const partition of this.#open.values()) partition.close()
    this.#open.clear()
    for (const hold of this.#letterHolds.values()) hold.close()
  }

  /** A replayed job is a new record, which every share group of the topic would run. */
  async #whyNoReplay(replica: Partition, group: string | null): Promise<Failure | undefined> {
    const { topic, topicId, index: partition } = replica
    if (!this.#isQueue(topic) || replica.log.config.isCompacted) {
      const message = `Topic ${topic} is not a job queue, and only a queue takes records back.`
      return { errorCode: POLICY_VIOLATION, message }
    }
    if (group === null) return undefined
    const others = new Set([topic, ...this.#groupsOf(topic), ...this.#readersOf(replica)])
      .difference(new Set([group, timerGroupOf(topic)]))
      .values()
    // A deleted group keeps its settings, so only its progress shows that a group exists.
    const keys = Array.from(others, (groupId) => ({ groupId, topicId, partition }))
    const progress = await Progress.read(this.#deps.states, keys, true)
    if (progress === undefined) return NO_PROGRESS
    if (!progress.hasGroups) return undefined
    const message = `Queue ${topic} has groups other than ${group}, which would run the jobs again.`
    return { errorCode: POLICY_VIOLATION, message }
  }

  #readersOf(replica: Partition): string[] {
    return [...this.#deps.led.all()].flatMap((one) =>
      one.replica === replica ? one.key.groupId : [],
    )
  }

  async #count(replica: Partition, jobs: Jobs, groupId: string, asked: QueueJobsRequest) {
    const { clock, states } = this.#deps
    const key = { groupId, topicId: replica.topicId, partition: replica.index }
    const progress = await Progress.read(states, [key], true)
    if (progress === undefined) return NO_PROGRESS
    const groups = this.#claimantsOf(replica.topic)
    const inFlight = progress.countInFlight(clock.nowMs())
    // Stored locks expire only once a leader has loaded them, and their worker may be gone.
    const led = inFlight.running > 0 && this.#deps.led.open(key)
    if (typeof led === 'object') led.load()
    // A job that has just become due must be counted before it is replicated.
    const range = [replica.earliestOffset, replica.logEndOffset] as const
    const unfinished = progress.countUnfinished(...range) + progress.waitingCount
    const { countedKey, longestKeys } = asked
    const { endings } = jobs
    const delayed = countedKey
      ? jobs.index.countDelayed(keyIdOf(countedKey))
      : jobs.index.delayedCount
    const source = { clock, replica, progress, endings, led: this.#deps.led.find(key) }
    const queued = unfinished - jobs.countControls(progress, ...range)
    const live = await withoutCancelled(source, { queued, ...inFlight })
    if (typeof live === 'number') return { errorCode: live, message: errorName(live) }
    const counts = {
      ...live,
      delayed,
      hasOtherGroup: !progress.hasGroups && groups.length > 0 && !groups.includes(groupId),
    }
    if (countedKey === null && longestKeys <= 0) return counts
    const keys = await (countedKey
      ? countKey(source, countedKey)
      : longestBacklogs(source, longestKeys))
    return typeof keys === 'number'
      ? { errorCode: keys, message: errorName(keys) }
      : { ...counts, ...keys }
  }

  /** Makes sure that every later leader of the partition will look for its delayed jobs. */
  async #enable(replica: Partition, permissions: ClientPermissions): Promise<Failure | undefined> {
    const { topic } = replica
    const wasEnabled = this.#isEnabled(topic)
    const failure = await this.#declare(replica, permissions)
    if (failure !== undefined || wasEnabled) return failure
    return {
      errorCode: COORDINATOR_LOAD_IN_PROGRESS,
      message: `Topic ${topic} is becoming a queue.`,
    }
  }

  /** Fails unless the topic has `queue.enable=true`, or lacks a value and this can set it. */
  async #declare(
    { topic, log, tier }: Partition,
    permissions: ClientPermissions,
  ): Promise<Failure | undefined> {
    const { partitions, controller } = this.#deps
    if (isInternalTopic(topic) || log.config.isCompacted) {
      const message = `Topic ${topic} is internal or compacted, so it cannot be a job queue.`
      return { errorCode: INVALID_TOPIC_EXCEPTION, message }
    }
    if (this.#isEnabled(topic)) return undefined
    if (tier.isMirroring || overridesOf(partitions.image, RESOURCE.topic, topic).has(ENABLE))
      return notAQueue(topic)
    // A valid claim of a group stands for the consent of the topic's owner.
    const isUser = (['read', 'write'] as const).some((to) => permissions.allows(to, 'topic', topic))
    if (!(isUser && this.#keepsJobs(topic)) && !mayConfigureTopic(permissions, topic))
      return notAQueue(topic)
    const configs = [{ name: ENABLE, configOperation: 0, value: 'true' }]
    const request = {
      resources: [{ resourceType: RESOURCE.topic, resourceName: topic, configs }],
      validateOnly: false,
    }
    const [response] = (await controller.ask(incrementalAlterConfigs, request)).responses
    permissions.noteChange({
      request: 'QueueJobs',
      names: settingNames(request),
      ...outcomeOf(response),
    })
    const { errorCode = REQUEST_TIMED_OUT, errorMessage } = response ?? {}
    if (errorCode === NONE) return undefined
    const reason = errorMessage ?? errorName(errorCode)
    const message = `Cannot set ${ENABLE} for topic ${topic}: ${reason}`
    return { errorCode, message }
  }

  #isQueue(topic: string): boolean {
    const hasShares = (this.#deps.partitions.image.features.get('share.version') ?? 0) > 0
    return hasShares && (this.#isEnabled(topic) || this.#groupsOf(topic).length > 0)
  }

  #isEnabled(topic: string): boolean {
    return isQueue(overridesOf(this.#deps.partitions.image, RESOURCE.topic, topic))
  }

  /**
   * Whether an authorized user has asked retention to keep unfinished jobs. A limit of 0, with
   * which an administrator confirms turning `queue.enable` off, also ends the claims of groups.
   */
  #keepsJobs(topic: string): boolean {
    if (this.#isEnabled(topic)) return true
    return this.#claimantsOf(topic).length > 0 && this.#number(topic, HOLD_BYTES) > 0
  }

  #number(topic: string, name: string): number {
    const { partitions, settings } = this.#deps
    const overrides = overridesOf(partitions.image, RESOURCE.topic, topic)
    return Number(effectiveValue(topicSetting(name)!, overrides, settings()))
  }

  #hasTimers(topic: string): boolean {
    return this.#isEnabled(topic) || this.#groupsOf(topic).includes(timerGroupOf(topic))
  }

  #claimantsOf(topic: string): string[] {
    const { image } = this.#deps.partitions
    return this.#groupsOf(topic).filter(
      (group) => group !== timerGroupOf(topic) && !isDenied(image, group, `retention ${topic}`),
    )
  }

  #groupsOf(topic: string): readonly string[] {
    const { image } = this.#deps.partitions
    if (image.configs !== this.#grouped) this.#groups = groupsByQueue(image)
    this.#grouped = image.configs
    const groups = isInternalTopic(topic) ? [] : (this.#groups.get(topic) ?? [])
    const isDecided = groups.length > 0 && overridesOf(image, RESOURCE.topic, topic).has(ENABLE)
    return isDecided ? groups.filter((group) => group !== timerGroupOf(topic)) : groups
  }
}

/** A job that could be stored while it waits, but not once it is due, would wait forever. */
function excessOf(operation: JobOperation, maxBytes: number): JobResult | undefined {
  const { kind, headers } = operation
  // Encoding is skipped for a job that cannot come close to the limit.
  const isSmall = 4 * sizeOf(operation) + 10 * headers.length + 2000 < maxBytes
  if (isSmall || ![ADD, SCHEDULE].includes(kind)) return undefined
  const sizeBytes = queuedBytesMax(operation, kind === SCHEDULE)
  if (sizeBytes <= maxBytes) return undefined
  const errorMessage = `With its ID, the job has ${sizeBytes} bytes, and the limit is ${maxBytes}.`
  return { errorCode: MESSAGE_TOO_LARGE, errorMessage, existed: false, offset: -1 }
}

/** The leader appends jobs itself, so it must apply the topic's schema validation here. */
function rejectionOf(
  operation: JobOperation,
  filter: RecordFilter | undefined,
): JobResult | undefined {
  if (filter === undefined || ![ADD, SCHEDULE, REPLAY].includes(operation.kind)) return undefined
  const batch = encodeBatch([{ ...operation, timestampMs: 0 }])
  const cursor = new RecordCursor()
  cursor.reset(batch, RECORDS_AT, batch.length)
  cursor.next()
  filter.begin()
  const rejection = filter.check(batch, cursor)
  return (
    rejection && {
      errorCode: rejection.error,
      errorMessage: rejection.message,
      existed: false,
      offset: -1,
    }
  )
}

/** A queue writes to its partition, which a mirrored one does not allow yet. */
function readerError(replica: Partition | undefined): number {
  if (replica === undefined || replica.tier.isMirroring) return NOT_LEADER_OR_FOLLOWER
  return replica.reads.checkReader(-1)
}
