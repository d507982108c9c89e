/**
 * The logs of one directory that hold records in memory instead of in their segment files (see
 * `RecentBatches`). Counts the disk space that writing them will need, and has them written when
 * they get old or appends pause.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { JournaledLog } from '../files/journal-port.ts'
import { BLOCK_BYTES } from '../files/unreadable.ts'
import { ignoreStorageError } from '../shortage.ts'

const CHECK_MS = 100
/** Also the longest delay with which producers learn that the disk is full. */
const HOLD_MS_MAX = 2000

export class HeldLogs {
  /** Includes a partly used block for each log. */
  neededBytes = 0
  readonly #clock: Clock
  /** Oldest first. */
  readonly #logs = new Map<JournaledLog, { readonly sinceMs: number; bytes: number }>()
  #timer: Timer | undefined = undefined
  #wasAddedTo = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  add(log: JournaledLog, bytes: number): void {
    let held = this.#logs.get(log)
    if (held === undefined) {
      held = { sinceMs: this.#clock.monotonicMs(), bytes: BLOCK_BYTES }
      this.#logs.set(log, held)
      this.neededBytes += BLOCK_BYTES
    }
    held.bytes += bytes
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
      this.store(this.#wasAddedTo ? HOLD_MS_MAX : 0)
      this.#wasAddedTo = false
      if (this.#logs.size > 0) this.#timer ??= this.#checkLater()
    })
  }

  /** Writes the logs that have held records for at least `ageMs`. Each handles its own errors. */
  store(ageMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    for (const [log, { sinceMs }] of this.#logs) {
      if (nowMs - sinceMs < ageMs) return
      try {
        log.storeHeld()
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
