/**
 * Reads and replays the dead letters of one topic and group, in a topic that others may use.
 */
import { messageOf, UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'
import { MESSAGE_TOO_LARGE, TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import type { ReplayProgress } from '../../../base/wire/queue/replay-progress.ts'
import { SHARE_TOPICS } from '../../../base/wire/queue/share-topics.ts'
import type { Cluster } from '../cluster.ts'
import { handling } from '../consume/handled-value.ts'
import { hasCode, ProcessingError } from '../errors.ts'
import { type ConsumedRecord, Fetcher } from '../fetcher.ts'
import { between, callback, checkFlags, text } from '../options/values.ts'
import { Producer, sizeOf } from '../producer.ts'
import { NotReadyError, whenReady } from '../topics/codec.ts'
import type { HandlerContext } from '../types.ts'
import {
  DEAD_LETTER_TOPIC,
  deadLetterNamesOf,
  featureLevelOf,
  readQueueSettings,
} from './queue-settings.ts'
import {
  addAgain,
  type DeadLetter,
  expectJob,
  ID_IN_USE,
  type Job,
  type Plan,
  type QueueAccess,
  ReplayMarks,
  ReplayPlanner,
  type Revived,
} from './replay.ts'
import { remoteRequests } from './requests.ts'
import { topicExists } from './setup.ts'
import { internalSourcesIn, isInternalSource, listedOriginOf } from './stream-letters.ts'
import type { ReplayOptions } from './types.ts'
import { isLetterOf } from './verify-letters.ts'

export type ConsumedLetter = DeadLetter<ConsumedRecord>

interface Page {
  readonly partition: number
  readonly letters: readonly ConsumedLetter[]
  readonly marks: ReplayMarks
  /** The offset after this page. */
  readonly nextOffset: number
  /**
   * Returns a function that records the selected letters below `endOffset` as replayed, apart from
   * those in `except`. Throws UserError if that progress is too long to be stored, or, with
   * `keepsReserve`, if it extends the marks and leaves no room to fill the gaps between them.
   */
  prepareMark(
    endOffset: number,
    except?: readonly number[],
    keepsReserve?: boolean,
  ): () => Promise<void>
  /** Returns for how many more letters the progress has room, whichever of them are left out. */
  markableCount(): number
}

interface Replay {
  readonly limit?: number | undefined
  readonly allowsUnverified: boolean
  /** Called for each letter that is not verified, or whose job the queue has not added. */
  onDoubt(plan: Exclude<Plan, { kind: 'verified' }>, letter: ConsumedLetter): void
}

/** How a library turns a record into the arguments of its handlers. */
interface HandlerInput<T, C> {
  decode(record: ConsumedRecord): T
  /** Returns the record's value, or the job. */
  payloadOf(decoded: T): unknown
  contextOf(record: ConsumedRecord): C
}

/** Prepares the call of a handler. It rejects only if no further record could be handled either. */
type Prepare = (record: ConsumedRecord) => Promise<() => Promise<unknown>>

const DUPLICATE = { kind: 'duplicate', doubt: 'has been replayed already' } as const
const ELSEWHERE = { kind: 'rejected', doubt: 'is not of the topic of the handler' } as const
const WAIT_MS = 100
const READ_BYTES = 64 * 1024
/** A larger job is replayed alone, so that it can be sent again without disturbing the order. */
const ALONE_BYTES = 16 * 1024
/** The default of `offset.metadata.max.bytes`. */
const PROGRESS_LENGTH_MAX = 4096
/** Filling a gap can first turn each mark into a range, which is twice as long. */
const UNRESERVED_LENGTH = PROGRESS_LENGTH_MAX / 2

export class DeadLetters {
  readonly topic: string
  readonly #cluster: Cluster
  readonly #source: { readonly queue: string; readonly group: string }
  /** If set, only the letters with this key are selected. */
  readonly #key: Buffer | undefined
  /** If set, only the letters below these offsets are selected, and none of other partitions. */
  readonly #before: ReadonlyMap<number, number> | undefined
  /** If the group is a stream application, its letters from after the input topics. */
  #internal: readonly DeadLetters[] = []

  constructor(
    cluster: Cluster,
    topic: string,
    source: { queue: string; group: string },
    key?: Buffer,
    before?: ReadonlyMap<number, number>,
  ) {
    this.topic = topic
    this.#cluster = cluster
    this.#source = source
    this.#key = key
    this.#before = before
  }

  /** Finds the queue's dead-letter topic. Returns undefined if it has none. */
  static async of(
    cluster: Cluster,
    queue: string,
    options: Pick<ReplayOptions, 'group' | 'deadLetter' | 'key'>,
    before?: ReadonlyMap<number, number>,
  ): Promise<DeadLetters | undefined> {
    const { group = queue } = options
    const key = keyOf(options)
    let names = [options.deadLetter!]
    let [isUnused, isQueue] = [false, false]
    if (options.deadLetter === undefined) {
      const settings = await readQueueSettings(remoteRequests(cluster), { queue, group })
      const stored = settings.get(DEAD_LETTER_TOPIC)
      const { own, prefixed } = deadLetterNamesOf(queue)
      names = stored ? [stored] : [prefixed, own]
      isQueue = Boolean(stored)
      isUnused = settings.has(SHARE_TOPICS) && stored === ''
    }
    // A group without dead letters may have earlier ones, but needs no ACL for them.
    const topic = await firstExisting(cluster, names).catch((error: unknown) => {
      if (!isUnused || !hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) throw error
    })
    if (topic === undefined) return undefined
    const lettersOf = (queue: string) =>
      new DeadLetters(cluster, topic, { queue, group }, key, before)
    const letters = lettersOf(queue)
    if (!isQueue && !isInternalSource({ topic: queue, group }))
      letters.#internal = (await internalSourcesIn(cluster, topic, group)).map(lettersOf)
    return letters
  }

  /**
   * Yields the letters that have not been replayed. Letters that are written meanwhile are left
   * out, because a replayed job may fail again immediately.
   */
  async *pages(limit = Number.POSITIVE_INFINITY): AsyncGenerator<Page> {
    let left = limit
    for (const source of [this, ...this.#internal]) {
      for await (const page of source.#ownPages(left)) {
        left -= page.letters.length
        yield page
      }
    }
  }

  async *#ownPages(limit = Number.POSITIVE_INFINITY): AsyncGenerator<Page> {
    const { topic } = this
    const consumer = new Fetcher(this.#cluster, { startAt: 'earliest', maxWaitMs: WAIT_MS })
    const indexes = (await this.#cluster.topic(topic)).partitions.map((_, index) => index)
    const ends = await Promise.all(indexes.map((index) => consumer.offset(topic, index, 'latest')))
    const source = { topic: this.#source.queue, group: this.#source.group }
    let left = limit
    for (const [partition, latest] of ends.entries()) {
      const end = this.#before ? Math.min(latest, this.#before.get(partition) ?? 0) : latest
      const marks = new ReplayMarks(remoteRequests(this.#cluster), { topic, partition }, source)
      let progress = await marks.read()
      await consumer.assign([{ topic, partition, offset: progress.offset || undefined }])
      /** The first letter that the key does not select. */
      let otherOffset = Number.POSITIVE_INFINITY
      while (left > 0 && consumer.positions()[0]!.offset < end) {
        const polled = await consumer.poll()
        // Another replay may be ahead of this one.
        progress = progress.union(await marks.read())
        const records = polled.filter(
          ({ offset, key }) => offset < end && !progress.has(offset, key),
        )
        const all = records.flatMap((record) => this.#letterOf(record) ?? [])
        const letters = all.filter((one) => this.#selects(one)).slice(0, left)
        otherOffset = Math.min(
          otherOffset,
          all.find((one) => !this.#selects(one))?.record.offset ?? otherOffset,
        )
        left -= letters.length
        const polledTo = Math.min(end, consumer.positions()[0]!.offset)
        const nextOffset = left === 0 ? letters.at(-1)!.record.offset + 1 : polledTo
        const prepareMark: Page['prepareMark'] = (endOffset, except = [], keepsReserve) => {
          const change = this.#changeOf(
            letters,
            Math.min(endOffset, otherOffset),
            endOffset,
            except,
          )
          const next = change(progress)
          const isReserving = keepsReserve && next.endOffset > progress.endOffset
          this.#expectStorable(next, isReserving ? UNRESERVED_LENGTH : PROGRESS_LENGTH_MAX)
          return async () => {
            progress = change(progress.union(await marks.read()))
            await marks.write(progress)
          }
        }
        const markableCount = () => {
          const room = UNRESERVED_LENGTH - progress.toCommit().committedMetadata.length
          // Each letter starts at most one range, and the remainder is for the mark of a key.
          return Math.floor(room / `,${end}-${end}`.length) - 4
        }
        yield { partition, letters, marks, nextOffset, prepareMark, markableCount }
      }
    }
  }

  #selects({ record }: ConsumedLetter): boolean {
    return this.#key === undefined || record.key?.equals(this.#key) === true
  }

  /** Below `allOffset`, every letter is selected. */
  #changeOf(
    letters: Page['letters'],
    allOffset: number,
    endOffset: number,
    except: readonly number[],
  ) {
    const offsets = letters.map(({ record }) => record.offset)
    const kept = new Set(except)
    const later = offsets.filter((one) => one >= allOffset && one < endOffset && !kept.has(one))
    const keyOffset = Math.min((later.at(-1) ?? -1) + 1, ...except.slice(0, 1))
    return (before: ReplayProgress) => {
      let progress = before.withAllBelow(
        allOffset,
        except.filter((one) => one < allOffset),
      )
      if (later.length > 0) progress = progress.withKeyBelow(this.#key!, keyOffset)
      for (const offset of later) if (offset > keyOffset) progress = progress.with(offset)
      return progress
    }
  }

  #expectStorable(progress: ReplayProgress, lengthMax: number): void {
    if (progress.toCommit().committedMetadata.length <= lengthMax) return
    const text = progress.hasKeys
      ? `too many keys have been replayed or discarded ahead of the oldest dead letters in ` +
        `${this.topic}; replay or discard the remaining ones without a key`
      : `too many dead letters in ${this.topic} have been skipped to record any more progress; ` +
        'repeat the replay when the unfinished jobs have run, or discard the oldest dead letters'
    throw new UserError(text, 1, { code: 'conflict' })
  }

  /** Other brokers do not merge marks, so overlapping calls would lose them. */
  async #expectKeyMarks(): Promise<void> {
    if (this.#key === undefined) return
    if (((await featureLevelOf(this.#cluster, 'odradek.version')) ?? 0) >= 6) return
    const text =
      'replaying or discarding by key needs an Odradek cluster at level 6 of odradek.version; ' +
      'leave out the key'
    throw new UserError(text, 1, { code: 'unsupported' })
  }

  async count(): Promise<number> {
    let count = 0
    for await (const { letters } of this.pages()) count += letters.length
    return count
  }

  /** Marks letters as replayed without adding their jobs, and returns how many. */
  async discard(limit?: number): Promise<number> {
    let count = 0
    await this.#expectKeyMarks()
    for await (const { letters, nextOffset, prepareMark } of this.pages(limit)) {
      if (letters.length > 0 || this.#key === undefined) await prepareMark(nextOffset)()
      count += letters.length
    }
    return count
  }

  /**
   * Returns the number of jobs that were added again. The letters of the others stay listed. Throws
   * UserError if the letters are not those of a queue.
   */
  async replay(options: Replay): Promise<number> {
    const { limit = Number.POSITIVE_INFINITY, onDoubt } = options
    await this.#expectKeyMarks()
    const name = this.#source.queue
    const requests = remoteRequests(this.#cluster)
    const planner = await this.#planner(options)
    const produce = producerOf(this.#cluster, name)
    const kept = new Map<number, number[]>()
    let count = 0
    let hasIdInUse = false
    for await (const page of this.pages()) {
      const { partition, letters, nextOffset, prepareMark } = page
      if (letters.length === 0 && this.#key !== undefined) continue
      // Without the permission to record a replay, fail before any job is produced.
      if (kept.size === 0) await prepareMark(0)()
      const except = kept.getOrInsert(partition, [])
      let at = 0
      do {
        // Any of the jobs may find its ID in use, and those that are added must still be marked.
        const roundEnd = Math.min(letters.length, at + Math.max(1, page.markableCount()))
        const jobs: Revived[] = []
        const planned: ConsumedLetter[] = []
        while (at < roundEnd && count + jobs.length < limit) {
          const letter = letters[at++]!
          expectJob(letter, this.topic)
          const plan = await planner.plan(letter)
          if (plan.kind !== 'verified') onDoubt(plan, letter)
          if (plan.job !== undefined) {
            jobs.push({ job: plan.job, letter: letter.record })
            planned.push(letter)
          } else except.push(letter.record.offset)
        }
        const end = letters[at]?.record.offset ?? nextOffset
        // This throws before any job is added if there is no room for the mark.
        prepareMark(end, except, hasIdInUse)
        const mark = async (keptOffsets: readonly number[]) => {
          hasIdInUse ||= keptOffsets.length > 0
          except.push(...keptOffsets)
          except.sort((a, b) => a - b)
          await prepareMark(end, except)()
          return true
        }
        const outcomes = await addAgain(requests, this.#source, jobs, { produce, mark })
        for (const [index, { existed, isIdInUse }] of outcomes.entries()) {
          if (existed) onDoubt(isIdInUse ? ID_IN_USE : DUPLICATE, planned[index]!)
          else count++
        }
      } while (at < letters.length && count < limit)
      if (count === limit) break
    }
    return count
  }

  /**
   * Passes the records to a handler, marks each letter after its call, and returns how many. A
   * letter that fails stays listed, and the first failure is thrown once the others are handled.
   */
  async handle(options: Replay, prepare: Prepare): Promise<number> {
    const planner = await this.#planner(options)
    await this.#expectKeyMarks()
    const kept = new Map<number, number[]>()
    let [calls, count] = [0, 0]
    let failure: { readonly record: ConsumedRecord; readonly cause: unknown } | undefined
    for await (const { partition, letters, marks, nextOffset, prepareMark } of this.#ownPages()) {
      if (letters.length === 0 && this.#key !== undefined) continue
      // Without the permission to record a replay, fail before the handler is called.
      if (!kept.has(partition)) await prepareMark(0)()
      const except = kept.getOrInsert(partition, [])
      let end = nextOffset
      for (const letter of letters) {
        const { offset, key } = letter.record
        // Somebody may have replayed or discarded the letter during the previous call.
        const now = await marks.read()
        const plan: Plan = now.has(offset, key) ? DUPLICATE : await planner.plan(letter)
        if (plan.kind !== 'verified') options.onDoubt(plan, letter)
        if (plan.job === undefined) {
          except.push(offset)
          continue
        }
        const mark = prepareMark(offset + 1, except)
        const { topic, partition: index, offset: original } = letter.origin
        const place = { topic, partition: index, offset: original, timestampMs: plan.timestampMs }
        const record = { ...plan.job, ...place }
        const call = await prepare(record)
        await call().then(
          async () => {
            await mark()
            count++
          },
          (cause: unknown) => {
            except.push(offset)
            failure ??= { record, cause }
          },
        )
        if (++calls !== options.limit) continue
        end = offset + 1
        break
      }
      await prepareMark(end, except)()
      if (calls === options.limit) break
    }
    for (const source of this.#internal) {
      for await (const { letters } of source.#ownPages())
        for (const letter of letters) options.onDoubt(ELSEWHERE, letter)
    }
    if (failure === undefined) return count
    const { record, cause } = failure
    const text =
      `${calls - count} of ${calls} dead letters failed again and stay in ${this.topic}; the ` +
      `first is ${record.topic}-${record.partition} offset ${record.offset}: ${messageOf(cause)}`
    const code = cause instanceof ProcessingError ? cause.code : undefined
    throw new ProcessingError(text, record, cause, code)
  }

  async #planner(options: Replay): Promise<ReplayPlanner> {
    const { queue: topic } = this.#source
    const cluster = this.#cluster
    const partitionCount = (await cluster.topic(topic)).partitions.length
    const queue = { partitionCount, read: readerOf(cluster, topic) }
    return new ReplayPlanner(remoteRequests(cluster), queue, options.allowsUnverified)
  }

  #letterOf(record: ConsumedRecord): ConsumedLetter | undefined {
    const origin = listedOriginOf(record)
    return isLetterOf(origin, this.#source) ? { record, origin } : undefined
  }
}

/** Validates the option `key`. */
export function keyOf({ key }: Pick<ReplayOptions, 'key'>): Buffer | undefined {
  if (key === undefined) return undefined
  if (typeof key === 'string') return Buffer.from(key)
  throw new UserError(`key must be a string, not ${String(key)}`)
}

/** A job may have fitted into its topic only because its producer compressed it. */
function producerOf(cluster: Cluster, topic: string) {
  const plain = new Producer(cluster, { createsTopics: false })
  const compressing = new Producer(cluster, { createsTopics: false, compression: 'gzip' })
  const send = async (jobs: readonly Job[]) => {
    const sent = await plain.send(topic, jobs).catch((error) => {
      if (jobs.length > 1 || !hasCode(error, [MESSAGE_TOO_LARGE])) throw error
      return compressing.send(topic, jobs)
    })
    return sent.map(({ offset }) => offset)
  }
  return async (jobs: readonly Job[]) => {
    const offsets: number[] = []
    while (offsets.length < jobs.length) {
      const rest = jobs.slice(offsets.length)
      const largeAt = rest.findIndex((job) => sizeOf(job) > ALONE_BYTES)
      for (const offset of await send(largeAt === -1 ? rest : rest.slice(0, largeAt || 1)))
        offsets.push(offset)
    }
    return offsets
  }
}

/** Keeps the latest fetch of each partition, because letters mostly name neighbouring jobs. */
function readerOf(cluster: Cluster, topic: string): QueueAccess['read'] {
  const fetched = new Map<string, { from: number; to: number; records: ConsumedRecord[] }>()
  return async ({ partition, offset }, isolation) => {
    const key = `${partition} ${isolation}`
    let last = fetched.get(key)
    if (last === undefined || offset < last.from || offset >= last.to) {
      const options = { maxWaitMs: WAIT_MS, partitionBytes: READ_BYTES, isolation }
      const consumer = new Fetcher(cluster, { ...options, startAt: 'earliest' })
      if (offset >= (await consumer.offset(topic, partition, 'latest'))) return undefined
      await consumer.assign([{ topic, partition, offset }])
      last = { from: offset, to: offset, records: [] }
      while (last.to === offset) {
        last.records = [...(await consumer.poll())]
        last.to = consumer.positions()[0]!.offset
      }
      fetched.set(key, last)
    }
    return last.records.find((one) => one.offset === offset)
  }
}

/** Decodes a failed record, which may be invalid. Rejects if its schema cannot be loaded. */
export async function decodeFailed<T>(decode: () => T): Promise<{ value: T } | { error: unknown }> {
  const attempt = () => {
    try {
      return { value: decode() }
    } catch (error) {
      if (error instanceof NotReadyError) throw error
      return { error }
    }
  }
  const fail = (reason: string) => {
    throw new UserError(`cannot decode the dead letters while ${reason}`, 1, {
      code: 'unreachable',
    })
  }
  return (await whenReady(attempt, () => true, fail))!.value
}

/** Validates the options of a program, and replays. */
export async function replayDeadLetters<T, C>(
  cluster: Cluster,
  queue: string,
  options: ReplayOptions<(value: T, context: C & HandlerContext) => unknown>,
  input: HandlerInput<T, C>,
) {
  checkOptionNames('replayDeadLetters()', options, {
    group: true,
    deadLetter: true,
    key: true,
    limit: true,
    allowUnverified: true,
    handler: true,
  })
  checkFlags(options, 'allowUnverified')
  const { group, deadLetter, limit, handler } = options
  if (handler !== undefined) callback('handler', handler)
  if (group !== undefined) text('group', group)
  if (deadLetter !== undefined) text('deadLetter', deadLetter)
  if (limit !== undefined) between('limit', limit, 1)
  const letters = await DeadLetters.of(cluster, queue, options)
  if (letters === undefined && deadLetter !== undefined) {
    throw new UserError(`dead-letter topic ${deadLetter} does not exist`, 1, { code: 'missing' })
  }
  if (letters === undefined && !(await topicExists(cluster, queue))) {
    throw new UserError(`queue ${queue} does not exist`, 1, { code: 'missing' })
  }
  const counts = { unverified: 0, held: 0, rejected: 0, gone: 0, duplicate: 0, idInUse: 0 }
  const replay: Replay = {
    limit,
    allowsUnverified: options.allowUnverified === true,
    onDoubt: ({ kind }) => counts[kind]++,
  }
  const prepare: Prepare = async (record) => {
    const decoded = await decodeFailed(() => input.decode(record))
    if ('error' in decoded) return () => Promise.reject(decoded.error)
    const { signal } = new AbortController()
    const { value } = decoded
    const call = () => handler!(value, { ...input.contextOf(record), attempt: 1, signal })
    return async () => handling(input.payloadOf(value), call)
  }
  const replayed = await (handler ? letters?.handle(replay, prepare) : letters?.replay(replay))
  const { held, unverified, duplicate: duplicates, ...others } = counts
  return { replayed: replayed ?? 0, duplicates, ...others, unverified: held + unverified }
}

/** Throws if none exists that the user may describe, because another one may have the letters. */
async function firstExisting(cluster: Cluster, names: readonly string[]) {
  let denial: unknown
  for (const name of names) {
    try {
      if (await topicExists(cluster, name)) return name
    } catch (error) {
      if (!hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) throw error
      denial = error
    }
  }
  if (denial !== undefined) throw denial
  return undefined
}
