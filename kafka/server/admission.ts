/**
 * Decides when requests may start, so that work that cannot start stays in the client's socket
 * (decision 48). One budget covers the credit of large requests, from before their body is read
 * until they are appended, and the event loop's work in the present turn.
 *
 * Requests wait in order, in one lane for each power of two of their cost. Cheaper lanes go first,
 * and every lane may use a small share even when the others have used up the budget.
 */
import type { Clock } from '../../base/clock.ts'
import type { SocketThread } from '../../base/network.ts'
import type { MemoryAccountant } from './memory.ts'

/** A request of this size needs credit. It is the size of a full TLS record. */
export const LARGE_BYTES = 16 * 1024
/** The budget has this much for each thread. Shorter turns cost more CPU per byte. */
export const THREAD_BYTES = 1024 * 1024
export const SHARE_BYTES = 128 * 1024
/** The number of powers of two that costs are sorted into, from 1 KiB. */
const POWERS = 23

export interface Applicant {
  /** True while its cost is only a guess. Such applicants have lanes of their own. */
  readonly isNew: boolean
  readonly thread?: SocketThread | undefined
  /** Called between turns, when the applicant has its credit or may do its work. */
  onAdmitted(): void
}

export interface Claim {
  /** A `lapsed` request has not arrived within its turn, and is read on without credit. */
  state: 'waiting' | 'reading' | 'lapsed' | 'received' | 'released'
  creditBytes: number
  askedMs: number
  readonly sizeBytes: number
  readonly lane: Lane
  readonly applicant: Applicant
}

class Lane {
  creditBytes = 0
  workBytes = 0
  readonly waiting = new Set<Claim>()
  /** The applicants that await a turn of the event loop. */
  readonly deferred = new Set<Applicant>()
}

export interface AdmissionDeps {
  readonly clock: Pick<Clock, 'soon' | 'monotonicMs'>
  /** While it is exhausted, no credit lapses, and no large request is read without credit. */
  readonly memory: Pick<MemoryAccountant, 'isExhausted' | 'wait'>
  budgetBytes(): number
  onGranted(waitedMs: number): void
}

export class AdmissionQueue {
  readonly #deps: AdmissionDeps
  readonly #lanes = Array.from({ length: 2 * POWERS }, () => new Lane())
  readonly #reading = new Set<Claim>()
  #creditBytes = 0
  #workBytes = 0
  /** May do one request ahead of the others that are deferred. */
  #called: Applicant | undefined
  #isScheduled = false

  constructor(deps: AdmissionDeps) {
    this.#deps = deps
  }

  get waitingCount(): number {
    return this.#lanes.reduce((sum, lane) => sum + lane.waiting.size + lane.deferred.size, 0)
  }

  claim(applicant: Applicant, sizeBytes: number, costBytes: number): Claim {
    const lane = this.#laneOf(applicant, costBytes)
    return this.#ask({ state: 'waiting', creditBytes: 0, askedMs: 0, sizeBytes, lane, applicant })
  }

  /** Returns false if the rest of the request must not be read until `onAdmitted`. */
  mayRead(claim: Claim): boolean {
    if (claim.state === 'lapsed' && this.#deps.memory.isExhausted) this.#ask(claim)
    if (claim.state === 'reading') this.#schedule()
    return claim.state !== 'waiting'
  }

  /** A complete request has credit even if it had lapsed, but occupies only one thread. */
  onReceived(claim: Claim): void {
    const bytesMax = this.#deps.memory.isExhausted ? Infinity : THREAD_BYTES
    this.#enter(claim, 'received', Math.min(claim.sizeBytes, bytesMax))
  }

  release(claim: Claim | undefined): void {
    if (claim !== undefined) this.#enter(claim, 'released', 0)
  }

  /** Returns false if the event loop must not handle the request until `onAdmitted`. */
  mayWork(applicant: Applicant, costBytes: number): boolean {
    const lane = this.#laneOf(applicant, costBytes)
    const isNext = lane.deferred.size === 0 || this.#called === applicant
    this.#called = undefined
    if (isNext && this.#hasRoom(lane.workBytes, this.#workBytes)) return true
    lane.deferred.add(applicant)
    return false
  }

  /** Counts the actual work for a request that was expected to cost `costBytes`. */
  onWork(applicant: Applicant, costBytes: number, workBytes: number): void {
    this.#laneOf(applicant, costBytes).workBytes += workBytes
    this.#workBytes += workBytes
    if (this.#workBytes >= SHARE_BYTES) this.#schedule()
  }

  onMemory(): void {
    this.#schedule()
  }

  #laneOf({ isNew }: Applicant, costBytes: number): Lane {
    const power = Math.min(32 - Math.clz32(costBytes / 1024), POWERS - 1)
    return this.#lanes[2 * power + Number(isNew)]!
  }

  #hasRoom(laneBytes: number, totalBytes: number): boolean {
    return laneBytes < SHARE_BYTES || totalBytes < this.#deps.budgetBytes()
  }

  #hasCredit(lane: Lane): boolean {
    return this.#hasRoom(lane.creditBytes + lane.workBytes, this.#creditBytes + this.#workBytes)
  }

  #ask(claim: Claim): Claim {
    claim.askedMs = this.#deps.clock.monotonicMs()
    if (claim.lane.waiting.size === 0 && this.#hasCredit(claim.lane)) this.#grant(claim)
    else this.#enter(claim, 'waiting', 0)
    return claim
  }

  #grant(claim: Claim): void {
    this.#enter(claim, 'reading', claim.sizeBytes)
    this.#deps.onGranted(this.#deps.clock.monotonicMs() - claim.askedMs)
  }

  #enter(claim: Claim, state: Claim['state'], creditBytes: number): void {
    const { lane } = claim
    lane.waiting.delete(claim)
    this.#reading.delete(claim)
    if (state === 'waiting') lane.waiting.add(claim)
    if (state === 'reading') this.#reading.add(claim)
    lane.creditBytes += creditBytes - claim.creditBytes
    this.#creditBytes += creditBytes - claim.creditBytes
    claim.creditBytes = creditBytes
    claim.state = state
    if (state !== 'lapsed') this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#deps.clock.soon(() => this.#startTurn())
  }

  /** The turn of a socket on a network thread lasts until that thread has read what there is. */
  #endTurnOf(claim: Claim): void {
    const { thread } = claim.applicant
    if (thread === undefined) this.#enter(claim, 'lapsed', 0)
    else if (this.#lanes.some(({ waiting }) => waiting.size > 0)) {
      thread.afterReading(() => {
        const lapses = claim.state === 'reading' && !this.#deps.memory.isExhausted
        if (lapses) this.#enter(claim, 'lapsed', 0)
        this.#schedule()
      })
    }
  }

  #startTurn(): void {
    this.#isScheduled = false
    if (!this.#deps.memory.isExhausted) {
      for (const claim of this.#reading) this.#endTurnOf(claim)
    } else if (this.waitingCount > 0) this.#deps.memory.wait(this)
    this.#workBytes = 0
    for (const lane of this.#lanes) lane.workBytes = 0
    for (const lane of this.#lanes) {
      for (const claim of lane.waiting) {
        if (!this.#hasCredit(lane)) break
        this.#grant(claim)
        claim.applicant.onAdmitted()
      }
      // Work would leave no room for credit, but credit takes no room from work.
      for (const applicant of lane.deferred) {
        if (!this.#hasRoom(lane.workBytes, this.#workBytes)) break
        lane.deferred.delete(applicant)
        this.#called = applicant
        applicant.onAdmitted()
      }
    }
  }
}
