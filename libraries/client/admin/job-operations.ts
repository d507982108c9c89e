/**
 * Performs operations of QueueJobs on a whole queue (decision 28). An ID may be in any partition,
 * because it may have come with another key or partition count.
 */

import { UserError } from '../../../base/errors.ts'
import {
  CONCURRENT_TRANSACTIONS,
  INVALID_REQUEST,
  LEADER_NOT_AVAILABLE,
  POLICY_VIOLATION,
  UNSUPPORTED_VERSION,
} from '../../../base/wire/errors.ts'
import {
  ADD,
  CANCEL,
  CANCEL_JOB,
  CLAIM,
  FIND,
  FIND_SCHEDULE,
  FINISH,
  type JobOperation,
  OF_OTHER_SCHEDULE,
  OF_SCHEDULE,
  OPERATIONS_MAX,
  OUTCOMES_LEVEL,
  queueJobs,
  REPLAY,
  SCHEDULE,
  sizeOf,
  tickIdOf,
  UNCLAIM,
  UNKNOWN,
  UNSCHEDULE,
} from '../../../base/wire/messages/1000-queue-jobs.ts'
import type { Infer } from '../../../base/wire/schema.ts'
import { check, hasCode, KafkaError } from '../errors.ts'
import { partitionForKey } from '../partitioner.ts'
import { isTransient } from '../retry.ts'
import type { AdminRequests } from './requests.ts'

export interface JobOutcome {
  readonly partition: number
  readonly offset: number
  readonly existed: boolean
  /** True if the job that existed has the operation's token. */
  readonly isSameJob?: boolean
  /** The numbers of waiting and of running jobs that a cancellation has ended. */
  readonly removed?: number
  readonly aborted?: number
}

export interface JobCall {
  /** Without a `home`, a new job goes by its key or ID, and a removal goes to all partitions. */
  readonly operation: JobOperation
  /** False if the ID is unique, so that no other partition can have it. */
  readonly mayExist: boolean
}

type Outcomes = (JobOutcome | Error)[]

export interface JobPartitions {
  readonly count: number
  /** Sends operations to a partition's leader, again after temporary errors. */
  send(partition: number, operations: JobOperation[]): Promise<Outcomes>
}

export const BLANK: Omit<JobOperation, 'kind' | 'id'> = {
  token: 0,
  home: -1,
  delayMs: 0,
  runAtMs: 0,
  cron: '',
  timeZone: '',
  everyMs: 0,
  key: null,
  value: null,
  headers: [],
  offset: -1,
  status: UNKNOWN,
  isPreview: false,
}

const ROUND_BYTES = 1024 * 1024

/** Returns how many of the first calls one `performJobs` can take. */
export function roundSize(calls: readonly JobCall[]): number {
  const { kind } = calls[0]!.operation
  let count = 0
  for (let bytes = 0; count < OPERATIONS_MAX; count++) {
    const operation = calls[count]?.operation
    if (operation?.kind !== kind) break
    bytes += sizeOf(operation)
    // A large one goes alone, so that it also fails alone.
    if (bytes > ROUND_BYTES && count > 0) break
    // The next schedule may have the same ID, and must then find this one.
    if (sharedIdOf(operation) !== undefined) return count + 1
  }
  return count
}

/** Throws the error of the request, or a temporary one of an operation if all can be repeated. */
export function outcomesOf(
  { topic, partition }: { readonly topic: string; readonly partition: number },
  operations: readonly JobOperation[],
  { errorCode, errorMessage, results }: Infer<typeof queueJobs.response>,
): Outcomes {
  const what = `${topic}-${partition}`
  check(errorCode, errorMessage ?? what)
  const errors = results.map((one) =>
    one.errorCode === 0 ? undefined : new KafkaError(one.errorCode, one.errorMessage ?? what),
  )
  // The token of a job makes it safe to repeat those that succeeded.
  if ([ADD, REPLAY, FINISH].includes(operations[0]!.kind) || errors.every(Boolean)) {
    for (const error of errors) if (isTransient(error)) throw error
  }
  return results.map(
    ({ existed, offset, isSameJob, removed, aborted }, at) =>
      errors[at] ?? { partition, offset, existed, isSameJob, removed, aborted },
  )
}

