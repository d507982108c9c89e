/**
 * The clients that wait for outcomes on this node. OUTCOME notes a client's interest in an
 * unfinished job, and AWAIT responds when any such job has ended.
 *
 * Nothing here is stored, and a watch may be dropped at any time, because clients ask again.
 */
import type { Clock } from '../../../../base/clock.ts'
import {
  type JobStatus,
  OPERATIONS_MAX,
  UNFINISHED,
} from '../../../../base/wire/messages/1000-queue-jobs.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'

/** A partition of a queue. */
export interface OutcomeSource {
  /** Returns a status for each ID, or undefined if it did not fit into the response. */
  readOutcomes(ids: readonly string[]): Promise<(JobStatus | undefined)[]>
  hasEnded(id: string): boolean
}

interface Watcher {
  /** The jobs to report in the next response to AWAIT. */
  readonly due: Map<OutcomeSource, Set<string>>
  wake: (() => void) | undefined
  untilMs: number
}

/** A watch ends after this time, unless it is renewed. */
const WATCH_MS = 10_000
const WAIT_MS_MAX = 5000
const WATCHERS_MAX = 10_000
const WATCHES_MAX = 100_000

export const unfinished = (id: string): JobStatus => ({
  id,
  partition: -1,
  offset: -1,
  status: UNFINISHED,
  endedMs: 0,
  value: null,
})

export class OutcomeWatches {
  readonly #clock: Clock
  readonly #timers: Timers
  readonly #watchers = new Map<string, Watcher>()
  /** For each ID, its watchers and when their watches end. */
  readonly #watches = new Map<OutcomeSource, Map<string, Map<Watcher, number>>>()
  readonly #expiry = new ScheduledTask(() => this.#expire())
  #count = 0

  constructor(clock: Clock, timers: Timers) {
    this.#clock = clock
    this.#timers = timers
  }

  /** Returns the status of each job, and watches the unfinished ones. */
  async ask(name: string, source: OutcomeSource, ids: readonly string[]): Promise<JobStatus[]> {
    const watcher = this.#watcherOf(name)
    // A job can end during the read.
    for (const id of ids) if (watcher !== undefined) this.#watch(watcher, source, id)
    return (await source.readOutcomes(ids)).map((found, at) => {
      const id = ids[at]!
      if (watcher !== undefined && found?.status !== UNFINISHED) this.#unwatch(watcher, source, id)
      if (watcher !== undefined && found === undefined) report(watcher, source, id)
      return found ?? unfinished(id)
    })
  }

  /** Waits for watched jobs. The client must ask again about one that has no outcome here. */
  async await(name: string, waitMs: number): Promise<JobStatus[]> {
    const watcher = this.#watcherOf(name)
    watcher?.wake?.()
    if (!watcher?.due.size) {
      await new Promise<void>((resolve) => {
        const wake = () => {
          this.#timers.cancel(timeout)
          if (watcher?.wake === wake) watcher.wake = undefined
          resolve()
        }
        const timeout = new ScheduledTask(wake)
        this.#timers.set(timeout, Math.max(0, Math.min(waitMs, WAIT_MS_MAX)))
        if (watcher !== undefined) watcher.wake = wake
      })
    }
    const statuses: JobStatus[] = []
    for (const [source, due] of [...(watcher?.due ?? [])]) {
      const ids = due.values().take(OPERATIONS_MAX).toArray()
      for (const id of ids) due.delete(id)
      if (due.size === 0) watcher!.due.delete(source)
      const found = await source.readOutcomes(ids)
      for (const [at, status] of found.entries()) {
        if (status === undefined) report(watcher!, source, ids[at]!)
        else statuses.push(status)
      }
      if (found.includes(undefined) || statuses.length >= OPERATIONS_MAX) break
    }
    return statuses
  }

  /** Called once ends are replicated. Without IDs, any job of the source may have ended. */
  onEnded(source: OutcomeSource, ids?: readonly string[]): void {
    const byId = this.#watches.get(source)
    if (byId === undefined) return
    for (const id of ids ?? byId.keys().filter((one) => source.hasEnded(one))) {
      for (const watcher of byId.get(id)?.keys() ?? []) {
        this.#unwatch(watcher, source, id)
        report(watcher, source, id)
      }
    }
  }

  /** Sends the watchers to the next leader. */
  onClosed(source: OutcomeSource): void {
    this.onEnded(source, [...(this.#watches.get(source)?.keys() ?? [])])
    this.#watches.delete(source)
  }

  close(): void {
    this.#timers.cancel(this.#expiry)
    for (const { wake } of this.#watchers.values()) wake?.()
  }

  /** Returns undefined if there are too many. */
  #watcherOf(name: string): Watcher | undefined {
    if (!this.#watchers.has(name) && this.#watchers.size >= WATCHERS_MAX) return undefined
    const watcher = this.#watchers.getOrInsertComputed(name, () => {
      return { due: new Map(), wake: undefined, untilMs: 0 }
    })
    watcher.untilMs = this.#clock.monotonicMs() + WATCH_MS
    if (!this.#expiry.isSet) this.#timers.set(this.#expiry, WATCH_MS)
    return watcher
  }

  #watch(watcher: Watcher, source: OutcomeSource, id: string): void {
    const byId = this.#watches.getOrInsertComputed(source, () => new Map())
    if (!byId.get(id)?.has(watcher)) {
      if (this.#count >= WATCHES_MAX) return
      this.#count++
    }
    byId.getOrInsertComputed(id, () => new Map()).set(watcher, watcher.untilMs)
  }

  #unwatch(watcher: Watcher, source: OutcomeSource, id: string): void {
    const byId = this.#watches.get(source)
    const watchers = byId?.get(id)
    if (watchers?.delete(watcher)) this.#count--
    if (watchers?.size === 0) byId!.delete(id)
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [source, byId] of this.#watches) {
      for (const [id, watchers] of byId) {
        for (const [one, untilMs] of watchers) if (untilMs <= nowMs) this.#unwatch(one, source, id)
      }
      if (byId.size === 0) this.#watches.delete(source)
    }
    for (const [name, { untilMs }] of this.#watchers) {
      if (untilMs <= nowMs) this.#watchers.delete(name)
    }
    if (this.#watchers.size > 0) this.#timers.set(this.#expiry, WATCH_MS)
  }
}

function report(watcher: Watcher, source: OutcomeSource, id: string): void {
  watcher.due.getOrInsertComputed(source, () => new Set()).add(id)
  watcher.wake?.()
}
