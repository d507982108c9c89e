/**
 * Decides what a task does next. This is the only place where records, closing windows, timers and
 * the results of calls are put in order.
 *
 * Invariant: each stage of a lane does its work in the order of the stamps. Work starts only when
 * no input, no earlier lane and no earlier stage can still produce an earlier stamp from the
 * records that exist. Results that only leave the application are exempt, so that records do not
 * wait for them. No window closes and no timer fires before the horizon has passed it.
 * `LaneProgress` holds how far the lane has come.
 */
import { assert } from '../../../base/assert.ts'
import { Heap } from '../../../base/heap.ts'
import { LaneProgress } from '../time/lane-progress.ts'
import type { Progress } from '../time/reports.ts'
import {
  AFTER_PHASES,
  END,
  earlier,
  isBefore,
  type Moment,
  type ProgressMs,
  passedMs,
  START,
  type Stamp,
  type WallMs,
} from '../time/stamp.ts'
import type { WallClock } from '../time/wall-clock.ts'
import type { OperatorClock } from './clock.ts'
import type { Input } from './input.ts'
import type { Waiting } from './pending-stores.ts'

/** The task that does the work. */
export interface Worker {
  /** Whether more calls may start. */
  hasRoom(): boolean
  /** Whether a record with this place may start before the running calls have ended. */
  mayStart(placeMs: ProgressMs): boolean
  /** Starts the calls that are held back for a batch, because a record waits for them. */
  flush(): void
  /** Processes an input's current record. Returns false if it remains unprocessed. */
  process(input: Input): boolean
  /** Runs work that no current record causes. */
  run(moment: Moment | undefined, work: () => void): void
  /** Called when an operator's time has advanced. */
  onTime(): void
}

export interface LaneDeps {
  readonly wallClock: WallClock
  /** The clock does not advance past this time. */
  readonly untilMs: () => ProgressMs
  /** Called when work waits for other tasks to report on the input that existed at a time. */
  readonly onWanted: (seenMs: WallMs) => void
}

/** Keeps later stages from passing the stamp of a call until it is released. */
export interface Barrier {
  readonly stamp: Stamp
  isReleased: boolean
}

interface Deferred {
  readonly moment: Moment
  readonly work: () => void
}

export class Stage {
  readonly clocks: OperatorClock[] = []
  /** The records that earlier stages have passed on. They never outlast a commit. */
  readonly inbox = new Heap<Deferred>((a, b) => isBefore(a.moment, b.moment))
  readonly #holds = new Heap<Barrier>((a, b) => isBefore(a.stamp, b.stamp))

  hold(stamp: Stamp): Barrier {
    const hold = { stamp, isReleased: false }
    this.#holds.push(hold)
    return hold
  }

  /** The earliest stamp among the running calls. */
  get held(): Stamp {
    while (this.#holds.peek()?.isReleased === true) this.#holds.pop()
    return this.#holds.peek()?.stamp ?? END
  }

  /**
   * Returns the earliest stamp that the stage can still pass on, if it is before `limit`. Results
   * that time causes count only if they are due before `horizon`.
   */
  bound(limit: Stamp, horizon = END): Stamp {
    let bound = earlier(limit, this.held)
    bound = earlier(bound, this.inbox.peek()?.moment ?? END)
    for (const clock of this.clocks) {
      if (clock.plan.isOrdered) bound = earlier(bound, clock.dueBefore(earlier(bound, horizon)))
    }
    return bound
  }
}

type Source = Input | Waiting

const NO_RESULT = { due: END, isCaused: false }

export class Lane {
  readonly inputs: readonly Input[]
  readonly waiting: Waiting[] = []
  readonly #stages = [new Stage()]
  readonly #before: Lane | undefined
  readonly #worker: Worker
  readonly #deps: LaneDeps
  /** The inputs of this lane and of earlier ones that time has to wait for. */
  readonly #timed: readonly Input[]
  readonly #progress = new LaneProgress()
  /** The last horizon before which nothing is due, if no record can make anything due before it. */
  #settledAt: Stamp | undefined
  readonly #nowMs = () => this.#deps.wallClock.nowMs()

