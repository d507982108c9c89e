/**
 * The write-ahead journal of one log directory: group commit across partitions. Instead of fsyncing
 * its own segment after a small append, a log copies the new bytes into the journal, and one fsync
 * makes the appends of all logs durable. A checkpoint fsyncs the segments in the background, after
 * which the journal's space is reused. See docs/internals/decisions/0018-journal.md.
 *
 * A log never waits for journal space. If the journal is full, the log fsyncs its segment instead.
 *
 * Invariants:
 * - An entry stays in a generation that the manifest lists until its segment has been fsynced.
 * - Replaying an entry overwrites part of a segment. A log is therefore "released", which makes
 *   recovery skip its entries, before it changes any written bytes and before another log takes its
 *   name.
 * - Entries that no segment holds durably are given up only for a log that is being deleted.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { allOf, SharedWork, Slots } from '../concurrency.ts'
import type { JournaledLog, JournalPort, PendingEntry } from '../files/journal-port.ts'
import { BLOCK_BYTES } from '../files/unreadable.ts'
import type { UnreplayedTail } from '../files/unreplayed-tail.ts'
import { ignoreStorageError } from '../shortage.ts'
import { DeferredWrites } from './deferred-writes.ts'
import { FrameBuilder, filterBitOf, SALT_BYTES, SECTOR_BYTES, type Writer } from './frames.ts'
import { CHECKPOINT_BYTES, Generation, JOURNAL_FILES, journalPath } from './generation.ts'
import { JournalRecovery, type RecoveryDeps } from './journal-recovery.ts'
import { MANIFEST_FILES, type Manifest, writeManifest } from './manifest.ts'
import { type FoundJournal, type LastRun, readJournal, trimJournal } from './replay.ts'
import { StaleEntries } from './stale-entries.ts'

const FRAME_BYTES_MAX = 4_194_304
/** The longest time between checkpoints, which matches the kernel's delay for writeback. */
const CHECKPOINT_MS = 30_000
const RETRY_MS = 5000
/** Concurrent segment fsyncs in a checkpoint. Kept low, as they compete with journal fsyncs. */
const CHECKPOINT_SYNCS = 2

export interface JournalOptions {
  /** Whether logs write to the journal. A journal left by a crash is replayed either way. */
  readonly isEnabled: boolean
  /** Identifies this run of the node. */
  readonly runId: string
  /** Returns the last run that used a log directory, if that is known. Throws StorageError. */
  lastRunOf(directory: string): string | undefined
}

export interface JournalDeps extends RecoveryDeps {
  readonly clock: Clock
  /**
   * The maximum number of logs that use the journal at a time. Each keeps a segment file open until
   * the next checkpoint.
   */
  readonly logsMax: number
  maybe(name: string): boolean
}

interface LogWriter extends Writer {
  readonly log: JournaledLog
  /** The newest generation with an entry of this writer. */
  generation: number
}

/** The entries that the next fsync covers. */
interface Commit {
  readonly writers: LogWriter[]
  readonly entries: PendingEntry[]
}

export class Journal implements JournalPort {
  waitingLogs = 0
  readonly #directory: string
  readonly #deps: JournalDeps
  readonly #options: JournalOptions | undefined
  readonly #frame = new FrameBuilder()
  readonly #deferred: DeferredWrites
  readonly #stale: StaleEntries
  #next: Commit | undefined = undefined
  /** Settles when no commit is scheduled or in flight. */
  #committing: Promise<void> | undefined = undefined

  /** The generation that receives new frames. Undefined before first use and after an error. */
  #current: Generation | undefined = undefined
  /** The generations in the manifest, oldest first. */
  #generations: Generation[] = []
  #nextGeneration = 0
  readonly #writers = new Map<string, LogWriter>()
  #nextWriterId = 0
  /** Released writers, each with the newest generation that has one of its entries. */
  readonly #released = new Map<number, number>()
  /** Logs whose release is not durable yet. Names are in lower case, as a disk may ignore case. */
  readonly #releasing = new Map<string, number>()
  #releases = 0
  readonly #manifest = new SharedWork(() => this.#writeManifest())
  #runs: string[] = []
  #hasManifest = false
  /** The manifest on disk may list generations that are no longer needed. */
  #isManifestStale = false

