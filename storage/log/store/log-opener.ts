/**
 * Opens the logs found at startup and tracks those that fail. Transient failures (no disk space or
 * file descriptors, or a read error) are retried with exponential backoff. Unreadable bytes are
 * dropped only if the log's owner allows that.
 *
 * Invariant: only one attempt to open a log runs at a time, and none runs after `giveUp`, because
 * the directory may then be renamed.
 */

import { Backoff } from '../../../base/backoff.ts'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import { isUnreadable, StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import type { LogConfig } from '../config.ts'
import { NO_RECORDS, UnreadableLogError, type UnreadablePart } from '../files/unreadable.ts'
import type { Doubt } from '../integrity/doubts.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { StoreContext } from './log-directory.ts'
import { type LogLocation, nameOf, pathOf } from './log-paths.ts'

/** A log found on disk at startup. */
export interface ListedLog extends LogLocation {
  /** 22 characters of base64url. Undefined if `partition.metadata` is missing or corrupt. */
  readonly topicId: string | undefined
}

export interface FailedLog {
  readonly topic: string
  readonly partition: number
  readonly directory: string
  readonly error: unknown
}

export interface OpenAttempt {
  readonly isRetry: boolean
  readonly dropsUnreadableFrom?: number | undefined
}

export interface LogOpenerDeps extends StoreContext {
  /** Opens one log without adding it to the store. Rejects with its error if that fails. */
  open(listed: ListedLog, config: LogConfig, attempt: OpenAttempt): Promise<PartitionLog>
  /** Receives a log that has been opened and is still needed. */
  adopt(log: PartitionLog): void
}

const PARALLEL = 32
const RETRY_MS = 5000
const RETRY_MAX_MS = 60_000

interface Failure extends FailedLog {
  readonly listed: ListedLog
  readonly backoff: Backoff
  /** When to retry, or undefined if no retry is scheduled. */
  readonly dueMs: number | undefined
  /** The end that could not be read. An attempt that fails for a shortage does not change it. */
  readonly part?: UnreadablePart | undefined
  /** The log must not be opened again by this process. */
  readonly isFinal?: true
}

export class LogOpener {
  readonly #deps: LogOpenerDeps
  readonly #failures = new Map<string, Failure>()
  /** Attempts in flight, keyed by log name. */
  readonly #tries = new Map<string, Promise<void>>()
  #configOf: (topic: string) => LogConfig = () => {
    throw new Error('logs must be opened before an open is retried')
  }

  constructor(deps: LogOpenerDeps) {
    this.#deps = deps
  }

  /** Opens all logs with limited concurrency. Failures are recorded instead of thrown. */
  async openAll(
    listed: readonly ListedLog[],
    configOf: (topic: string) => LogConfig,
  ): Promise<void> {
    const configs = new Map<string, LogConfig>()
    this.#configOf = (topic) => {
      const config = configs.getOrInsertComputed(topic, () => configOf(topic))
      return config
    }
    await this.#each([...listed], (next) => this.#try(next, undefined))
    this.#configOf = configOf // The configuration may change before the next attempt.
  }

  /** Retries the failed logs whose backoff has elapsed. */
  async retry(): Promise<void> {
    // Allow 1 ms of slack, so that a retry that is almost due does not wait for the next tick.
    const nowMs = this.#deps.clock.monotonicMs() + 1
    const due = [...this.#failures.values()].filter(({ listed, dueMs }) => {
      return dueMs !== undefined && dueMs <= nowMs && !this.#tries.has(nameOf(listed))
    })
    await this.#each(due, (failure) => this.#try(failure.listed, failure))
  }

  /** Opens a failed log again, and drops its end from `offset` on if that is still unreadable. */
  async openWithout(name: string, offset: number): Promise<boolean> {
    await this.#tries.get(name)
    const failure = this.#failures.get(name)
    if (failure === undefined || this.#tries.has(name)) return false
    await this.#try(failure.listed, failure, offset)
    return !this.#failures.has(name)
  }

  async #each<T>(waiting: T[], run: (one: T) => Promise<void>): Promise<void> {
    const slices = new Slices(this.#deps.clock)
    await forEachConcurrently(waiting.reverse(), PARALLEL, async (next) => {
      await run(next)
      if (slices.isOver()) await slices.rest()
    })
  }

  async #try(listed: ListedLog, before: Failure | undefined, dropsFrom?: number): Promise<void> {
    const name = nameOf(listed)
    if (this.#failures.get(name) !== before) return // `giveUp` was called meanwhile.
    const attempt = this.#open(listed, before, dropsFrom)
    this.#tries.set(name, attempt)
    try {
      await attempt
    } finally {
      this.#tries.delete(name)
    }
  }

  async #open(listed: ListedLog, before: Failure | undefined, dropsFrom?: number): Promise<void> {
    const { logger } = this.#deps
    const { topic, partition, parent } = listed
    const name = nameOf(listed)
    const isWanted = () => this.#failures.get(name) === before
    try {
      const attempt = { isRetry: before !== undefined, dropsUnreadableFrom: dropsFrom }
      const log = await this.#deps.open(listed, this.#configOf(topic), attempt)
      if (!isWanted()) return log.abandon()
      this.#failures.delete(name)
      if (before !== undefined)
        logger.info('Opened a log after an earlier failure', { event: 'log.open_recovered', name })
      this.#deps.adopt(log)
    } catch (error) {
      if (!isWanted()) return
      const backoff = before?.backoff ?? new Backoff(RETRY_MS, RETRY_MAX_MS)
      // ENOSPC is retried even if an fsync returned it, because the retry rewrites the bytes that
      // the failed fsync covered.
      const isShort = error instanceof StorageError && ['ENOSPC', 'EMFILE'].includes(error.code)
      const isTriedAgain = isShort || isUnreadable(error)
      const dueMs = isTriedAgain ? this.#deps.clock.monotonicMs() + backoff.next() : undefined
      const directory = `${parent}/${name}`
      const found = error instanceof UnreadableLogError ? error.part : undefined
      const part = isShort ? before?.part : found
      this.#failures.set(name, { listed, topic, partition, directory, error, backoff, dueMs, part })
      const fields = { name, error: String(error), isTriedAgain }
      if (before === undefined || !isTriedAgain)
        logger.error('Failed to open a log', { event: 'log.open_failed', ...fields })
    }
  }

  /** Opens a log that this process has closed. A failure is recorded instead of thrown. */
  reopen(listed: ListedLog): Promise<void> {
    return this.#try(listed, undefined)
  }

  /** Records that a closed log must stay offline until the next startup. */
  fail(listed: ListedLog, error: unknown): void {
    const { topic, partition } = listed
    const failed = { listed, topic, partition, directory: pathOf(listed), error }
    const retry = { backoff: new Backoff(RETRY_MS, RETRY_MAX_MS), dueMs: undefined }
    this.#failures.set(nameOf(listed), { ...failed, ...retry, isFinal: true })
  }

  failed(): FailedLog[] {
    return [...this.#failures.values()]
  }

  /** The doubt about a log that has failed to open. */
  doubtsOf(name: string): Doubt[] {
    const failure = this.#failures.get(name)
    if (failure === undefined) return []
    const { error, isFinal, part } = failure
    if (isFinal || !isUnreadable(error)) return [{ kind: 'storage-failed', error, part }]
    return [{ kind: 'unreadable', error, ...(part ?? NO_RECORDS) }]
  }

  failure(name: string): FailedLog | undefined {
    return this.#failures.get(name)
  }

  /** Whether the log failed to open for lack of disk space or descriptors, and will be retried. */
  isAwaited(name: string): boolean {
    const failure = this.#failures.get(name)
    return failure?.dueMs !== undefined && !isUnreadable(failure.error)
  }

  /** Stops retrying a log that this node no longer hosts, and waits for any attempt in flight. */
  async giveUp(name: string): Promise<void> {
    this.#failures.delete(name)
    await this.#tries.get(name)
  }

  /** Gives up on all failed logs and returns whether there were any. */
  async close(): Promise<boolean> {
    const hadFailures = this.#failures.size > 0
    this.#failures.clear()
    await Promise.all(this.#tries.values())
    return hadFailures
  }
}
