/** Connects the lanes of a task with the other tasks: whom they wait for, and what they report. */
import type { Clock } from '../../../base/clock.ts'
import type { TopicFacts } from '../graph/topics.ts'
import type { Notes, Position } from '../partition.ts'
import { type Highest, higher, NO_TIME } from '../time/feed.ts'
import {
  decodeReports,
  encodeReports,
  type Progress,
  type Report,
  type Reports,
} from '../time/reports.ts'
import { isBefore, type WallMs } from '../time/stamp.ts'
import type { Listener } from '../time/upstream.ts'
import type { Input } from './input.ts'
import { Lane, type LaneDeps, type Worker } from './lane.ts'
import { type Plan, writerName, writerNamesOf } from './plan.ts'

export interface TimeDeps extends LaneDeps {
  readonly clock: Clock
  readonly topics: TopicFacts
  /** Returns the highest time that any partition of a topic is known to have reached. */
  readonly highestOf: (topic: string) => Highest
  /** Returns the latest time as of which some task waits for reports. */
  readonly wantedMs: () => WallMs
}

export interface TopicReport {
  readonly topic: string
  readonly report: Report
}

export class TaskTime implements Listener {
  readonly lanes = new Map<number, Lane>()
  /** Later lanes come first, so that little has to be kept for them. */
  readonly #order: readonly Lane[]
  readonly #plan: Plan
  readonly #inputs: readonly Input[]
  readonly #deps: TimeDeps
  /** The lanes that write to topics of the application, each with its last report. */
  readonly #reported = new Map<Lane, Progress | undefined>()
  #reportedAt = { atMs: -1, wantedMs: -1 }

  constructor(plan: Plan, inputs: readonly Input[], worker: Worker, deps: TimeDeps) {
    this.#plan = plan
    this.#inputs = inputs
    this.#deps = deps
    const numbers = new Set(plan.part.nodes.map((node) => plan.stageOf(node).lane))
    let before: Lane | undefined
    for (const number of [...numbers].sort((a, b) => a - b)) {
      const own = inputs.filter((input) => input.plan.lane === number)
      before = new Lane(own, before, worker, deps)
      this.lanes.set(number, before)
    }
    this.#order = [...this.lanes.values()].reverse()
    for (const node of plan.part.nodes) {
      if (plan.flow.writtenBy(node).length === 0) continue
      this.#reported.set(this.lanes.get(plan.stageOf(node).lane)!, undefined)
    }
    this.tick()
  }

  get isDrained(): boolean {
    return this.#order.every((lane) => lane.isDrained)
  }

  step(): boolean {
    for (const lane of this.#order) if (lane.step()) return true
    return false
  }

  finishStep(): boolean {
    return this.#order.some((lane) => lane.finishStep())
  }

  highest(): Highest {
    let highest = NO_TIME
    for (const input of this.#inputs) {
      if (input.plan.isTimed) highest = higher(highest, { ms: input.highestMs })
    }
    for (const topic of this.#plan.peers) highest = higher(highest, this.#deps.highestOf(topic))
    return highest
  }

  onWanted(wantedMs: WallMs): void {
    this.#deps.onWanted(wantedMs)
  }

  /** Follows added partitions, accounts for inputs without records, and makes a report due. */
  tick(): void {
    const { topics } = this.#deps
    for (const input of this.#inputs) {
      if (input.buffer === undefined) continue
      const names = writerNamesOf(this.#plan, input.topic, (one) => topics.partitionCount(one))
      input.buffer.upstream.expect(names, this)
      input.refresh()
    }
    const highest = this.highest()
    for (const input of this.#inputs) if (input.plan.isTimed) input.tick(highest)
    for (const lane of this.#reported.keys()) this.#reported.set(lane, undefined)
  }

  /** Whether a reader would learn something from a report. */
  get hasNews(): boolean {
    for (const [lane, last] of this.#reported) {
      if (last === undefined) return true
      const { timeMs, done, next, asOfMs } = lane.progress()
      if (timeMs > last.timeMs || isBefore(last.next, next) || isBefore(last.done, done))
        return true
      if (last.asOfMs < this.#deps.wantedMs() && asOfMs > last.asOfMs) return true
    }
    return false
  }

  /**
   * Returns the reports of a commit. Those for repartition topics are written to them. Any other
   * topic has readers that know nothing of reports, so its reports are committed with the offsets.
   */
  takeReports(): { readonly reports: readonly TopicReport[]; readonly notes: Notes } {
    const { flow, part, stageOf } = this.#plan
    if (this.#reported.size === 0) return { reports: [], notes: {} }
    // Tasks that feed each other would otherwise answer each other's reports forever.
    const { hasNews } = this
    if (hasNews) for (const lane of this.#reported.keys()) this.#reported.set(lane, lane.progress())
    const reports: TopicReport[] = []
    const noted = new Map<string, Report>()
    for (const node of part.nodes) {
      const { lane } = stageOf(node)
      for (const topic of flow.writtenBy(node)) {
        const progress = this.#reported.get(this.lanes.get(lane)!)!
        if (node.sink?.isOwn !== true) {
          noted.set(String(lane), { ...progress, writer: String(lane) })
        } else if (hasNews) {
          const writer = writerName(flow, topic, node, this.#inputs[0]!.partition)
          reports.push({ topic, report: { ...progress, writer } })
        }
      }
    }
    if (hasNews)
      this.#reportedAt = { atMs: this.#deps.clock.nowMs(), wantedMs: this.#deps.wantedMs() }
    const tasks = [...noted.values()]
    if (tasks.length === 0) return { reports, notes: {} }
    return { reports, notes: { reports: encodeReports({ ...this.#reportedAt, tasks }) } }
  }
}

/**
 * Returns the reports for a topic from the notes of a task that has this plan. The notes have one
 * report for each lane, so that their size does not depend on the number of topics.
 */
export function notedReports(plan: Plan, position: Position, topic: string): Reports {
  const { flow, part, stageOf } = plan
  const noted = decodeReports(position.reports!)
  const tasks = flow.writers.get(topic)!.flatMap((node) => {
    const report = noted.tasks.find(({ writer }) => writer === String(stageOf(node).lane))
    if (report === undefined || flow.partOf(node) !== part) return []
    return [{ ...report, writer: writerName(flow, topic, node, position.partition) }]
  })
  return { ...noted, tasks }
}
