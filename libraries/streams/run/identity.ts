/**
 * The persistent identity of an instance, by which its group and its transactions recognize it
 * after a restart on the same host. It is stored in ROOT/APP/processes/N.json, using the first N
 * that no running process has locked.
 */
import type { DiskLock } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { TopicPartition } from '../partition.ts'
import { releaseLock, type StateDirectoriesDeps } from '../state/state-directories.ts'

export interface IdentityDeps extends Omit<StateDirectoriesDeps, 'clock'> {
  /** The host name. A copy of the state directory on another host gets a new identity. */
  readonly host: string
}

interface StoredIdentity {
  readonly id: string
  readonly host: string
  readonly share: readonly TopicPartition[]
}

const ID_BYTES = 8
const ID = /^[0-9a-f]{16}$/

export class Identity {
  readonly id: string
  /** The partitions assigned to this instance before it restarted. */
  readonly had: readonly TopicPartition[]
  readonly #deps: IdentityDeps
  #path: string | undefined
  #lock: DiskLock | undefined
  #keeping: Promise<void> = Promise.resolve()

  constructor(deps: IdentityDeps) {
    this.#deps = deps
    const kept = this.#take()
    const isSame = kept !== undefined && kept.host === deps.host
    this.id = isSame ? kept.id : deps.random.bytes(ID_BYTES).toString('hex')
    this.had = kept?.share ?? []
  }

  /**
   * Persists the assignment for the next start. This is best effort if the disk is not writable.
   */
  keep(share: readonly TopicPartition[]): Promise<void> {
    const path = this.#path
    if (path === undefined) return Promise.resolve()
    const kept: StoredIdentity = { id: this.id, host: this.#deps.host, share }
    this.#keeping = this.#keeping.then(async () => {
      try {
        await this.#deps.disk.replaceFile(path, Buffer.from(JSON.stringify(kept)))
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
      }
    })
    return this.#keeping
  }

  async release(): Promise<void> {
    await this.#keeping
    releaseLock(this.#lock)
    this.#lock = undefined
  }

  #take(): StoredIdentity | undefined {
    const { disk, root, app } = this.#deps
    const folder = `${root}/${app}/processes`
    try {
      disk.makeDirectory(folder)
      for (let number = 1; this.#lock === undefined; number++) {
        this.#path = `${folder}/${number}.json`
        // The application's directory also has the stores of partitions that have moved away.
        this.#lock = disk.lock(`${folder}/${number}.lock`, `${root}/${app}`)
      }
      return parsed(disk.readFile(this.#path!))
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (error.code !== 'ENOENT') this.#path = undefined
      return undefined
    }
  }
}

/** Returns undefined if the file is corrupt, in which case the process gets a new identity. */
function parsed(bytes: Buffer): StoredIdentity | undefined {
  try {
    const { id, host, share } = JSON.parse(bytes.toString()) as StoredIdentity
    if (!ID.test(id)) return undefined
    const isPartition = ({ topic, partition }: TopicPartition) => {
      return typeof topic === 'string' && Number.isSafeInteger(partition) && partition >= 0
    }
    return { id, host, share: share.filter(isPartition) }
  } catch {
    return undefined
  }
}
