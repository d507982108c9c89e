/** Finds the dead letters of a share group that have been neither replayed nor discarded. */

import { counted } from '../../base/units.ts'
import type { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import { levelOfRecords } from '../../kafka/metadata/image/features.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { ReplayMarks } from '../../libraries/client/admin/replay.ts'
import { isLetterOf } from '../../libraries/client/admin/verify-letters.ts'
import { originOf } from '../../libraries/client/dead-letters.ts'
import type { LetterRange } from '../api/groups.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { deadLetterTopicOf } from '../cluster/group-queries.ts'
import { findGroup } from '../cluster/groups.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import { HttpError, invalidRequest } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import type { RecordReader } from './record-reader.ts'
import { expectStorable } from './replay.ts'

/** Beyond these limits, every record of a dead-letter partition counts as a failed job. */
const SCANNED = { matchesMax: 10_000, bytesMax: 16 * 1024 * 1024, durationMsMax: 30_000 }

/** The level of `odradek.version` from which coordinators merge the marks of keys. */
const KEY_MARKS_LEVEL = 6
/** Bounds the search for handled letters at the start of a range. */
const CLOSED_RECORDS_MAX = 1000

export interface CountedRange {
  readonly range: LetterRange
  readonly count: number
  /** False if the count includes records that were not read, which may be of other queues. */
  readonly isExact: boolean
}

export class PendingLetters {
  readonly #reader: RecordReader
  readonly #context: ApiContext
  readonly #group: string
  /** If set, only the letters with this key are selected. */
  readonly key: Buffer | undefined

  /** Throws HttpError if the cluster cannot store the marks of a key. */
  constructor(reader: RecordReader, context: ApiContext, group: string, key?: string) {
    if (key !== undefined && levelOfRecords(context.cluster.image) < KEY_MARKS_LEVEL) {
      throw invalidRequest('Selecting jobs by key needs `odradek cluster finalize` first')
    }
    this.key = key === undefined ? undefined : Buffer.from(key)
    this.#reader = reader
    this.#context = context
    this.#group = group
  }

  marksOf(range: Pick<LetterRange, 'queue' | 'topic' | 'partition'>): ReplayMarks {
    const source = { topic: range.queue, group: this.#group }
    return new ReplayMarks(adminRequests(this.#context.cluster), range, source)
  }

  /** Returns null if the group has no dead-letter topic, or the user may not know the progress. */
  async ranges(onlyTopic?: string): Promise<LetterRange[] | null> {
    const { cluster } = this.#context
    const ranges: LetterRange[] = []
    let hasTopic = false
    for (const queue of (await findGroup(cluster, this.#group)).topics) {
      const topic = deadLetterTopicOf(cluster.node, this.#group, cluster.permissions, queue)
      if (topic === null || topic !== (onlyTopic ?? topic)) continue
      hasTopic = true
      if (!cluster.image.topics.has(topic)) continue
      for (const { partition, earliest, latest } of await lookUpRanges(
        adminRequests(cluster),
        topic,
      )) {
        const marks = this.marksOf({ queue, topic, partition })
        if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return null
        const from = Math.max(earliest, (await marks.read()).offset)
        if (from >= latest) continue
        ranges.push({ queue, topic, partition, fromOffset: `${from}`, toOffset: `${latest}` })
      }
    }
    return hasTopic ? ranges : null
  }

  /** Like `ranges`, but throws HttpError instead of returning null. */
  async expectRanges(onlyTopic?: string): Promise<LetterRange[]> {
    const ranges = await this.ranges(onlyTopic)
    if (ranges !== null) return ranges
    const message =
      `Group ${this.#group} has no dead-letter topic, ` +
      "or you may not describe that topic or the group's replay groups"
    throw new HttpError(404, 'NOT_FOUND', message)
  }

  /** Returns the offsets of the first letters of a range, and the offset at which to continue. */
  async first(range: LetterRange, countMax: number, recordsMax = SCANNED.matchesMax) {
    const { queue, topic, partition, fromOffset: offset } = range
    const progress = await this.marksOf(range).read()
    const offsets: number[] = []
    const timesMs: number[] = []
    const end = Number(range.toOffset)
    let next = Number(offset)
    const request = { topic, partitions: [partition], from: 'offset', offset } as const
    const { cursor, failures } = await this.#reader.read(request, this.#context, {
      ...SCANNED,
      matchesMax: Math.min(recordsMax, Math.max(1, end - next)),
      form: 'raw',
      deliver: async (matches) => {
        for (const { raw } of matches) {
          if (offsets.length === countMax) return
          next = raw!.offset + 1
          const isOwn = isLetterOf(originOf(raw!), { queue, group: this.#group })
          if (!isOwn || raw!.offset >= end || progress.has(raw!.offset, raw!.key)) continue
          if (this.key !== undefined && raw!.key?.equals(this.key) !== true) continue
          offsets.push(raw!.offset)
          timesMs.push(raw!.timestampMs)
        }
      },
    })
    if (failures[0] !== undefined) throw new HttpError(503, failures[0].code, failures[0].error)
    const isExhausted = cursor === null && offsets.length < countMax
    return { offsets, timesMs, progress, next: isExhausted ? end : Math.min(next, end) }
  }

  /** Other queues may use the same topic, so only a user who may read it gets an exact count. */
  async count(ranges: readonly LetterRange[]): Promise<CountedRange[]> {
    const { permissions } = this.#context.cluster
    const results: CountedRange[] = []
    for (const range of ranges) {
      const { offsets, next, progress } = permissions.allows('read', 'topic', range.topic)
        ? await this.first(range, Infinity)
        : {
            offsets: [],
            next: Number(range.fromOffset),
            progress: await this.marksOf(range).read(),
          }
      const unread = progress.countOthers(next, Number(range.toOffset))
      const count = offsets.length + unread
      if (count > 0) results.push({ range, count, isExact: unread === 0 })
    }
    return results
  }

  /**
   * Marks the selected letters of the ranges, or only the first offset of each if `isSingle`. A dry
   * run only checks that it could.
   */
  async discard(found: readonly CountedRange[], dryRun: boolean, isSingle = false): Promise<void> {
    const changes: (readonly [ReplayMarks, ReplayProgress])[] = []
    for (const { range } of found) {
      const marks = this.marksOf(range)
      const [before, end] = [await marks.read(), Number(range.toOffset)]
      const below = this.key ? before.withKeyBelow(this.key, end) : before.withAllBelow(end)
      const progress = isSingle ? before.with(Number(range.fromOffset)) : below
      expectStorable(this.#context, marks, progress)
      changes.push([marks, progress])
    }
    if (dryRun) return
    for (const [marks, progress] of changes) await marks.write(progress)
    if (isSingle || this.key) await this.closeGaps(found[0]?.range.topic)
  }

  /** Moves the progress up to the first pending letter of any key, which keeps it small. */
  async closeGaps(topic: string | undefined): Promise<void> {
    const all = new PendingLetters(this.#reader, this.#context, this.#group)
    if (topic === undefined || !this.#context.permissions.allows('read', 'topic', topic)) return
    for (const range of (await all.ranges(topic)) ?? []) {
      const marks = this.marksOf(range)
      if (!this.#context.permissions.allows('read', 'group', marks.groupId)) continue
      const { offsets, next, progress } = await all.first(range, 1, CLOSED_RECORDS_MAX)
      const end = offsets[0] ?? next
      if (end > Number(range.fromOffset)) await marks.write(progress.withAllBelow(end))
    }
  }

  /** Shortens the ranges to the `limit` oldest letters of all partitions together. */
  async oldest(ranges: readonly LetterRange[], limit: number): Promise<CountedRange[]> {
    const heads = []
    for (const range of ranges) heads.push({ range, count: 0, ...(await this.first(range, limit)) })
    for (let left = limit; left > 0; left--) {
      const open = heads.filter(({ offsets, count }) => count < offsets.length)
      if (open.length === 0) break
      const head = open.reduce((a, b) => (b.timesMs[b.count]! < a.timesMs[a.count]! ? b : a))
      // The unread letters of this partition may be older than those left in the others.
      if (++head.count === head.offsets.length && head.next < Number(head.range.toOffset)) break
    }
    return heads
      .filter(({ count }) => count > 0)
      .map(({ range, offsets, count }) => {
        return { range: { ...range, toOffset: `${offsets[count - 1]! + 1}` }, count, isExact: true }
      })
  }
}

export const totalOf = (ranges: readonly CountedRange[]): number =>
  ranges.reduce((sum, { count }) => sum + count, 0)

const isExact = (ranges: readonly CountedRange[]) => ranges.every((one) => one.isExact)

const byQueue = (ranges: readonly CountedRange[]) => [
  ...Map.groupBy(ranges, ({ range }) => range.queue),
]

/** Returns a text such as `2 failed jobs of queue a and up to 5 failed jobs of queue b`. */
export function lettersText(ranges: readonly CountedRange[], key?: string): string {
  const parts = byQueue(ranges).map(([queue, own]) => {
    return `${isExact(own) ? '' : 'up to '}${counted(totalOf(own), 'failed job')} of queue ${queue}`
  })
  const selection = key === undefined ? '' : ` with the key ${JSON.stringify(key)}`
  return (parts.join(' and ') || '0 failed jobs') + selection
}

/** Returns the options with which a command selects the same letters. */
export const selectionOptions = (group: string, key?: string): string[] => [
  `--group=${group}`,
  ...(key === undefined ? [] : [`--key=${key}`]),
]

/** Returns one command for each queue. Its end offsets leave out the jobs that fail later. */
export function lettersCommand(
  cluster: UserCluster,
  verb: 'discard' | 'replay',
  ranges: readonly CountedRange[],
  options: readonly string[],
): string {
  const lines = byQueue(ranges).map(([queue, own]) => {
    const ends = own.map(({ range }) => `${range.partition}:${range.toOffset}`)
    const topic = `--dead-letter=${own[0]!.range.topic}`
    return cluster.command(`queue ${verb}`, [queue], [...options, topic, `--before=${ends.join()}`])
  })
  return lines.join('\n').trim()
}
