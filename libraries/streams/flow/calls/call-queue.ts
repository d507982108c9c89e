/**
 * Tracks the calls of one task that have not started. A task commits only a prefix of its records,
 * so a call that has overtaken a queued one is repeated unless a drain runs the queued one too.
 */
export class CallQueue {
  readonly #onRoom: () => void
  /** The serial numbers of the queued calls, in ascending order. */
  readonly #queued = new Set<number>()
  #lastStarted = -1
  #lastLane: string | undefined
  #burstLength = 0
  /** One check for each lane that was full when a call was added to it. */
  #fullLanes: (() => boolean)[] = []

  constructor(onRoom: () => void) {
    this.#onRoom = onRoom
  }

  /** Whether a queued call precedes one that has started. */
  get isOvertaken(): boolean {
    const [first = Number.POSITIVE_INFINITY] = this.#queued
    return first < this.#lastStarted
  }

  /** A task without queued calls always has room, so that other tasks cannot starve it. */
  hasRoom(): boolean {
    if (this.#fullLanes.length === 0) return true
    this.#fullLanes = this.#queued.size === 0 ? [] : this.#fullLanes.filter((isFull) => isFull())
    return this.#fullLanes.length === 0
  }

  /** Counts a new call, and returns how many calls in a row have had its lane. */
  countBurst(lane: string | undefined): number {
    if (lane !== this.#lastLane) this.#burstLength = 0
    this.#lastLane = lane
    return ++this.#burstLength
  }

  add(serial: number, isFull: () => boolean): void {
    this.#queued.add(serial)
    if (isFull()) this.#fullLanes.push(isFull)
  }

  /** Removes a call that starts now, or that is skipped because its task has halted. */
  remove(serial: number, isStarted: boolean): void {
    if (isStarted && serial > this.#lastStarted) this.#lastStarted = serial
    if (this.#queued.size === 0) return
    this.#queued.delete(serial)
    if (this.#fullLanes.length > 0) this.#onRoom()
  }
}
