/**
 * Checks the metadata files while the node runs, and when it stops. Raft rarely reads them again,
 * so damage would otherwise show only at the next start, when the image in memory is gone.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import { ignoreStorageError } from '../../../storage/log/shortage.ts'
import type { RaftLog } from './raft-log.ts'

const CHECK_MS = 5000
/** Every so many checks read all files from the device, which makes once in five minutes. */
const CHECKS_PER_READ = 60

export class FileWatch {
  readonly #storage: RaftLog
  readonly #clock: Clock
  readonly #onDamage: () => void
  #timer: Timer | undefined
  #checking: Promise<void> = Promise.resolve()
  #checks = 0

  /** `onDamage` is called after each check that finds a damaged segment. */
  constructor(storage: RaftLog, clock: Clock, onDamage: () => void) {
    this.#storage = storage
    this.#clock = clock
    this.#onDamage = onDamage
    this.#schedule()
  }

  #schedule(): void {
    this.#timer = this.#clock.after(CHECK_MS, () => {
      this.#checking = this.#check(++this.#checks % CHECKS_PER_READ === 0).then(() => {
        if (this.#timer !== undefined) this.#schedule()
      })
    })
  }

  /** A failed device is reported by the next append, and the next check tries again. */
  async #check(readsAll: boolean): Promise<void> {
    if (await this.#storage.findDamage(readsAll).catch(ignoreStorageError)) this.#onDamage()
  }

  /** Ends the periodic checks, and makes a last, complete one. */
  async stop(): Promise<void> {
    if (this.#timer === undefined) return
    this.#timer.cancel()
    this.#timer = undefined
    await this.#checking
    await this.#check(true)
  }
}