  constructor(inputs: readonly Input[], before: Lane | undefined, worker: Worker, deps: LaneDeps) {
    this.inputs = inputs
    this.#before = before
    this.#worker = worker
    this.#deps = deps
    const earlierInputs = before === undefined ? [] : before.#timed
    this.#timed = [...earlierInputs, ...inputs.filter(({ plan }) => plan.isTimed)]
  }

  stage(depth: number): Stage {
    while (this.#stages.length <= depth) this.#stages.push(new Stage())
    return this.#stages[depth]!
  }

  /** The stamp up to which the lane has processed its records. */
  get done(): Stamp {
    return this.#progress.done
  }

  /** The time that the records or the horizon have reached. */
  get passedMs(): ProgressMs {
    return Math.max(this.#progress.horizon.ms, this.#progress.reached.ms)
  }

  get isDrained(): boolean {
    return this.#stages.every(({ inbox }) => inbox.size === 0)
  }

  /** Does one piece of the work that earlier records have left. Returns false if none is ready. */
  finishStep(): boolean {
    for (let depth = this.#stages.length - 1; depth > 0; depth--) {
      if (this.#stepAt(depth)) return true
    }
    const { clocks } = this.#stages[0]!
    // A commit leaves no result behind that belongs before work that it includes.
    const mustFire = this.#stages.length > 1 || clocks.some(({ plan }) => plan.node.calls)
    return mustFire && clocks.some(({ plan }) => plan.isOrdered) && this.#fire(clocks, END)
  }

  /** Does one piece of work. Returns false if nothing can be done now. */
  step(): boolean {
    const source = this.#next()
    if (this.#timed.length > 0) this.#advance(source?.moment)
    const hasRoom = this.#worker.hasRoom()
    if (this.#progress.horizon !== this.#settledAt && this.#stepStages()) return true
    return source !== undefined && hasRoom && this.#start(source)
  }

  /** Processes the earliest record, unless a result that precedes it must wait for time. */
  #start(source: Source): boolean {
    const progress = this.#progress
    const input = 'shift' in source ? source : undefined
    if (input?.plan.isReadAhead === true) return this.#worker.process(input)
    const moment = source.moment!
    if (moment.ms > this.#deps.untilMs() && input?.isOwn === false) return false
    if ('deliver' in source && source.isEarly(moment) && !this.inputs.some(hasRecord)) return false
    if (!this.#worker.mayStart(moment.ms)) return false
    if (this.#settledAt === undefined) {
      const { due, isCaused } = this.#resultBefore(moment)
      if (due !== END) {
        const behind = this.inputs.filter(({ timeMs }) => timeMs < due.ms)
        if (behind.some((one) => one.readOn())) return true
        if (isCaused) this.#worker.flush()
        // Time cannot advance until such a record has gone, so the result has to follow it.
        if (isCaused || !behind.some((one) => one.hidesReports)) return false
      }
      const isNewMs = moment.ms > progress.reached.ms
      const skipped = isNewMs ? this.#nextDue(this.#stages[0]!.clocks, moment) : undefined
      assert(skipped === undefined, 'the results that are due before a record have been emitted')
    }
    progress.start(moment)
    if ('deliver' in source) this.#worker.run(moment, () => source.deliver())
    else if (!this.#worker.process(source)) {
      return source.waitMs > 0 && (this.#next() ?? source) !== source
    }
    if (this.inputs.length === 1 || !this.inputs.some(isWaiting)) progress.finish()
    return true
  }

  #stepStages(): boolean {
    for (let depth = this.#stages.length - 1; depth >= 0; depth--) {
      if (this.#stepAt(depth)) return true
    }
    const { clocks } = this.#stages[0]!
    const isSimple = clocks.every(({ plan }) => !plan.isOrdered && plan.node.calls === undefined)
    if (isSimple && this.#stages.length === 1 && this.#nextDue(clocks, END) === undefined) {
      this.#settledAt = this.#progress.horizon
    }
    return false
  }

  /** Returns the source with the earliest record, unless an earlier one can still arrive. */
  #next(): Source | undefined {
    const { inputs, waiting } = this
    if (inputs.length === 1 && this.#before === undefined) {
      return inputs[0]!.moment === undefined ? this.#blocked() : inputs[0]
    }
    let next: Source | undefined
    let first = END
    for (let at = 0; at < inputs.length + waiting.length; at++) {
      const source = inputs[at] ?? waiting[at - inputs.length]!
      const { moment, waitMs } = source
      if (moment === undefined) continue
      const stamp = waitMs === 0 ? moment : { ms: moment.ms + waitMs, tie: moment.tie }
      if (!isBefore(stamp, first)) continue
      next = source
      first = stamp
    }
    if (next === undefined) return this.#blocked()
    const { seenMs } = next.moment!
    let isReady = this.#before === undefined || !isBefore(this.#before.#passedOn(seenMs), first)
    for (const input of inputs) {
      isReady &&= input.moment !== undefined || !isBefore(input.bound(seenMs), first)
    }
    // Mutation test: streams-skip-merge
    if (isReady) return next
    this.#deps.onWanted(seenMs)
    return undefined
  }

  #blocked(): undefined {
    for (const { buffer } of this.inputs) {
      const { seenMs } = (buffer?.held ?? END) as Partial<Moment>
      if (seenMs !== undefined) this.#deps.onWanted(seenMs)
    }
    return undefined
  }

  /** Returns the earliest stamp that the input which existed at `seenMs` can still bring. */
  #incoming(seenMs: WallMs): Stamp {
    let bound = this.#before === undefined ? END : this.#before.#passedOn(seenMs)
    for (const input of this.inputs) bound = earlier(bound, input.bound(seenMs))
    for (const { moment } of this.waiting) bound = earlier(bound, moment ?? END)
    return bound
  }

  /** Returns the earliest stamp at which the lane can still do work for such input. */
  bound(seenMs: WallMs): Stamp {
    let bound = this.#incoming(seenMs)
    for (const stage of this.#stages) bound = stage.bound(bound)
    return bound
  }

  /** Works like `bound`, for later lanes, which see the rows of a table at their own times. */
  #passedOn(seenMs: WallMs): Stamp {
    for (const input of this.inputs) {
      if (input.plan.isUnordered && input.bound(seenMs) !== END) return START
    }
    return this.bound(seenMs)
  }

  /** Moves the horizon to the time of the inputs, but not past a record that is still to come. */
  #advance(next: Moment | undefined): void {
    let timeMs = this.#deps.untilMs()
    for (const input of this.#timed) timeMs = Math.min(timeMs, input.timeMs)
    if (this.#progress.covers(timeMs)) return
    const seenMs = next?.seenMs ?? this.#progress.aimAt(timeMs, this.#nowMs)
    const wanted = { ms: timeMs, tie: AFTER_PHASES }
    const limit = next ?? this.#incoming(seenMs)
    this.#progress.advance(earlier(wanted, limit), seenMs)
    if (next === undefined && isBefore(limit, wanted)) this.#deps.onWanted(seenMs)
  }

  /**
   * Returns the stamp of an ordered result that precedes a record but must wait for time, or `END`.
   * If a running call can still cause one that the record could bypass, it returns the latest stamp
   * that this can have.
   */
  #resultBefore(moment: Moment): { readonly due: Stamp; readonly isCaused: boolean } {
    const { horizon } = this.#progress
    if (this.#progress.covers(moment.ms) || !isBefore(horizon, moment)) return NO_RESULT
    const limit = earlier(moment, { ms: moment.ms, tie: AFTER_PHASES })
    let due = END
    let canCause = false
    for (let depth = this.#stages.length - 1; depth >= 0; depth--) {
      const { clocks, held } = this.#stages[depth]!
      const isHeld = isBefore(held, limit)
      if (isHeld && canCause) return { due: limit, isCaused: true }
      for (const clock of clocks) {
        if (!clock.plan.isOrdered) continue
        due = earlier(due, clock.dueBefore(limit))
        if (!clock.plan.isBypassed) continue
        if (isHeld && clock.plan.node.calls !== undefined) return { due: limit, isCaused: true }
        canCause = true
      }
    }
    return { due, isCaused: false }
  }

  /** Fires the next results of a stage or takes a record from its inbox, whichever is earlier. */
  #stepAt(depth: number): boolean {
    const { clocks, inbox } = this.#stages[depth]!
    if (clocks.length === 0 && inbox.size === 0) return false
    const { horizon } = this.#progress
    let limit = END
    // A commit needs an empty inbox, so its records never wait for time.
    for (let at = 0; at < depth; at++) limit = this.#stages[at]!.bound(limit, horizon)
    const first = inbox.peek()
    const isReady = first !== undefined && isBefore(first.moment, limit)
    if (isReady) limit = first.moment
    const clock = this.#nextDue(clocks, limit)
    if (clock !== undefined) return this.#fire(clocks, limit)
    const to = earlier(horizon, limit)
    for (const one of clocks) if (one.pass(to)) this.#worker.onTime()
    if (!isReady) return false
    assert(inbox.pop() === first, 'a stage takes its records in the order of their stamps')
    this.#worker.run(first.moment, first.work)
    return true
  }

  #nextDue(clocks: readonly OperatorClock[], limit: Stamp): OperatorClock | undefined {
    let next: OperatorClock | undefined
    limit = earlier(limit, this.#progress.horizon)
    for (const clock of clocks) {
      const due = clock.dueBefore(limit)
      if (due === END) continue
      next = clock
      limit = due
    }
    return next
  }

  #fire(clocks: readonly OperatorClock[], limit: Stamp): boolean {
    const clock = this.#nextDue(clocks, limit)
    if (clock === undefined || !this.#worker.hasRoom()) return false
    const due = clock.dueBefore(END)
    assert(isBefore(due, earlier(limit, this.#progress.horizon)), 'a result is not emitted early')
    this.#worker.run(undefined, () => clock.fire(due, this.#progress.seenMs))
    this.#worker.onTime()
    return true
  }

  /** The latest `seenMs` for which `bound` has its highest value. */
  get asOfMs(): WallMs {
    let asOfMs = this.#before?.asOfMs ?? this.#deps.wallClock.nowMs()
    for (const input of this.inputs) asOfMs = Math.min(asOfMs, input.asOfMs)
    return asOfMs
  }

  /** Returns what the lane reports to the readers of the topics that it writes. */
  progress(): Progress {
    const { asOfMs } = this
    let unfinished = END
    for (const stage of this.#stages) unfinished = stage.bound(unfinished)
    const { horizon, startedTo } = this.#progress
    const isSettled = horizon === this.#settledAt
    assert(
      !isSettled || !this.#nextDue(this.#stages[0]!.clocks, END),
      'a settled lane has none due',
    )
    const waitsMs = this.#timed.map(({ quietMs }) => quietMs ?? Number.NaN)
    const quietMs = Math.max(0, ...waitsMs)
    return {
      timeMs: Math.max(-1, passedMs(earlier(horizon, unfinished), AFTER_PHASES)),
      quietMs: Number.isNaN(quietMs) ? undefined : quietMs,
      done: earlier(startedTo, unfinished),
      next: this.bound(asOfMs),
      asOfMs: Math.max(-1, asOfMs),
    }
  }
}

const hasRecord = (input: Input): boolean => input.moment !== undefined
const isWaiting = (input: Input): boolean => input.isWaiting