interface PerformOptions {
  readonly isTolerated?: (error: Error) => boolean
  /** The share group whose dead letters the calls replay. */
  readonly replayGroup?: string
}

/** The leader takes no dead letter of the group back. */
export class ReplayRejectedError extends Error {}

/** Performs any number of calls. A tolerated error gives undefined, and any other is thrown. */
export async function performAll(
  requests: AdminRequests,
  topic: string,
  calls: readonly JobCall[],
  { isTolerated = () => false, replayGroup }: PerformOptions = {},
): Promise<(JobOutcome | undefined)[]> {
  const leaders = () => requests.leaders(topic)
  const send: JobPartitions['send'] = (partition, operations) =>
    requests.retried(async () => {
      const nodeId = (await leaders())[partition] ?? -1
      if (nodeId < 0) check(LEADER_NOT_AVAILABLE, `${topic}-${partition}`)
      const body = { topic, partition, operations, replayGroup: replayGroup ?? null }
      const sent = await requests.send({ to: { nodeId }, api: queueJobs, body, isChange: true })
      if (replayGroup !== undefined && sent.errorCode === POLICY_VIOLATION)
        throw new ReplayRejectedError(sent.errorMessage ?? '')
      return outcomesOf(body, operations, sent)
    })
  const outcomes: (JobOutcome | undefined)[] = []
  while (outcomes.length < calls.length) {
    const rest = calls.slice(outcomes.length, outcomes.length + OPERATIONS_MAX)
    const round = rest.slice(0, roundSize(rest))
    const perform = async () => performJobs({ count: (await leaders()).length, send }, round)
    for (const outcome of await requests.retried(perform)) {
      if (outcome instanceof Error && !isTolerated(outcome)) throw outcome
      outcomes.push(outcome instanceof Error ? undefined : outcome)
    }
  }
  return outcomes
}

/**
 * Performs calls of one kind. Throws a temporary error, before any has taken effect, if another
 * client is adding one of the IDs to a different partition.
 */
export async function performJobs(queue: JobPartitions, calls: readonly JobCall[]) {
  const { kind } = calls[0]!.operation
  if (kind === CANCEL_JOB) return cancelAll(queue, calls)
  if (![ADD, REPLAY, SCHEDULE].includes(kind)) return askAll(queue, calls, kind)
  const homes = new Map<string, number>()
  for (const { operation } of calls) {
    const { id, home } = operation
    const placing = placingOf(operation) ?? Buffer.from(id)
    if (!homes.has(id)) homes.set(id, home >= 0 ? home : partitionForKey(placing, queue.count))
  }
  const shared = queue.count > 1 ? calls.filter(({ mayExist }) => mayExist) : []
  const claim = (kind: number, idOf: (operation: JobOperation) => string | undefined) => {
    const claims = new Map(
      shared.flatMap((call) => {
        const [id, { token }] = [idOf(call.operation), call.operation]
        if (id === undefined) return []
        const operation = { ...BLANK, kind, id, token, home: homes.get(call.operation.id)! }
        return [[call, { operation, judge: partitionForKey(Buffer.from(id), queue.count) }]]
      }),
    )
    return sendAll(queue, [...claims.keys()], (call, partition) => {
      const { operation, judge } = claims.get(call)!
      return judge === partition ? operation : undefined
    })
  }
  const ownIdOf = ({ id }: JobOperation) => id
  const claims = await claim(CLAIM, ownIdOf)
  try {
    for (const [call, outcome] of [...claims, ...(await claim(CLAIM, sharedIdOf))]) {
      if (outcome instanceof Error) claims.set(call, outcome)
      if (outcome instanceof Error || !outcome.existed) continue
      const text = `another client is adding a job with the ID ${call.operation.id}`
      throw new KafkaError(CONCURRENT_TRANSACTIONS, text)
    }
    const lookup = kind === SCHEDULE ? FIND_SCHEDULE : FIND
    const claimed = shared.filter((call) => !(claims.get(call) instanceof Error))
    const asked = await sendAll(queue, claimed, ({ operation: { id, token } }, partition) =>
      homes.get(id) === partition ? undefined : { ...BLANK, kind: lookup, id, token },
    )
    await keepWithTicks(queue, homes, asked)
    const sent = await sendAll(queue, calls, (call, partition) => {
      const other = asked.get(call) ?? claims.get(call)
      if (other instanceof Error || (other?.existed && kind !== SCHEDULE)) return undefined
      const stays = other?.existed && placingOf(call.operation) === undefined
      const home = stays ? other.partition : homes.get(call.operation.id)
      return home === partition ? call.operation : undefined
    })
    if (kind === SCHEDULE) await removeMoved(queue, asked, sent)
    return calls.map((call) => sent.get(call) ?? asked.get(call) ?? claims.get(call)!)
  } finally {
    await Promise.all([claim(UNCLAIM, ownIdOf), claim(UNCLAIM, sharedIdOf)])
  }
}

