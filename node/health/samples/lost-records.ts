/**
 * Finds records that may have been acknowledged, and that no partition serves any more. The
 * evidence is on disk, so it outlasts restarts until the operator deletes it.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { inBackground, walk } from '../../../base/slices.ts'
import { ignoreStorageError } from '../../../storage/log/shortage.ts'

/** A large directory is listed less often, so that listings take a constant share of the time. */
const PAUSE_MS_PER_ENTRY = 2
/** Lists the partitions that have continued without some records, one per line. */
const LOSSES_FILE = 'lost-records'

export interface LostRecordsDeps {
  readonly clock: Clock
  readonly disk: Disk
  readonly directories: readonly string[]
  /** Others add partitions to these sets, and this module moves them to the file. */
  readonly losses: readonly Set<string>[]
}

export class LostRecords {
  readonly path: string
  /** The quarantine folders that held records at the last listing. */
  folders: readonly string[] = []
  readonly #deps: LostRecordsDeps
  #isSaving = false
  #listAtMs = 0

  constructor(deps: LostRecordsDeps) {
    this.#deps = deps
    this.path = `${deps.directories[0]}/${LOSSES_FILE}`
  }

  /** Called once per second. After a storage error, the next call tries again. */
  async save(): Promise<void> {
    const { disk, losses } = this.#deps
    if (this.#isSaving || losses.every(({ size }) => size === 0)) return
    this.#isSaving = true
    try {
      const names = this.partitions()
      await disk.replaceFile(this.path, Buffer.from(`${names.join('\n')}\n`))
      for (const set of losses) for (const name of names) set.delete(name)
    } catch (error) {
      ignoreStorageError(error)
    } finally {
      this.#isSaving = false
    }
  }

  partitions(): string[] {
    const { disk, losses } = this.#deps
    let saved = ''
    try {
      if (disk.exists(this.path)) saved = disk.readFile(this.path).toString()
    } catch (error) {
      ignoreStorageError(error)
    }
    const names = [...saved.split('\n'), ...losses.flatMap((set) => [...set])]
    return [...new Set(names)].filter((name) => name !== '')
  }

  async listFolders(): Promise<void> {
    const { clock, disk, directories } = this.#deps
    if (clock.monotonicMs() < this.#listAtMs) return
    this.#listAtMs = Number.POSITIVE_INFINITY
    const folders: string[] = []
    let entryCount = 0
    for (const directory of directories) {
      try {
        const visits = walk(await disk.listAsync(directory), ({ name, isDirectory }) => {
          entryCount++
          if (!isDirectory || !name.endsWith('-stray')) return
          const path = `${directory}/${name}`
          if (disk.list(path).some((file) => file.name.endsWith('.log'))) folders.push(path)
        })
        await inBackground(clock, visits)
      } catch (error) {
        ignoreStorageError(error) // The replicas in that directory have findings of their own.
      }
    }
    this.folders = folders.sort()
    this.#listAtMs = clock.monotonicMs() + entryCount * PAUSE_MS_PER_ENTRY
  }
}
