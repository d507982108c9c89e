/**
 * Manages local state directories. A store partition is kept in ROOT/APP/STORE-PARTITION/N-ID,
 * using the first N that no running process has locked. Instances on one host share the tree, so a
 * partition's new owner finds the state left by the previous one.
 *
 * Each directory gets a new ID, so a process whose directory was deleted cannot write to another.
 */
import { type Clock, delay } from '../../../base/clock.ts'
import type { Disk, DiskLock } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'

export interface StateDirectoriesDeps {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  /** The root state directory, shared by all applications. */
  readonly root: string
  readonly app: string
}

export interface StateDirectory {
  /** The path of the existing state directory, or undefined if there is none. */
  readonly found: string | undefined
  /** Deletes any existing state and returns the path of a new directory. */
  renew(): Promise<string>
  release(): void
}

/** How long to wait for a process that has just lost a partition to close its store. */
const HANDOVER_MS = 1000
const POLL_AGAIN_MS = 20
const ID_BYTES = 6

export class StateDirectories {
  readonly root: string
  readonly #deps: StateDirectoriesDeps

  constructor(deps: StateDirectoriesDeps) {
    this.root = deps.root
    this.#deps = deps
  }

  /** Locks a directory for a store partition. Throws StorageError. */
  async take(store: string): Promise<StateDirectory> {
    const { disk, clock } = this.#deps
    const folder = `${this.root}/${this.#deps.app}/${store}`
    const untilMs = clock.monotonicMs() + HANDOVER_MS
    disk.makeDirectory(folder)
    let number = 1
    let lock = disk.lock(`${folder}/1.lock`)
    while (lock === undefined) {
      if (clock.monotonicMs() < untilMs) await delay(clock, POLL_AGAIN_MS)
      else number++
      lock = disk.lock(`${folder}/${number}.lock`)
    }
    return this.#directoryOf(folder, number, lock)
  }

  #directoryOf(folder: string, number: number, lock: DiskLock): StateDirectory {
    const { disk, random } = this.#deps
    const left = disk.list(folder).filter(({ name }) => name.startsWith(`${number}-`))
    const found = left.map(({ name }) => `${folder}/${name}`)
    return {
      found: found[0],
      renew: async () => {
        for (const directory of found) await disk.removeDirectory(directory)
        return `${folder}/${number}-${random.bytes(ID_BYTES).toString('hex')}`
      },
      release: () => releaseLock(lock),
    }
  }
}

export function releaseLock(lock: DiskLock | undefined): void {
  try {
    lock?.release()
  } catch (error) {
    // The next process to take the lock will detect that its holder is gone.
    if (!(error instanceof StorageError)) throw error
  }
}
