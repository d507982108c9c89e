/** The background work for the object store in one partition, during one term as its leader. */

import type { Clock } from '../../base/clock.ts'
import { CorruptionError, StorageError } from '../../base/errors.ts'
import { ObjectStoreError } from '../../base/object-store.ts'
import type { Slots } from '../../storage/log/concurrency.ts'
import { continues } from '../../storage/tier/agreement.ts'
import { backupSource, restorePartition } from '../../storage/tier/backup/restore.ts'
import { copyDirectory, type PartitionCopy, type TierPointer } from '../../storage/tier/format.ts'
import { repair } from '../../storage/tier/repair.ts'
import { Scrubber } from '../../storage/tier/scrubber.ts'
import { Tiering, type TieringDeps } from '../../storage/tier/tiering.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import type { LeaderTerm } from './terms.ts'

/** A partition that has grown by this much is checked before its interval has passed. */
const GROWTH_BYTES = 1024 * 1024

export interface LedPartitionDeps extends TieringDeps {
  readonly clock: Clock
  /** Limits the partitions that the node restores at the same time. */
  readonly restores: Slots
  isReliable(): boolean
  readonly checkIntervalMs: number
  copyOf(topicId: string, index: number): CopyPointer | undefined
}

/** The records of a partition that only the newest backup has. */
export type CopyPointer = Pick<TierPointer, 'earliestOffset' | 'range'>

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
  #copy: { readonly manifest: string; readonly scrubber: Scrubber } | undefined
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
        await restores.run(() => restorePartition(term, backupSource(bucket, term, source)))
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
    this.repair()
  }

  /** The records that only the newest backup has, if the log continues them. */
  get copy(): Scrubber | undefined {
    const { namespace, copyOf } = this.#deps
    const { topic, topicId, index, log } = this.term
    const pointer = copyOf(topicId, index)
    if (!pointer?.range.manifest || !this.term.isCurrent()) return undefined
    if (this.#copy?.manifest !== pointer.range.manifest) {
      const directory = () => copyDirectory(namespace(), topicId, index)
      const partition = { topic, index, directory, pointer: () => pointer }
      this.#copy = {
        manifest: pointer.range.manifest,
        scrubber: new Scrubber(this.#deps, partition),
      }
    }
    return continues(log, pointer.range) ? this.#copy.scrubber : undefined
  }

  /** Starts to repair the known damage in the tier and in the newest backup. */
  repair(): void {
    const { bucket } = this.#deps
    const [tier, copy] = [this.term.scrubber(), this.copy]
    if (bucket.failure !== undefined || !(tier?.damages.length || copy?.damages.length)) return
    this.#run('repair', async () => {
      if (tier?.damages.length && (await this.tiering.rebuildManifest())) await tier.inspect()
      for (const one of [tier, copy])
        if (one !== undefined) await repair(this.#deps, this.term, one)
    })
  }

  async #upload(): Promise<void> {
    const { isReliable, uploads } = this.#deps
    const step = async () => isReliable() && this.tiering.step()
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