  /** Discarded once no entry of the previous run is left. */
  #recovery: JournalRecovery | undefined = undefined
  #isRecovered = false

  #checkpoint: Promise<void> | undefined = undefined
  #checkpointedMs = 0
  /** Until then, the files have no space left to give up. */
  #trimAtMs = 0
  #retryAtMs = 0
  /** Settles when `onFull` has finished. */
  #spaceGivenUp: Promise<void> | undefined = undefined
  #hasWarned = false
  #isClosed = false

  constructor(directory: string, deps: JournalDeps, options: JournalOptions | undefined) {
    this.#directory = directory
    this.#deps = deps
    this.#options = options
    this.#deferred = new DeferredWrites(deps, directory)
    this.#stale = new StaleEntries(deps.disk, directory)
  }

  append(log: JournaledLog, entry: PendingEntry): boolean {
    if (this.#frame.frameBytes >= FRAME_BYTES_MAX) return false
    if (this.#current === undefined) {
      this.#startCheckpoint()
      return false
    }
    const writer = this.#writers.get(log.name) ?? this.#addWriter(log)
    if (writer === undefined) return false
    this.#frame.add(writer, entry)
    writer.generation = this.#current.number
    this.#next ??= { writers: [], entries: [] }
    this.#next.writers.push(writer)
    this.#next.entries.push(entry)
    this.waitingLogs++
    this.#committing ??= this.#commitAll()
    return true
  }

  defer(log: JournaledLog, bytes: number): boolean {
    if (!this.#deferred.hasSpace || this.#isClosed || this.#deps.gate.isFull) return false
    if (this.#current?.covers(this.#deferred.neededBytes + bytes + BLOCK_BYTES) !== true)
      return false
    this.#deferred.add(log, bytes)
    return true
  }

  endDeferral(log: JournaledLog): void {
    this.#deferred.remove(log)
  }

  onFull(): void {
    // Mutation test: strand-deferred-records
    if (this.#deferred.neededBytes === 0 || this.#spaceGivenUp !== undefined) return
    if (this.#current === undefined && this.#deps.clock.monotonicMs() < this.#trimAtMs) return
    this.#spaceGivenUp = this.#deps.gate
      .keepClosed(() => this.#giveUpSpace())
      .finally(() => {
        this.#spaceGivenUp = undefined
      })
  }

  /** Ends the current generation, frees the files' unused space, and writes deferred records. */
  async #giveUpSpace(): Promise<void> {
    const { disk, clock } = this.#deps
    await this.#checkpoint
    this.#current = undefined
    this.#retryAtMs = this.#trimAtMs = clock.monotonicMs() + RETRY_MS
    await this.#committing
    const usedBytes = this.#generations.map(({ number, usedBytes }): [string, number] => [
      journalPath(this.#directory, number),
      usedBytes + SECTOR_BYTES,
    ])
    await trimJournal(disk, this.#directory, { usedBytes: new Map(usedBytes) }).catch(
      ignoreStorageError,
    )
    this.#deferred.store(0)
  }

  #addWriter(log: JournaledLog): LogWriter | undefined {
    if (this.#writers.size >= this.#deps.logsMax) return undefined
    const name = Buffer.from(log.name)
    const id = this.#nextWriterId++
    const writer = { id, name, filterBit: filterBitOf(name), log, generation: -1 }
    this.#writers.set(log.name, writer)
    return writer
  }

  async #commitAll(): Promise<void> {
    // Yield for one microtask, so that the other logs written in this turn join the same frame.
    await undefined
    for (let commit = this.#next; commit !== undefined; commit = this.#next) {
      this.#next = undefined
      const isDurable = await this.#commit(commit)
      this.waitingLogs -= commit.entries.length
      for (const entry of commit.entries) entry.onCommitted(isDurable)
      // Yield, so that the logs of the finished frame can add newer writes to the next one.
      if (this.#next !== undefined) await new Promise<void>((run) => this.#deps.clock.soon(run))
    }
    this.#committing = undefined
  }

  async #commit({ writers }: Commit): Promise<boolean> {
    const { gate, probe, maybe } = this.#deps
    const generation = this.#current
    const { frameBytes } = this.#frame
    const committing = generation?.commit(this.#frame, this.#deferred.neededBytes, !gate.isFull)
    this.#frame.reset()
    if (generation === undefined) return false
    for (const writer of writers) writer.generation = generation.number
    try {
      // Mutation test: ack-before-journal
      if ((await committing) !== true) return false
      this.#checkFiles()
    } catch (error) {
      // Falling back is safe: the records are still in memory or in the page cache of their segment
      // files, and no fsync of those files has failed.
      if (this.#current === generation) this.#current = undefined
      this.#onError('Failed to write the journal; logs are fsynced individually', error)
      return false
    }
    if (!this.#isClosed) this.#deferred.measure()
    probe.journalCommits++
    probe.journalBytes += frameBytes
    if (generation.usedBytes >= CHECKPOINT_BYTES || maybe('log.journal')) this.#startCheckpoint()
    return true
  }

  /** Throws StorageError if recovery would not find the entries, because a file is gone. */
  #checkFiles(): void {
    const { disk } = this.#deps
    const isListed = MANIFEST_FILES.some((name) => disk.exists(`${this.#directory}/${name}`))
    if (isListed && this.#generations.every(({ isAtPath }) => isAtPath)) return
    this.#hasManifest = isListed
    throw new StorageError('ENOENT', this.#directory, { text: 'find the journal files of' })
  }

  async release(name: string): Promise<void> {
    assert(!this.#recovery?.mustReplay(name), 'a log is replayed before it is released')
    const writer = this.#writers.get(name)
    this.#writers.delete(name)
    if (writer !== undefined) this.#noteReleased(name, [writer.id], writer.generation)
    if (this.#releasing.has(name.toLowerCase())) await this.#manifest.request()
  }

  /**
   * Resolves once any pending release of `name` is durable. This must succeed before the name is
   * used for a new log. Rejects with StorageError.
   */
  async awaitRelease(name: string): Promise<void> {
    const isOrphan = (other: string) => other.toLowerCase() === name.toLowerCase()
    if (this.#recovery?.orphanNames.some(isOrphan)) await this.#recovery.orphansSaved.request()
    if (this.#releasing.has(name.toLowerCase())) await this.#manifest.request()
  }

  /**
   * Releases a log whose directory is about to be quarantined or moved. Rejects with StorageError,
   * and keeps the entries, if they cannot be made durable in the log's segments.
   */
  async detach(name: string): Promise<void> {
    await this.#recovery?.replay(name)
    await this.#writers.get(name)?.log.syncJournaled()
    // If the release fails, `awaitRelease` retries it before the name is used again.
    await this.release(name).catch(ignoreStorageError)
  }

  /** Releases a log that is about to be deleted, even if the disk is failing. */
  async discard(name: string): Promise<void> {
    this.#recovery?.discard(name)
    await this.#writers.get(name)?.log.syncJournaled().catch(ignoreStorageError)
    await this.release(name).catch(ignoreStorageError)
  }

  #noteReleased(name: string, ids: readonly number[], generation: number): void {
    for (const id of ids) this.#released.set(id, generation)
    if (ids.length > 0) this.#releasing.set(name.toLowerCase(), ++this.#releases)
  }

  async #writeManifest(): Promise<void> {
    const releases = this.#releases
    const own = this.#generations.map(({ number, salt }) => ({
      number,
      salt: salt.toString('hex'),
    }))
    const generations = this.#recovery?.manifest?.generations ?? own
    const released = [...(this.#recovery?.manifest?.released ?? []), ...this.#released.keys()]
    const manifest: Manifest = {
      version: 1,
      runs: this.#runs,
      generations,
      released: generations.length === 0 ? [] : released,
    }
    const { disk, gate } = this.#deps
    const write = () => writeManifest(disk, this.#directory, manifest)
    // Opening or truncating a log waits for its release, so a release may use the reserve.
    await (this.#releasing.size > 0 ? gate.withFreedSpace(write) : write())
    for (const [name, change] of this.#releasing) {
      if (change <= releases) this.#releasing.delete(name)
    }
  }

  /** Starts a checkpoint if one is due. Called every few seconds. */
  maintain(): void {
    const recovery = this.#recovery
    if (recovery?.orphanNames.length) void recovery.orphansSaved.request().catch(ignoreStorageError)
    try {
      if (this.#current !== undefined) this.#checkFiles()
    } catch (error) {
      this.#current = undefined
      this.#onError('Failed to write the journal; logs are fsynced individually', error)
      this.#retryAtMs = 0
    }
    const ageMs = this.#deps.clock.monotonicMs() - this.#checkpointedMs
    const hasEntries = (this.#current?.usedBytes ?? 0) > 0 || !this.#stale.isEmpty
    const isOld = ageMs >= CHECKPOINT_MS && hasEntries
    const isUnfinished = this.#generations.some((one) => one !== this.#current)
    if (isOld || isUnfinished) this.#startCheckpoint()
  }

  #startCheckpoint(): void {
    if (this.#options?.isEnabled !== true || this.#checkpoint !== undefined) return
    if (!this.#isRecovered || this.#recovery?.isPending || this.#isClosed) return
    if (this.#spaceGivenUp !== undefined) return
    if (this.#deps.clock.monotonicMs() < this.#retryAtMs) return
    this.#checkpoint = this.#runCheckpoint()
      .catch((error: unknown) => this.#onError('Failed to checkpoint the journal', error))
      .finally(() => {
        this.#checkpoint = undefined
      })
  }

  async #runCheckpoint(): Promise<void> {
    // The next generation reuses a file, so first remove that file's generation from the manifest.
    await this.#dropOldGenerations()
    const { disk, random, clock, probe, gate } = this.#deps
    if (!this.#hasManifest) {
      // Recovery treats journal files without a manifest as data loss, so create it first.
      await this.#manifest.request()
      await disk.syncDirectory(this.#directory)
      this.#hasManifest = true
    }
    const salt = random.bytes(SALT_BYTES)
    const { neededBytes } = this.#deferred
    const number = this.#nextGeneration
    const next = await Generation.create(disk, this.#directory, number, salt, neededBytes)
    this.#generations.push(next)
    await this.#manifest.request()
    const wasFull = (this.#current?.usedBytes ?? 0) >= CHECKPOINT_BYTES
    this.#current = next
    this.#nextGeneration++
    this.#checkpointedMs = clock.monotonicMs()
    await this.#dropOldGenerations()
    // A busy journal overwrites the start of its files anyway, so do not write that part twice.
    const from = wasFull ? CHECKPOINT_BYTES : 0
    await this.#stale.overwrite(number + 1, from, () => this.#isClosed || gate.isFull)
    this.#hasWarned = false
    probe.journalCheckpoints++
  }

  /** Fsyncs the segments, then removes all generations but the current one from the manifest. */
  async #dropOldGenerations(): Promise<void> {
    assert(!this.#recovery?.isPending, 'no entry is waiting to be replayed')
    this.#recovery = undefined
    const current = this.#current
    const old = this.#generations.filter((one) => one !== current)
    if (old.length > 0) {
      const slots = new Slots(CHECKPOINT_SYNCS)
      const sync = async ({ log }: LogWriter) => {
        // Mutation test: skip-checkpoint-fsync
        if (this.#writers.get(log.name)?.log === log) await log.syncJournaled()
      }
      await allOf([...this.#writers.values()].map((writer) => slots.run(() => sync(writer))))
      for (const generation of old) {
        generation.close()
        this.#stale.onDropped(generation)
      }
      this.#generations = current === undefined ? [] : [current]
      this.#isManifestStale = true
    }
    if (!this.#isManifestStale) return
    await this.#manifest.request()
    this.#isManifestStale = false
    // A released writer's ID stays in the manifest while a listed generation may have its entries.
    const first = current?.number ?? Number.POSITIVE_INFINITY
    for (const [id, generation] of this.#released) {
      if (generation < first || generation === Number.POSITIVE_INFINITY) this.#released.delete(id)
    }
    for (const [name, { generation }] of this.#writers) {
      if (generation < first) this.#writers.delete(name)
    }
  }

  #onError(message: string, error: unknown): void {
    if (!(error instanceof StorageError)) throw error
    const { clock, logger, probe } = this.#deps
    this.#retryAtMs = clock.monotonicMs() + RETRY_MS
    probe.journalErrors++
    if (this.#hasWarned) return
    this.#hasWarned = true
    logger.warn(message, { event: 'journal.failed', path: this.#directory, error: error.message })
  }

  /**
   * Replays the journal that a crash has left into the named logs. If a log cannot be written,
   * `prepare` retries its replay later. Throws StorageError if the journal cannot be read.
   */
  async recover(logs: readonly string[], wasClean: boolean): Promise<void> {
    const lastRun = this.#options?.lastRunOf(this.#directory)
    this.#runs = [this.#options?.runId ?? [], lastRun ?? []].flat()
    const found = this.#read(logs, { id: lastRun, wasClean })
    this.#isManifestStale = found.manifest !== undefined || found.problem !== undefined
    this.#recovery = new JournalRecovery(this.#directory, this.#deps, found, (name, entries) => {
      const ids = entries.map(({ writerId }) => writerId)
      this.#noteReleased(name, ids, Number.POSITIVE_INFINITY)
    })
    await this.#recovery.run()
    if (this.#recovery.isPending) {
      this.#logKept()
      if (found.manifest !== undefined) await this.#manifest.request().catch(ignoreStorageError)
    } else await this.#removeFiles().catch(ignoreStorageError)
    this.#isRecovered = true
  }

  /** A read error may be temporary, so only the operator can decide to accept the loss. */
  #read(logs: readonly string[], lastRun: LastRun): FoundJournal {
    const { disk, logger } = this.#deps
    try {
      return readJournal(disk, this.#directory, logs, lastRun)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      logger.error('Cannot read the journal; fix the disk, or delete the file to accept a loss', {
        event: 'journal.unreadable',
        error: error.message,
      })
      throw error
    }
  }

  #logKept(): void {
    const message =
      'Some records are only in the journal; fix the disk and restart this release before you ' +
      'roll back or move any files'
    this.#deps.logger.error(message, { event: 'journal.kept', path: this.#directory })
  }

  /** Fsyncs the segments and removes the journal, whose absence shows that they are complete. */
  async #removeFiles(): Promise<void> {
    await this.#dropOldGenerations().catch((error: unknown) => {
      // A full copy-on-write disk rejects even the manifest. Removing the files needs no space, and
      // a crash halfway through only makes the next start report a possible loss.
      const isFull = isShortage(error) && error.code === 'ENOSPC'
      if (!isFull || this.#generations.length > 0) throw error
    })
    const { disk } = this.#deps
    for (const names of [JOURNAL_FILES, MANIFEST_FILES]) {
      const paths = names
        .map((name) => `${this.#directory}/${name}`)
        .filter((path) => disk.exists(path))
      for (const path of paths) await disk.remove(path)
      if (paths.length > 0) await disk.syncDirectory(this.#directory)
    }
    this.#stale.onFilesRemoved()
    this.#isManifestStale = false
    this.#released.clear()
    this.#releasing.clear()
  }

  /**
   * Finishes any pending replay of a log and releases its entries. This must succeed before the log
   * is opened. If the disk is too full for that, returns the records that the log has to serve
   * from memory. Rejects with StorageError.
   */
  async prepare(name: string): Promise<UnreplayedTail | undefined> {
    try {
      await this.#replayAndRelease(name)
      return undefined
    } catch (error) {
      // Mutation test: strand-unreplayed-records
      if (!isShortage(error) || error.code !== 'ENOSPC') throw error
      const tail = await this.#recovery?.replayInPlace(name)
      if (tail === undefined) throw error
      return { ...tail, replay: () => this.#replayAndRelease(name) }
    }
  }

  async #replayAndRelease(name: string): Promise<void> {
    await this.#recovery?.replay(name)
    this.#writers.get(name)?.log.storeDeferred()
    await this.release(name)
  }

  /** Stops starting checkpoints. Logs can still append until they are closed. */
  async stop(): Promise<void> {
    this.#isClosed = true
    await this.#checkpoint
    await this.#spaceGivenUp
    await this.#recovery?.orphansSaved.current?.catch(ignoreStorageError)
  }

  /**
   * Closes the journal, after all logs have been closed. If every entry has reached its segment
   * durably, removes the journal files and returns true.
   */
  async close(): Promise<boolean> {
    await this.stop()
    this.#deferred.stop()
    await this.#committing
    await this.#manifest.current?.catch(ignoreStorageError)
    this.#current = undefined
    try {
      if (!this.#isRecovered) return false
      if (!this.#recovery?.isPending) {
        await this.#removeFiles()
        return true
      }
    } catch (error) {
      this.#onError('Failed to remove the journal; the next start replays it', error)
    } finally {
      for (const generation of this.#generations) generation.close()
    }
    this.#logKept()
    return false
  }
}