/** Sends the calls, as operations of this kind, to their homes or else to all partitions. */
async function askAll(queue: JobPartitions, calls: readonly JobCall[], kind: number) {
  const results = await sendAll(queue, calls, ({ operation }, partition) =>
    operation.home < 0 || operation.home === partition ? { ...operation, kind } : undefined,
  )
  return calls.map((call) => results.get(call)!)
}

/** Whether a broker has rejected an operation because its release or its level lacks it. */
export const isNotFinalized = (error: unknown): boolean =>
  hasCode(error, [INVALID_REQUEST, UNSUPPORTED_VERSION])

export function notFinalized(what: string, cause?: unknown): UserError {
  const text =
    `${what} needs an Odradek cluster at level ${OUTCOMES_LEVEL} of odradek.version; ` +
    'if yours is older, upgrade all nodes and run: npx odradek cluster finalize'
  return new UserError(text, 1, { code: 'unsupported', cause })
}

/** Below OUTCOMES_LEVEL, a cluster can cancel only a delayed job. */
async function cancelAll(queue: JobPartitions, calls: readonly JobCall[]): Promise<Outcomes> {
  const results = await askAll(queue, calls, CANCEL_JOB)
  if (!results.every(isNotFinalized) || calls[0]!.operation.isPreview) return results
  const removed = await askAll(queue, calls, CANCEL)
  const left = await askAll(queue, calls, FIND)
  return removed.map((one, at) => {
    const found = left[at]!
    if (one instanceof Error) return one
    if (one.existed) return { ...one, removed: 1 }
    if (found instanceof Error || !found.existed) return found
    return notFinalized('cancelling a job that is due', results[at])
  })
}

/** Returns the ID of a schedule's ticks, if they all have the same. */
function sharedIdOf(operation: JobOperation): string | undefined {
  return operation.kind === SCHEDULE ? tickIdOf(operation) : undefined
}

/** The ticks of a schedule go to the partition of the jobs that have their key or their ID. */
function placingOf(operation: JobOperation): Buffer | undefined {
  const tickId = sharedIdOf(operation)
  return operation.key ?? (tickId === undefined ? undefined : Buffer.from(tickId))
}

/**
 * A leader sees only its own jobs when it decides a tick, so all jobs and schedules with the ID of
 * a schedule's ticks must be in one partition. This moves or rejects those that would not be.
 */
async function keepWithTicks(
  queue: JobPartitions,
  homes: Map<string, number>,
  asked: Map<JobCall, JobOutcome | Error>,
): Promise<void> {
  const schedules = [...asked.keys()].filter(({ operation }) => operation.kind === SCHEDULE)
  const ofTicks = await sendAll(queue, schedules, ({ operation }, partition) => {
    const id = tickIdOf(operation)
    return id === undefined || homes.get(operation.id) === partition
      ? undefined
      : { ...BLANK, kind: FIND, id, key: Buffer.from(operation.id) }
  })
  for (const [call, found] of asked) {
    const { kind, id, key } = call.operation
    const other = kind === SCHEDULE ? ofTicks.get(call) : found
    if (other instanceof Error) asked.set(call, other)
    if (other === undefined || other instanceof Error || found instanceof Error) continue
    const isItself = kind === SCHEDULE && found.existed && found.partition === other.partition
    const isOfSchedule =
      other.offset === OF_OTHER_SCHEDULE || (other.offset === OF_SCHEDULE && !isItself)
    if (!(other.existed ? kind === SCHEDULE : isOfSchedule)) continue
    if (key === null && (kind !== SCHEDULE || isItself)) homes.set(id, other.partition)
    else {
      const holder = other.existed ? 'an unfinished job' : 'a schedule'
      const remedy = other.existed ? 'let the job finish' : 'unschedule it'
      const text =
        `${holder} has the ID ${tickIdOf(call.operation) ?? id} in the partition of another key; ` +
        `use the same key, or ${remedy} first`
      asked.set(call, new KafkaError(POLICY_VIOLATION, text))
    }
  }
}

