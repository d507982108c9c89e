/** The open logs of a store, by name. */
import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import { StorageError } from '../../../base/errors.ts'
import { backgroundSlices, Slices } from '../../../base/slices.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { LogDirectory, StoreContext } from './log-directory.ts'
import { nameOf } from './log-paths.ts'

/**
 * The number of logs maintained concurrently. Together with `MAINTENANCE_SYNCS`, this limit leaves
 * threads in the pool for the I/O that requests wait for.
 */
const MAINTENANCE_PARALLEL = 4
const CLOSE_PARALLEL = 32

export interface OpenLog {
  readonly name: string
  readonly log: PartitionLog
  readonly parent: LogDirectory
  /** A retired log no longer belongs to a partition on this node, and is kept unchanged. */
  readonly state: 'active' | 'retired'
}

export class OpenLogs {
  isClosing = false
  readonly #deps: StoreContext
  readonly #logs = new Map<string, OpenLog>()

  constructor(deps: StoreContext) {
    this.#deps = deps
  }

  add(log: PartitionLog, parent: LogDirectory): void {
    const name = nameOf(log)
    this.#logs.set(name, { name, log, parent, state: 'active' })
  }

  change(name: string, state: OpenLog['state']): void {
    const open = this.#logs.get(name)
    assert(open !== undefined && open.state !== state, 'the log is open and in the other state')
    this.#logs.delete(name) // At the end, a `maintain` in progress still reaches the log.
    this.#logs.set(name, { ...open, state })
  }

  remove(name: string): PartitionLog | undefined {
    const open = this.#logs.get(name)
    this.#logs.delete(name)
    return open?.log
  }

  has({ name, log }: OpenLog): boolean {
    return this.#logs.get(name)?.log === log
  }

  active(name: string): OpenLog | undefined {
    const open = this.#logs.get(name)
    return open?.state === 'active' ? open : undefined
  }

  /** The active logs, followed by the retired ones. */
  all(): OpenLog[] {
    const rank = ({ state }: OpenLog) => Number(state === 'retired')
    return [...this.#logs.values()].sort((a, b) => rank(a) - rank(b))
  }

  /** Skips the logs that are removed during the iteration. */
  values(): Iterable<OpenLog> {
    return this.#logs.values()
  }

  *activeLogs(): Generator<PartitionLog> {
    for (const { log, state } of this.#logs.values()) if (state === 'active') yield log
  }

  /** Runs `run` on each active log, a few at a time. A StorageError does not stop the others. */
  async maintain(run: (open: OpenLog) => Promise<void>): Promise<void> {
    const { clock, logger } = this.#deps
    const slices = backgroundSlices(clock)
    await forEachConcurrently(this.#logs.values(), MAINTENANCE_PARALLEL, async (open) => {
      // Closing the logs saves everything anyway, and with more concurrency.
      if (this.isClosing || open.state === 'retired') return
      try {
        await run(open)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        const { topic, partition } = open.log
        logger.error('Log maintenance failed', {
          event: 'log.maintenance_failed',
          topic,
          partition,
          error: error.message,
        })
      }
      if (slices.isOver()) await slices.rest()
    })
  }

  /** Ends `maintain`, and the operations that wait for disk space or file descriptors. */
  beginClosing(): void {
    this.isClosing = true
    for (const { log } of this.all()) log.retries.stop()
  }

  /** Closes all logs. Returns false if any has had a storage error, which it logs itself. */
  async close(): Promise<boolean> {
    const slices = new Slices(this.#deps.clock)
    let haveAllClosed = true
    await forEachConcurrently(this.all().reverse(), CLOSE_PARALLEL, async ({ log }) => {
      try {
        await log.close()
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        haveAllClosed = false
      }
      if (slices.isOver()) await slices.rest()
    })
    return haveAllClosed
  }
}
