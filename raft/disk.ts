/**
 * Runs the storage operations that the core requests in the background, and reports their results
 * to the core.
 *
 * Invariants: only one storage operation runs at a time, except for saving the vote. While the log
 * is being truncated or replaced (`isBlocked`), the core receives no other events. After `stop` it
 * receives none at all.
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { RaftCore } from './core.ts'
import { type Entry, endOf, type SnapshotMessage } from './messages.ts'
import type { RaftProbe } from './probe.ts'
import type { Ready } from './ready.ts'
import { type RaftStorage, type Snapshot, StorageFull, type Vote } from './storage.ts'

export interface DiskDeps {
  readonly core: RaftCore
  readonly storage: RaftStorage
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: RaftProbe
  /** Restores the state machine from the latest snapshot in the storage. */
  restore(snapshot: Snapshot): Promise<void>
  /** Called after a result was reported to the core, which may now have more work. */
  onDone(): void
  /** Called when the entries after `endOffset` were dropped because the storage is full. */
  onLost(endOffset: number, error: unknown): void
  /** Called when the state machine has been restored from a snapshot that ends at `endOffset`. */
  onRestored(endOffset: number): void
  onFailed(error: unknown): void
}

export class RaftDisk {
  /** True while the log is being truncated or replaced by a snapshot. */
  isBlocked = false
  readonly #deps: DiskDeps
  readonly #underWay = new Set<Promise<void>>()
  #syncing: Promise<void> | undefined = undefined
  /** True if the last append failed with `StorageFull`. */
  #isFull = false
  #isStopped = false

  constructor(deps: DiskDeps) {
    this.#deps = deps
  }

  /**
   * Starts the storage operations in `ready`. Throws any storage error other than `StorageFull`.
   */
  handle(ready: Ready): void {
    assert(!this.isBlocked, 'no storage request during a truncation or snapshot install')
    if (ready.vote !== undefined) this.#saveVote(ready.vote)
    if (ready.entries.length > 0) this.#append(ready.entries)
    if (ready.truncateTo !== undefined) this.#truncate(ready.truncateTo)
    if (ready.incoming !== undefined) this.#receive(ready.incoming)
    if (ready.install !== undefined) this.#install(ready.install)
  }

  /** Group commit: one fsync covers everything that was appended while the previous one ran. */
  sync(): void {
    const { core, storage, clock, probe } = this.#deps
    const { log } = core.state
    const isDue = log.durableEnd < log.writtenEnd
    if (!isDue || this.#syncing !== undefined || this.isBlocked || this.#isStopped) return
    const startedMs = clock.monotonicMs()
    const before = log.durableEnd
    this.#syncing = this.#inBackground(storage.sync(), (endOffset) => {
      probe.syncSeconds.observe((clock.monotonicMs() - startedMs) / 1000)
      assert(this.#syncing !== undefined, 'one sync at a time')
      assert(endOffset >= before, 'the durable offset never decreases')
      this.#syncing = undefined
      core.synced(endOffset)
    })
  }

  stop(): void {
    this.#isStopped = true
  }

  /** Resolves when no storage operation is in flight. */
  async settled(): Promise<void> {
    while (this.#underWay.size > 0) await Promise.allSettled([...this.#underWay])
  }

  #saveVote(vote: Vote): void {
    const { core, storage } = this.#deps
    assert(vote.term <= core.state.term, 'the vote is not for a future term')
    void this.#inBackground(storage.saveVote(vote), () => core.voteSaved(vote))
  }

  #append(entries: readonly Entry[]): void {
    const { core, storage, logger, probe } = this.#deps
    assert(
      entries[0]!.baseOffset === core.state.log.writtenEnd,
      'entries start at the written offset',
    )
    try {
      storage.append(entries)
    } catch (error) {
      if (!(error instanceof StorageFull)) throw error
      this.#appendedInPart(entries, error)
      return
    }
    if (this.#isFull) {
      logger.info('Metadata log accepts appends again', { event: 'raft.append_resumed' })
    }
    this.#isFull = false
    for (const { data } of entries) probe.appendedBytes += data.length
    core.written(entries)
  }

  /**
   * Handles a full disk: the entries that were not written are dropped, and the member keeps
   * running.
   */
  #appendedInPart(entries: readonly Entry[], error: StorageFull): void {
    const { core, logger, onLost } = this.#deps
    assert(error.endOffset < endOf(entries.at(-1)!), 'the storage rejected at least one entry')
    if (!this.#isFull) {
      logger.warn('Metadata log rejects appends for lack of disk space or file descriptors', {
        event: 'raft.append_rejected',
        error: String(error.cause ?? error),
      })
    }
    this.#isFull = true
    const kept = entries.filter((entry) => endOf(entry) <= error.endOffset)
    if (kept.length > 0) core.written(kept)
    core.refused(error.endOffset)
    onLost(error.endOffset, error.cause ?? error)
  }

  #truncate(endOffset: number): void {
    const { core, storage, logger } = this.#deps
    assert(endOffset >= core.state.log.commit, 'committed entries are never truncated')
    logger.info('Truncating the metadata log where it diverges from the leader', {
      event: 'raft.log_truncated',
      endOffset,
    })
    this.#block(
      () => storage.truncateTo(endOffset),
      () => core.truncated(endOffset),
    )
  }

  #receive(message: SnapshotMessage): void {
    const { core, storage } = this.#deps
    const { snapshot, position, data } = message
    try {
      const received = storage.receivedBytes(snapshot)
      assert(received <= snapshot.sizeBytes, 'the position does not exceed the available data')
      if (received === position) storage.receive(snapshot, position, data)
    } catch (error) {
      if (!(error instanceof StorageFull)) throw error
      return
    }
    core.received(message, storage.receivedBytes(snapshot))
  }

  #install(snapshot: Snapshot): void {
    const { core, storage, logger, probe, restore, onRestored } = this.#deps
    const { endOffset } = snapshot
    assert(endOffset > core.state.log.commit, 'the snapshot is ahead of the log')
    this.#block(
      async () => {
        const isWhole = await storage.install(snapshot)
        if (isWhole) await restore(snapshot)
        return isWhole
      },
      (isWhole) => {
        core.installed(snapshot, isWhole)
        if (isWhole) {
          probe.snapshotsInstalled++
          probe.snapshotSizeBytes = snapshot.sizeBytes
          logger.info('Installed a metadata snapshot from the leader', {
            event: 'raft.snapshot_installed',
            endOffset,
          })
          onRestored(endOffset)
        } else {
          logger.warn('Received a corrupt metadata snapshot; fetching it again', {
            event: 'raft.snapshot_corrupt',
            endOffset,
          })
        }
      },
    )
  }

  /** Runs an operation exclusively, after the fsync in flight has finished. */
  #block<T>(run: () => Promise<T>, then: (result: T) => void): void {
    assert(!this.isBlocked, 'one truncation or snapshot install at a time')
    this.isBlocked = true
    const work = async () => {
      await this.#syncing
      return run()
    }
    void this.#inBackground(work(), (result) => {
      this.isBlocked = false
      then(result)
    })
  }

  #inBackground<T>(work: Promise<T>, then: (result: T) => void): Promise<void> {
    const { onDone, onFailed } = this.#deps
    const running = work.then(
      (result) => {
        if (this.#isStopped) return
        then(result)
        onDone()
      },
      (error: unknown) => onFailed(error),
    )
    const settled = running.catch((error: unknown) => onFailed(error))
    this.#underWay.add(settled)
    void settled.finally(() => this.#underWay.delete(settled))
    return settled
  }
}