/** Removes schedules from their old partitions, now that their new ones have them. */
async function removeMoved(
  queue: JobPartitions,
  found: ReadonlyMap<JobCall, JobOutcome | Error>,
  sent: Map<JobCall, JobOutcome | Error>,
): Promise<void> {
  const partitionIn = (outcome?: JobOutcome | Error) =>
    outcome instanceof Error ? undefined : outcome?.partition
  const homes = new Map([...sent].map(([call, one]) => [call.operation.id, partitionIn(one)]))
  const moved = [...found].flatMap(([call, one]) =>
    !(one instanceof Error) && one.existed ? call : [],
  )
  const removed = await sendAll(queue, moved, ({ operation: { id } }, partition) =>
    (homes.get(id) ?? partition) === partition ? undefined : { ...BLANK, kind: UNSCHEDULE, id },
  )
  for (const [call, outcome] of removed) if (outcome instanceof Error) sent.set(call, outcome)
}

/** Returns each call's outcome: from a partition that had its ID, or else any error. */
async function sendAll(
  queue: JobPartitions,
  calls: readonly JobCall[],
  operationFor: (call: JobCall, partition: number) => JobOperation | undefined,
): Promise<Map<JobCall, JobOutcome | Error>> {
  const results = new Map<JobCall, JobOutcome | Error>()
  const rank = (one: JobOutcome | Error | undefined) =>
    one instanceof Error
      ? 3
      : one === undefined
        ? 0
        : one.existed
          ? 4
          : one.offset <= OF_SCHEDULE
            ? 2
            : 1
  const sendTo = async (partition: number) => {
    const own = calls.map((call) => ({ call, operation: operationFor(call, partition) }))
    const sent = own.filter(({ operation }) => operation !== undefined)
    if (sent.length === 0) return
    const operations = sent.map(({ operation }) => operation!)
    const outcomes = await sendUntilDecided(queue, partition, operations)
    for (const [at, { call }] of sent.entries()) {
      if (rank(outcomes[at]) > rank(results.get(call))) results.set(call, outcomes[at]!)
    }
  }
  await Promise.all(Array.from({ length: queue.count }, (_, partition) => sendTo(partition)))
  return results
}

/** Repeats the operations that failed temporarily while others in their request succeeded. */
async function sendUntilDecided(
  queue: JobPartitions,
  partition: number,
  operations: JobOperation[],
): Promise<Outcomes> {
  let outcomes: Outcomes
  try {
    outcomes = await queue.send(partition, operations)
  } catch (error) {
    return operations.map(() => error as Error)
  }
  // An operation must not take effect after a later one with the same ID.
  const isOvertaken = (at: number) =>
    operations.some(
      ({ id }, later) =>
        later > at && id === operations[at]!.id && !(outcomes[later] instanceof Error),
    )
  const failed = [...outcomes.keys()].filter((at) => isTransient(outcomes[at]) && !isOvertaken(at))
  if (failed.length === 0 || failed.length === operations.length) return outcomes
  const again = await sendUntilDecided(
    queue,
    partition,
    failed.map((at) => operations[at]!),
  )
  for (const [index, at] of failed.entries()) outcomes[at] = again[index]!
  return outcomes
}

export function contentsOf(record: {
  readonly key?: Uint8Array | null | undefined
  readonly value: Uint8Array | null
  readonly headers?:
    | readonly { readonly key: string; readonly value: Uint8Array | null }[]
    | undefined
}): Pick<JobOperation, 'key' | 'value' | 'headers'> {
  const { key, value, headers = [] } = record
  const bufferOf = (bytes: Uint8Array | null | undefined) =>
    bytes == null ? null : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  const named = headers.map((one) => ({ key: one.key, value: bufferOf(one.value) }))
  return { key: bufferOf(key), value: bufferOf(value), headers: named }
}
