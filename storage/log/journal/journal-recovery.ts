/**
 * Moves the entries that the previous run left in a journal to their logs, or to quarantine. On a
 * failing or full disk this outlasts the startup. The journal takes no new entries meanwhile.
 */
import type { Disk } from '../../../base/disk.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Random } from '../../../base/random.ts'
import { SharedWork, Slots } from '../concurrency.ts'
import type { UnreplayedTail } from '../files/unreplayed-tail.ts'
import type { LogProbe } from '../probe.ts'
import { type FullDiskGate, ignoreStorageError, withRecoverySpace } from '../shortage.ts'
import type { Entry } from './frames.ts'
import { quarantineEntries } from './orphans.ts'
import { type FoundJournal, replayLog, splitAtEnd, trimJournal } from './replay.ts'

const REPLAY_SYNCS = 16

export interface RecoveryDeps {
  readonly disk: Disk
  readonly random: Random
  readonly logger: Logger
  readonly probe: LogProbe
  readonly gate: FullDiskGate
}

/** Receives the entries that the next recovery must skip. */
type Release = (name: string, entries: readonly Entry[]) => void

export class JournalRecovery {
  /** The previous run's manifest, whose generations stay listed until recovery is done. */
  readonly manifest: FoundJournal['manifest']
  readonly orphansSaved = new SharedWork(() => this.#quarantineOrphans())
  readonly #directory: string
  readonly #deps: RecoveryDeps
  /** Replays and orphans are removed from it once they are durable elsewhere. */
  readonly #found: FoundJournal
  readonly #release: Release

  constructor(directory: string, deps: RecoveryDeps, found: FoundJournal, release: Release) {
    this.manifest = found.manifest
    this.#directory = directory
    this.#deps = deps
    this.#found = found
    this.#release = release
  }

  /** Whether some entries are still only in the journal. */
  get isPending(): boolean {
    return this.#found.replays.size > 0 || this.#found.orphans.size > 0
  }

  get orphanNames(): string[] {
    return [...this.#found.orphans.keys()]
  }

  mustReplay(name: string): boolean {
    return this.#found.replays.has(name)
  }

  /** Makes the first attempt for every log. The entries of those that fail stay pending. */
  async run(): Promise<void> {
    const { disk, gate, logger, probe } = this.#deps
    const { replays, orphans, problem } = this.#found
    const path = this.#directory
    if (problem !== undefined) {
      probe.journalLosses++
      logger.error('Journal is incomplete; its logs may lack their newest records', {
        event: 'journal.incomplete',
        path,
        reason: problem,
      })
    }
    const logs = replays.size
    const slots = new Slots(REPLAY_SYNCS)
    const replay = (name: string) => slots.run(() => this.replay(name)).catch(ignoreStorageError)
    await Promise.all([...replays.keys()].map(replay))
    if (replays.size > 0 && this.manifest !== undefined && gate.isFull) {
      await trimJournal(disk, path, this.#found).catch(ignoreStorageError)
      await Promise.all([...replays.keys()].map(replay))
    }
    if (orphans.size > 0) await this.orphansSaved.request().catch(ignoreStorageError)
    if (logs === 0) return
    const failed = replays.size
    logger.info('Replayed the journal', { event: 'journal.replayed', path, logs, failed })
  }

  /** Replays the entries of a log, if it has any left. Rejects with StorageError. */
  async replay(name: string): Promise<void> {
    const replay = this.#found.replays.get(name)
    if (replay === undefined) return
    const deps = this.#deps
    const path = `${this.#directory}/${name}`
    const unwritten = await withRecoverySpace(deps, () => replayLog(deps, path, replay))
    if (unwritten.length > 0) await this.#quarantine(name, unwritten)
    this.#found.replays.delete(name)
    this.#release(name, replay.entries)
  }

  /** Replays what needs no new disk space, and returns the rest if it forms the log's tail. */
  async replayInPlace(name: string): Promise<Omit<UnreplayedTail, 'replay'> | undefined> {
    const path = `${this.#directory}/${name}`
    const replay = this.#found.replays.get(name)
    const split = replay && splitAtEnd(this.#deps.disk, path, replay)
    if (split === undefined) return undefined
    const { inPlace, ...tail } = split
    return (await replayLog(this.#deps, path, inPlace)).length > 0 ? undefined : tail
  }

  /** Gives up the entries of a log that is being deleted. */
  discard(name: string): void {
    this.#release(name, this.#found.replays.get(name)?.entries ?? [])
    this.#found.replays.delete(name)
  }

  async #quarantineOrphans(): Promise<void> {
    for (const [name, entries] of this.#found.orphans) {
      await this.#quarantine(name, entries)
      this.#found.orphans.delete(name)
      this.#release(name, entries)
    }
  }

  async #quarantine(name: string, entries: readonly Entry[]): Promise<void> {
    const path = await withRecoverySpace(this.#deps, () =>
      quarantineEntries(this.#deps, { directory: this.#directory, name }, entries),
    )
    if (path === undefined) return
    const message =
      'Quarantined journal records (*-stray) that cannot be replayed into their log; see ' +
      'odradek topic append'
    this.#deps.logger.error(message, { event: 'journal.records_quarantined', path })
  }
}
