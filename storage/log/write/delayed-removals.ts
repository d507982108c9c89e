import { assert } from '../../../base/assert.ts'
import type { Timer } from '../../../base/clock.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'

/** How long a deletion is postponed if compaction is swapping segments. */
const SWAP_RETRY_MS = 100

/**
 * Deletes a log's files after a delay, because readers and tools may still have them open. One swap
 * can add many thousands, so only the oldest has a timer or waits for the disk.
 */
export class DelayedRemovals {
  readonly #state: LogState
  /** The monotonic time at which each path was added, oldest first. Allocated lazily. */
  #addedMs: Map<string, number> | undefined = undefined
  #delayMs = 0
  #timer: Timer | undefined = undefined
  #phase: 'idle' | 'waiting' | 'removing' | 'stopped' = 'idle'

  constructor(state: LogState) {
    this.#state = state
  }

  /** A changed delay takes effect here, also for the files that are already waiting. */
  add(path: string): void {
    if (this.#phase === 'stopped') return // The next startup removes it.
    const { config, deps } = this.#state
    const isSooner = config.fileDeleteDelayMs < this.#delayMs
    this.#delayMs = config.fileDeleteDelayMs
    this.#addedMs ??= new Map()
    this.#addedMs.delete(path) // An earlier file may have had the same name.
    this.#addedMs.set(path, deps.clock.monotonicMs())
    if (this.#phase === 'idle' || (this.#phase === 'waiting' && isSooner)) this.#wait(this.#delayMs)
  }

  #wait(waitMs: number): void {
    this.#phase = 'waiting'
    this.#timer?.cancel()
    this.#timer = this.#state.deps.clock.after(waitMs, () => void this.#removeDue())
  }

  async #removeDue(): Promise<void> {
    const { deps, shared, rewrites } = this.#state
    const paths = this.#addedMs!
    const entries = paths.entries()
    const step = async (): Promise<void> => {
      if (this.#phase === 'stopped') return
      const { done, value } = entries.next()
      if (done) {
        this.#phase = 'idle'
        return
      }
      const [path, addedMs] = value
      const leftMs = addedMs + this.#delayMs - deps.clock.monotonicMs()
      if (leftMs > 0) return this.#wait(Math.ceil(leftMs))
      // Replaced segments serve reads until the swap ends, and a removal would truncate them.
      if (rewrites.swappedOut.length > 0) return this.#wait(SWAP_RETRY_MS)
      paths.delete(path)
      // After a failure, the next startup removes it.
      await deps.disk.remove(path, { isGradual: true }).catch(ignoreStorageError)
    }
    this.#phase = 'removing'
    while (this.#phase === 'removing') await shared.delayedUnlinks.run(step)
  }

  stop(): void {
    this.#phase = 'stopped'
    this.#timer?.cancel()
  }

  /** Performs the delayed deletions until the shutdown's deadline. Must be called after `stop`. */
  async removeNow(): Promise<void> {
    assert(this.#phase === 'stopped', 'no further deletions are scheduled')
    const paths = [...(this.#addedMs?.keys() ?? [])]
    this.#addedMs = undefined
    const { deps, shared } = this.#state
    const remove = async (path: string) => {
      if (deps.clock.monotonicMs() >= shared.removalDeadlineMs) return
      await deps.disk.remove(path, { isGradual: true }).catch(ignoreStorageError)
    }
    for (const path of paths) await shared.unlinks.run(() => remove(path))
  }
}
