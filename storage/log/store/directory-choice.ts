/**
 * Chooses the log directory for a new log. Directories get logs in proportion to their free space,
 * and a replica that is about to be copied goes where it fits.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { ignoreStorageError } from '../shortage.ts'

interface Candidate {
  readonly path: string
  logCount: number
}

export interface Wish {
  /** The log directory to use, whatever its space. */
  readonly parent?: string | undefined
  /** The size that the log will have once it has been copied. */
  readonly expectedBytes?: number | undefined
}

interface ChoiceDeps {
  readonly disk: Pick<Disk, 'space'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A log keeps growing while it is copied. */
const GROWTH = 1.1
/** A log that is not open after this long has failed or been removed. */
const CREATION_MS = 10_000

export class DirectoryChoice {
  readonly #sizeOf: (name: string) => number | undefined
  /** The logs that have not reached their expected size, by name. */
  readonly #incoming = new Map<string, { path: string; bytes: number; atMs: number }>()

  /** `sizeOf` returns undefined for a log that is not open. */
  constructor(sizeOf: (name: string) => number | undefined) {
    this.#sizeOf = sizeOf
  }

  /** Returns one of `all`, whose `logCount` then includes the new log. */
  async take<T extends Candidate>(deps: ChoiceDeps, all: readonly T[], name: string, wish: Wish) {
    const { parent, expectedBytes: bytes = 0 } = wish
    let chosen = all.length === 1 ? all[0] : all.find(({ path }) => path === parent)
    if (chosen === undefined) {
      const spaces = all.map(({ path }) => deps.disk.space(path).catch(ignoreStorageError))
      const free = (await Promise.all(spaces)).map((one) => one?.freeBytes ?? 0)
      const atMs = deps.clock.monotonicMs()
      const ranked = all.map((directory, at) => {
        const left = free[at]! - this.#promisedBytes(directory.path, atMs) - bytes * GROWTH
        return { directory, share: left > 0 ? left / (directory.logCount + 1) : left }
      })
      ranked.sort((a, b) => b.share - a.share || a.directory.logCount - b.directory.logCount)
      chosen = ranked[0]!.directory
      if (bytes > 0) this.#incoming.set(name, { path: chosen.path, bytes, atMs })
    }
    chosen.logCount++
    return chosen
  }

  #promisedBytes(directory: string, nowMs: number): number {
    let total = 0
    for (const [name, { path, bytes, atMs }] of this.#incoming) {
      const missing = bytes - (this.#sizeOf(name) ?? (nowMs - atMs < CREATION_MS ? 0 : bytes))
      if (missing <= 0) this.#incoming.delete(name)
      else if (path === directory) total += missing
    }
    return total
  }
}
