/** The background work for the object store in one partition, during one term as its leader. */

import type { Clock } from '../../base/clock.ts'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import { ObjectStoreError } from '../../base/object-store.ts'
import type { Slots } from '../../storage/log/concurrency.ts'
import { restorePartition } from '../../storage/tier/backup/restore.ts'
import type { PartitionCopy, TierPointer } from '../../storage/tier/format.ts'
import { Tiering, type TieringDeps } from '../../storage/tier/tiering.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import type { LeaderTerm } from './terms.ts'

/** A partition that has grown by this much is checked before its interval has passed. */
const GROWTH_BYTES = 1024 * 1024

export interface LedPartitionDeps extends TieringDeps {
  readonly clock: Clock
  /** Limits the partitions that the node restores at the same time. */
  readonly restores: Slots
  readonly checkIntervalMs: number
}

type Task = 'retain' | 'upload' | 'repair' | 'restore'

/** The errors after which a task is simply tried again. Anything else is a bug. */
export function isTaskError(error: unknown): error is Error {
  return [Superseded, ObjectStoreError, CorruptionError, StorageError].some(
    (type) => error instanceof type,
  )
}

export class LedPartition {
  readonly term: LeaderTerm
  readonly tiering: Tiering
  /** The error of each task whose last run has failed. */
  readonly errors = new Map<Task, Error>()
  readonly #deps: LedPartitionDeps
  readonly #running = new Set<Task>()
  /** The log end offset when an attempt to restore last ended. */
  #failedAtOffset = -1
  #checked: { atMs: number; sizeBytes: number; pointer: TierPointer | undefined } | undefined

  constructor(deps: LedPartitionDeps, term: LeaderTerm) {
    this.#deps = deps
    this.term = term
    this.tiering = new Tiering(deps, term)
  }

  /** Starts to copy the records of a backup into the log, unless that is in progress. */
  restore(source: PartitionCopy): void {
    const { bucket, restores } = this.#deps
    const { term } = this
    this.#run('restore', async () => {
      try {
        await restores.run(() => restorePartition(bucket, term, source))
      } finally {
        this.#failedAtOffset = term.log.logEndOffset
      }
    })
  }

  /** The error at which the restore is stuck, if any. */
  get restoreError(): Error | undefined {
    const isStuck = this.#failedAtOffset === this.term.log.logEndOffset
    return isStuck ? this.errors.get('restore') : undefined
  }

  /** Starts the tasks of a tiered partition that are due. */
  check(): void {
    const { clock, checkIntervalMs } = this.#deps
    const { term } = this
    const now = {
      atMs: clock.monotonicMs(),
      sizeBytes: term.log.sizeBytes(),
      pointer: term.pointer(),
    }
    const last = this.#checked
    const isIdle =
      last !== undefined &&
      now.pointer !== undefined &&
      now.pointer === last.pointer &&
      now.atMs - last.atMs < checkIntervalMs &&
      Math.abs(now.sizeBytes - last.sizeBytes) < GROWTH_BYTES
    if (isIdle) return
    this.#checked = now
    this.#run('retain', () => this.tiering.retain())
    this.#run('upload', () => this.#upload())
    this.#run('repair', () => this.#repair())
  }

  /** Replaces missing and corrupt objects before local retention deletes their records. */
  async #repair(): Promise<void> {
    const { bucket, logger } = this.#deps
    const { topic, index: partition, log } = this.term
    const damages = bucket.failure === undefined ? this.term.damages() : []
    const isRebuilt = damages.length > 0 && (await this.tiering.rebuildManifest())
    for (const { offset, message } of damages) {
      if (isRebuilt) await this.term.checkTier(offset)
      if (isRebuilt || offset < log.logStartOffset || bucket.failure !== undefined) continue
      await this.tiering.uploadAgain(
        ({ startOffset, endOffset }) => startOffset <= offset && offset < endOffset,
        () =>
          logger.warn('Uploaded a missing or corrupt object again from the local log', {
            event: 'tier.object_repaired',
            ...{ topic, partition, offset, error: message },
          }),
      )
      await this.term.checkTier(offset)
    }
  }

  async #upload(): Promise<void> {
    const { bucket, uploads } = this.#deps
    const step = async () => bucket.failure === undefined && this.tiering.step()
    while (this.term.isCurrent() && this.tiering.isDue() && (await uploads.run(step)));
  }

  #run(task: Task, run: () => Promise<void>): void {
    if (this.#running.has(task)) return
    this.#running.add(task)
    void run()
      .then(
        () => this.errors.delete(task),
        (error: unknown) => this.#onError(task, error),
      )
      .finally(() => this.#running.delete(task))
  }

  #onError(task: Task, error: unknown): void {
    if (!isTaskError(error)) throw error
    const { bucket, logger } = this.#deps
    const isNew = !this.errors.has(task)
    this.errors.set(task, error)
    // A failing store is logged once for the whole node.
    if (!isNew || bucket.failure !== undefined || !this.term.isCurrent()) return
    const { topic, index: partition } = this.term
    const fields = { topic, partition, task, error: error.message }
    if (error instanceof Superseded) {
      logger.debug('A task of the tier will be repeated', {
        event: 'tier.task_repeated',
        ...fields,
      })
    } else logger.error('A task of the tier has failed', { event: 'tier.task_failed', ...fields })
  }
}
