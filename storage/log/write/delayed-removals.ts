import { assert } from '../../../base/assert.ts'
import type { Timer } from '../../../base/clock.ts'
import { ignoreStorageError } from '../shortage.ts'
import type { LogState } from '../state/log-state.ts'

/** How long a deletion is postponed if compaction is swapping segments. */
const SWAP_RETRY_MS = 100

/** Deletes a log's files after a delay, because readers and tools may still have them open. */
export class DelayedRemovals {
  readonly #state: LogState
  /** Keyed by path. Allocated lazily. */
  #timers: Map<string, Timer> | undefined = undefined
  #isStopped = false

  constructor(state: LogState) {
    this.#state = state
  }

  readonly add = (path: string, delayMs = this.#state.config.fileDeleteDelayMs): void => {
    if (this.#isStopped) return // The next startup removes it.
    const { deps, shared } = this.#state
    const { clock, disk } = deps
    const timer = clock.after(delayMs, () => {
      const removal = shared.delayedUnlinks.run(async () => {
        // The name may have passed to a newer file or log while this removal was queued.
        if (this.#isStopped || this.#timers?.get(path) !== timer) return
        // Replaced segments serve reads until the swap ends, and a removal would truncate them.
        if (this.#state.rewrites.swappedOut.length > 0) return this.add(path, SWAP_RETRY_MS)
        this.#timers.delete(path)
        await disk.remove(path, { isGradual: true })
      })
      removal.catch(ignoreStorageError) // The next startup removes it.
    })
    this.#timers ??= new Map()
    this.#timers.get(path)?.cancel() // An earlier file may have had the same name.
    this.#timers.set(path, timer)
  }

  stop(): void {
    this.#isStopped = true
    for (const timer of this.#timers?.values() ?? []) timer.cancel()
  }

  /** Performs the delayed deletions until the shutdown's deadline. Must be called after `stop`. */
  async removeNow(): Promise<void> {
    assert(this.#isStopped, 'no further deletions are scheduled')
    const paths = [...(this.#timers?.keys() ?? [])]
    this.#timers = undefined
    const { deps, shared } = this.#state
    const remove = async (path: string) => {
      if (deps.clock.monotonicMs() >= shared.removalDeadlineMs) return
      await deps.disk.remove(path, { isGradual: true }).catch(ignoreStorageError)
    }
    for (const path of paths) await shared.unlinks.run(() => remove(path))
  }
}
