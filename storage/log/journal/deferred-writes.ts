/**
 * The logs of one directory that have deferred writing records to their segment files (see
 * `RecentBatches`). Counts the disk space that writing them will need, and has them written when
 * they get old, when appends pause, or when the disk gets near to being full.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import type { JournaledLog } from '../files/journal-port.ts'
import { BLOCK_BYTES } from '../files/unreadable.ts'
import { ignoreStorageError } from '../shortage.ts'

const CHECK_MS = 100
const DEFERRAL_MS_MAX = 2000
/** No writer fills this much of a disk before the next check has seen it. */
const FREE_BYTES_MIN = 2 ** 30
/** An older measurement of the free space allows no more records to be deferred. */
const SPACE_VALID_MS = 3 * CHECK_MS

export class DeferredWrites {
  /** Includes a partly used block for each log. */
  neededBytes = 0
  readonly #clock: Clock
  readonly #disk: Disk
  readonly #directory: string
  /** Oldest first. */
  readonly #logs = new Map<JournaledLog, { readonly sinceMs: number; bytes: number }>()
  #timer: Timer | undefined = undefined
  #wasAddedTo = false
  #measureAtMs = 0
  #hasSpaceUntilMs = 0

  constructor(deps: { readonly clock: Clock; readonly disk: Disk }, directory: string) {
    this.#clock = deps.clock
    this.#disk = deps.disk
    this.#directory = directory
  }

  /** Whether the disk was far from full a moment ago. A journal commit calls `measure`. */
  get hasSpace(): boolean {
    return this.#clock.monotonicMs() < this.#hasSpaceUntilMs
  }

  /** Measures the free space, unless that was done recently. */
  measure(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#measureAtMs) return
    this.#measureAtMs = Number.POSITIVE_INFINITY
    void this.#disk
      .space(this.#directory)
      .then(({ freeBytes }) => freeBytes >= FREE_BYTES_MIN, ignoreStorageError)
      .then((hasSpace) => {
        this.#measureAtMs = nowMs + CHECK_MS
        // Mutation test: defer-on-a-filling-disk
        this.#hasSpaceUntilMs = hasSpace === true ? nowMs + SPACE_VALID_MS : 0
        if (this.#hasSpaceUntilMs === 0) this.store(0)
      })
  }

  add(log: JournaledLog, bytes: number): void {
    let deferred = this.#logs.get(log)
    if (deferred === undefined) {
      deferred = { sinceMs: this.#clock.monotonicMs(), bytes: BLOCK_BYTES }
      this.#logs.set(log, deferred)
      this.neededBytes += BLOCK_BYTES
    }
    deferred.bytes += bytes
    this.neededBytes += bytes
    this.#wasAddedTo = true
    this.#timer ??= this.#checkLater()
  }

  remove(log: JournaledLog): void {
    this.neededBytes -= this.#logs.get(log)?.bytes ?? 0
    this.#logs.delete(log)
    if (this.#logs.size === 0) this.stop()
  }

  #checkLater(): Timer {
    return this.#clock.after(CHECK_MS, () => {
      this.#timer = undefined
      this.store(this.#wasAddedTo && this.hasSpace ? DEFERRAL_MS_MAX : 0)
      this.#wasAddedTo = false
      if (this.#logs.size > 0) this.#timer ??= this.#checkLater()
    })
  }

  /** Performs the writes that have waited for at least `ageMs`. Each log handles its errors. */
  store(ageMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [log, { sinceMs }] of this.#logs) {
      if (nowMs - sinceMs < ageMs) return
      try {
        log.storeDeferred()
      } catch (error) {
        ignoreStorageError(error)
      }
    }
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = undefined
  }
}
