/**
 * Runs many deadlines on one timer, using a min-heap. Postponing a deadline, as every heartbeat
 * does, only writes a field: the entry stays in place until it reaches the top of the heap, and is
 * repositioned then. Deadlines that fall due together, as sessions do after a failover, run in
 * slices.
 *
 * Invariant: an entry's heap key is never later than its deadline, so its position cannot delay it.
 */
import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { SlicedTasks, type Steps } from '../../base/slices.ts'

/**
 * Deadlines that are at least a second away are rounded up to a multiple of this, so that many of
 * them fire together.
 */
const GRAIN_MS = 50
const COARSE_FROM_MS = 1000
const UNSET = -1

/** A reusable task that can be scheduled, postponed and cancelled. Belongs to one Timers. */
export class ScheduledTask {
  readonly run: () => void
  /** The monotonic time at which `run` is due. */
  atMs = UNSET
  /** The heap index and heap key. Only Timers writes them. */
  place = UNSET
  placedMs = 0

  constructor(run: () => void) {
    this.run = run
  }

  get isSet(): boolean {
    return this.atMs !== UNSET
  }
}

export class Timers {
  readonly #clock: Clock
  readonly #slices: SlicedTasks
  readonly #heap: ScheduledTask[] = []
  #timer: Timer | undefined
  #timerMs = 0
  #isClosed = false
  #isRunning = false

  constructor(clock: Clock, slices = new SlicedTasks(clock)) {
    this.#clock = clock
    this.#slices = slices
  }

  /** Number of pending deadlines. */
  get size(): number {
    return this.#heap.length
  }

  /** Runs `deadline.run` once after `delayMs`, replacing any earlier schedule. */
  set(deadline: ScheduledTask, delayMs: number): void {
    assert(delayMs >= 0, 'the delay must not be negative')
    if (this.#isClosed) return
    let atMs = this.#clock.monotonicMs() + delayMs
    if (delayMs >= COARSE_FROM_MS) atMs = Math.ceil(atMs / GRAIN_MS) * GRAIN_MS
    assert(Number.isFinite(atMs), 'the deadline must be finite')
    deadline.atMs = atMs
    if (deadline.place === UNSET) {
      deadline.placedMs = atMs
      this.#heap.push(deadline)
      this.#up(this.#heap.length - 1)
    } else if (atMs < deadline.placedMs) {
      deadline.placedMs = atMs
      this.#up(deadline.place)
    }
    this.#arm()
  }

  cancel(deadline: ScheduledTask): void {
    deadline.atMs = UNSET
    if (deadline.place !== UNSET) this.#remove(deadline)
  }

  /** Cancels all deadlines and ignores later calls to `set`. */
  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#timer = undefined
    for (const deadline of this.#heap) {
      deadline.atMs = UNSET
      deadline.place = UNSET
    }
    this.#heap.length = 0
  }

  #arm(): void {
    if (this.#isRunning || this.#isClosed) return
    const first = this.#heap[0]
    if (first === undefined) return
    if (this.#timer !== undefined) {
      if (this.#timerMs <= first.placedMs) return
      this.#timer.cancel()
    }
    this.#timerMs = first.placedMs
    const delayMs = Math.max(0, first.placedMs - this.#clock.monotonicMs())
    this.#timer = this.#clock.after(delayMs, () => this.#fire())
  }

  #fire(): void {
    this.#timer = undefined
    this.#isRunning = true
    this.#slices.run(this.#runDue())
  }

  *#runDue(): Steps<void> {
    const nowMs = this.#clock.monotonicMs()
    for (let first = this.#heap[0]; first !== undefined; first = this.#heap[0]) {
      if (first.placedMs > nowMs) break
      if (first.atMs > nowMs) {
        first.placedMs = first.atMs
        this.#down(0)
        continue
      }
      assert(first.isSet, 'a task in the heap must be scheduled')
      this.#remove(first)
      first.atMs = UNSET
      first.run()
      yield
    }
    this.#isRunning = false
    this.#arm()
  }

  #remove(deadline: ScheduledTask): void {
    const at = deadline.place
    assert(this.#heap[at] === deadline, 'the heap index of the task must be current')
    assert(
      deadline.placedMs <= deadline.atMs || !deadline.isSet,
      'the heap key must not be later than the deadline',
    )
    const last = this.#heap.pop()!
    deadline.place = UNSET
    if (last === deadline) return
    this.#heap[at] = last
    last.place = at
    this.#up(at)
    this.#down(last.place)
  }

  #up(from: number): void {
    const heap = this.#heap
    const moved = heap[from]!
    let at = from
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (heap[parent]!.placedMs <= moved.placedMs) break
      heap[at] = heap[parent]!
      heap[at]!.place = at
      at = parent
    }
    heap[at] = moved
    moved.place = at
  }

  #down(from: number): void {
    const heap = this.#heap
    const moved = heap[from]!
    let at = from
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && heap[child + 1]!.placedMs < heap[child]!.placedMs) child++
      if (heap[child]!.placedMs >= moved.placedMs) break
      heap[at] = heap[child]!
      heap[at]!.place = at
      at = child
    }
    heap[at] = moved
    moved.place = at
  }
}
