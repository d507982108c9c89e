/** Waits until the applications have stopped using some topics of a cluster. */
import type { Clock } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import type { MirrorGroup } from '../../base/wire/messages/mirror.ts'
import { lookUpTopics, type TopicOffsets } from '../../libraries/client/admin/mirror.ts'
import { type Duration, durationMs } from '../../libraries/client/options/duration.ts'
import { EXIT } from '../client/session.ts'
import { printStatus } from '../output.ts'
import { activeGroups, readPositions } from './groups.ts'
import { listed, type Side } from './sides.ts'

export const POLL_MS = 500
const REPORT_MS = 2000

export interface QuietOptions {
  readonly quietFor: Duration
  readonly wait: Duration
}

export type Ends = ReadonlyMap<string, TopicOffsets>

export function limitsOf({ quietFor, wait }: QuietOptions) {
  try {
    return { quietMs: durationMs(quietFor), waitMs: durationMs(wait) }
  } catch (error) {
    throw error instanceof UserError ? new UserError(error.message, EXIT.usage) : error
  }
}

/** Returns a function that prints a line if it is new, and the last one is not too recent. */
export function progressPrinter(clock: Clock): (line: string) => void {
  let last = { line: '', atMs: Number.NEGATIVE_INFINITY }
  return (line) => {
    if (line === last.line || clock.monotonicMs() - last.atMs < REPORT_MS) return
    last = { line, atMs: clock.monotonicMs() }
    printStatus(line)
  }
}

export class QuietWatch {
  /** The log end offsets at the last check. A producer with acks=1 may move only these. */
  ends: Ends = new Map()
  /** The positions at the last check. */
  groups: readonly MirrorGroup[] = []
  #hasPositions = false
  readonly #side: Side
  readonly #limits: ReturnType<typeof limitsOf>
  readonly #startedMs: number
  #changedMs: number

  constructor(side: Side, options: QuietOptions) {
    this.#side = side
    this.#limits = limitsOf(options)
    this.#startedMs = this.#changedMs = side.cluster.clock.monotonicMs()
  }

  /**
   * Returns what has to be waited for, or undefined if the topics are quiet. Throws UserError if an
   * application is still active after the time limit.
   */
  async check(names: readonly string[]): Promise<string | undefined> {
    const { requests, cluster, name: side } = this.#side
    const { quietMs } = this.#limits
    const logEnds = () => lookUpTopics(requests, names, { at: 'latest', isLogEnd: true })
    // Without earlier ends, a write between the lookups would pass for an open transaction.
    const earlier = this.ends.size > 0 ? this.ends : await logEnds()
    const stable = await lookUpTopics(requests, names, { at: 'latest', isReadCommitted: true })
    const groups = await activeGroups(requests, new Set(names))
    const replicated = await lookUpTopics(requests, names, { at: 'latest' })
    const ends = await logEnds()
    const nowMs = cluster.clock.monotonicMs()
    const written = differences(ends, earlier)
    const open = written.length > 0 ? [] : differences(replicated, stable)
    const unreplicated = written.length > 0 ? [] : differences(ends, replicated)
    if (written.length > 0 || ends.size > this.ends.size) this.#changedMs = nowMs
    if (written.length === 0 && !this.#hasPositions) {
      this.groups = await readPositions(requests, new Set(names), false)
    }
    this.#hasPositions = written.length === 0
    this.ends = ends
    const obstacles = [
      ...(written.length > 0 ? [`a producer is still writing to ${listed(written)}`] : []),
      ...(open.length > 0 ? [`a transaction is open in ${listed(open)}`] : []),
      ...(unreplicated.length > 0 ? [`records are not replicated in ${listed(unreplicated)}`] : []),
      ...(groups.length > 0 ? [`these groups still have members: ${listed(groups)}`] : []),
    ].join(', and ')
    if (obstacles !== '') return this.#obstructed(obstacles)
    if (nowMs - this.#changedMs >= quietMs) return undefined
    return `checking that nothing is written to ${side} for ${quietMs / 1000} s`
  }

  /** Like `check`, for consumers that commit without joining a group. It takes many requests. */
  async checkPositions(names: readonly string[]): Promise<string | undefined> {
    const before = this.groups
    this.groups = await readPositions(this.#side.requests, new Set(names), true)
    const moved = movedGroups(before, this.groups)
    if (moved.length === 0) return undefined
    this.#changedMs = this.#side.cluster.clock.monotonicMs()
    return this.#obstructed(`these groups are still committing offsets: ${listed(moved)}`)
  }

  #obstructed(obstacles: string): string {
    const { name, cluster } = this.#side
    const text = `in ${name}, ${obstacles}`
    if (cluster.clock.monotonicMs() - this.#startedMs < this.#limits.waitMs) return text
    const advice = 'Stop the applications, and run the command again'
    throw new UserError(`${text}; nothing was changed. ${advice}`, EXIT.timeout)
  }
}

/** Names the partitions of the topics in both maps whose offsets differ. */
export function differences(ends: Ends, others: Ends): string[] {
  return [...ends].flatMap(([name, { offsets }]) =>
    offsets.flatMap((offset, at) => {
      const other = others.get(name)?.offsets
      return other === undefined || (other[at] ?? 0) === offset ? [] : `${name}-${at}`
    }),
  )
}

/** Includes a group that only one list has, as happens for a moment while its coordinator moves. */
export function movedGroups(earlier: readonly MirrorGroup[], later: readonly MirrorGroup[]) {
  const textsOf = (groups: readonly MirrorGroup[]) =>
    new Map(groups.map((group) => [group.groupId, textOf(group)]))
  const [before, after] = [textsOf(earlier), textsOf(later)]
  return [...new Set([...before.keys(), ...after.keys()])].filter(
    (groupId) => before.get(groupId) !== after.get(groupId),
  )
}

function textOf({ topics }: MirrorGroup): string {
  const positions = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partition, offset }) => `${name}-${partition}@${offset}`),
  )
  return positions.sort().join()
}
