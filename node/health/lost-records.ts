/** Warns about records that may have been acknowledged, and that no partition serves any more. */
import type { Clock } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { ignoreStorageError } from '../../storage/log/shortage.ts'
import type { Warning } from './findings.ts'
import { listOf } from './placement.ts'

/** A large directory is listed less often, so that listings take a constant share of the time. */
const PAUSE_MS_PER_ENTRY = 2

export interface LostRecordsDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly disk: Disk
  readonly directories: readonly string[]
  /** The partitions that have continued without committed records since this node started. */
  incomplete(): readonly string[]
}

export class LostRecords {
  readonly #deps: LostRecordsDeps
  #folders: string[] = []
  #listAtMs = 0

  constructor(deps: LostRecordsDeps) {
    this.#deps = deps
  }

  *warnings(): Generator<Warning> {
    const { nodeId, clock, incomplete } = this.#deps
    const shared = { kind: 'records-missing', resource: `node-${nodeId}` } as const
    if (clock.monotonicMs() >= this.#listAtMs) this.#list()
    if (this.#folders.length > 0) {
      yield {
        ...shared,
        evidence: `Node ${nodeId} has records in quarantine: ${listOf(this.#folders)}.`,
        action: 'Run `odradek topic restore FOLDER` if you need them, and then delete the folder.',
      }
    }
    if (incomplete().length === 0) return
    yield {
      ...shared,
      resource: `replicas-of-node-${nodeId}`,
      evidence: `Node ${nodeId} has lost records that no other node has: ${listOf(incomplete())}.`,
      action: 'Restore a backup, or produce them again. The warning ends when the node restarts.',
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
