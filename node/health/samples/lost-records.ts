/**
 * Warns about records that may have been acknowledged, and that no partition serves any more. The
 * evidence is on disk, so a warning outlasts restarts and ends when the operator deletes it.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { ignoreStorageError } from '../../../storage/log/shortage.ts'
import type { Warning } from '../findings/finding.ts'
import { describeTopic } from '../findings/visibility.ts'
import { listOf } from '../rules/placement.ts'

/** A large directory is listed less often, so that listings take a constant share of the time. */
const PAUSE_MS_PER_ENTRY = 2
/** Lists the partitions that have continued without some records, one per line. */
const LOSSES_FILE = 'lost-records'

export interface LostRecordsDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly disk: Disk
  readonly directories: readonly string[]
  /** Others add partitions to these sets, and this module moves them to the file. */
  readonly losses: readonly Set<string>[]
}

export class LostRecords {
  readonly #deps: LostRecordsDeps
  readonly #path: string
  #isSaving = false
  #folders: string[] = []
  #listAtMs = 0

  constructor(deps: LostRecordsDeps) {
    this.#deps = deps
    this.#path = `${deps.directories[0]}/${LOSSES_FILE}`
  }

  /** Called once per second. After a storage error, the next call tries again. */
  async save(): Promise<void> {
    const { disk, losses } = this.#deps
    if (this.#isSaving || losses.every(({ size }) => size === 0)) return
    this.#isSaving = true
    try {
      const names = this.#partitions()
      await disk.replaceFile(this.#path, Buffer.from(`${names.join('\n')}\n`))
      for (const set of losses) for (const name of names) set.delete(name)
    } catch (error) {
      ignoreStorageError(error)
    } finally {
      this.#isSaving = false
    }
  }

  #partitions(): string[] {
    const { disk, losses } = this.#deps
    let saved = ''
    try {
      if (disk.exists(this.#path)) saved = disk.readFile(this.#path).toString()
    } catch (error) {
      ignoreStorageError(error)
    }
    const names = [...saved.split('\n'), ...losses.flatMap((set) => [...set])]
    return [...new Set(names)].filter((name) => name !== '')
  }

  *warnings(): Generator<Warning> {
    const { nodeId, clock } = this.#deps
    const shared = { kind: 'records-missing', resource: `node-${nodeId}` } as const
    if (clock.monotonicMs() >= this.#listAtMs) this.#list()
    if (this.#folders.length > 0) {
      yield {
        ...shared,
        evidence: `Node ${nodeId} has records in quarantine: ${listOf(this.#folders)}.`,
        evidenceNeeds: this.#folders.map(permissionFor),
        action: 'Run `odradek topic append FOLDER` if you need them, and then delete the folder.',
      }
    }
    const partitions = this.#partitions()
    if (partitions.length === 0) return
    yield {
      ...shared,
      resource: `partitions-of-node-${nodeId}`,
      evidence:
        'These partitions have continued after an unclean election or the loss of their only ' +
        `copy: ${listOf(partitions)}.`,
      evidenceNeeds: partitions.map(permissionFor),
      action:
        'Restore a backup or produce the records again if you need them, and then delete ' +
        `${this.#path} on node ${nodeId}.`,
    }
  }

  #list(): void {
    const { clock, disk, directories } = this.#deps
    this.#folders = []
    this.#listAtMs = clock.monotonicMs()
    for (const directory of directories) {
      try {
        const entries = disk.list(directory)
        this.#listAtMs += entries.length * PAUSE_MS_PER_ENTRY
        for (const { name, isDirectory } of entries) {
          if (!isDirectory || !name.endsWith('-stray')) continue
          const path = `${directory}/${name}`
          if (disk.list(path).some((file) => file.name.endsWith('.log'))) this.#folders.push(path)
        }
      } catch (error) {
        ignoreStorageError(error) // The replicas in that directory have findings of their own.
      }
    }
  }
}

/** Takes the name of a partition, or the path of its quarantine folder. */
const permissionFor = (name: string) =>
  describeTopic(name.replace(/^.*\/|-\d+(\.[^.]*-stray)?$/g, ''))
