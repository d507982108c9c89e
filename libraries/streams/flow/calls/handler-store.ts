/**
 * A store of an `each` handler. Handlers finish out of order, so a change is visible to its key at
 * once, but is committed only when its record and all earlier ones have finished.
 */

import type { Ticket } from '../../graph/call.ts'
import type { Keeper } from '../../graph/graph.ts'
import type { CommittedStore, StoredValue } from '../../state/committed-store.ts'
import type { Spellings } from '../../stores/spellings.ts'
import { CHANGE_BYTES, type Change } from '../../stores/store-cache.ts'

interface Version {
  readonly serial: number
  readonly kept: StoredValue | null
  readonly timestampMs: number
}

const NONE: ReadonlyMap<string, Version> = new Map()

function bytesOfVersion(id: string, version: Version | undefined): number {
  return version === undefined ? 0 : CHANGE_BYTES + id.length + (version.kept?.value.length ?? 0)
}

export class HandlerStore implements Keeper {
  uncommittedBytes = 0
  readonly #committed: CommittedStore
  readonly #spellings: Spellings | undefined
  /** Called when the deletion of a key has been committed. */
  readonly #onDeleted: (id: string) => void
  /** The latest uncommitted version of each key. */
  readonly #latest = new Map<string, Version>()
  #finished = new Map<string, Version>()
  #taken: ReadonlyMap<string, Version> = NONE
  #serial = 0

  constructor(
    committed: CommittedStore,
    spellings: Spellings | undefined,
    onDeleted: (id: string) => void,
  ) {
    this.#committed = committed
    this.#spellings = spellings
    this.#onDeleted = onDeleted
  }

  /** Whether a key has an entry or an uncommitted change, which may be its deletion. */
  uses(id: string): boolean {
    return this.#latest.has(id) || this.#committed.get(id) !== undefined
  }

  find(id: string): StoredValue | undefined {
    const version = this.#latest.get(id)
    return version === undefined ? this.#committed.get(id) : (version.kept ?? undefined)
  }

  set(id: string, value: string | null, timestampMs: number, ticket: Ticket): void {
    const kept = value === null ? null : { value, timestampMs }
    const version = { serial: this.#serial++, kept, timestampMs }
    this.#latest.set(id, version)
    ticket.onFinished(() => {
      const before = this.#finished.get(id)
      if (before !== undefined && before.serial > version.serial) return
      this.#finished.set(id, version)
      this.uncommittedBytes += bytesOfVersion(id, version) - bytesOfVersion(id, before)
    })
  }

  take(): readonly Change[] {
    this.#taken = this.#finished
    this.#finished = new Map()
    this.uncommittedBytes = 0
    const changes: Change[] = []
    for (const [id, { kept, timestampMs }] of this.#taken) {
      const storeKey = this.#spellings?.storedKeyOf(id) ?? id
      changes.push({ key: undefined, value: undefined, timestampMs, storeKey, kept })
    }
    return changes
  }

  onCommitted(): void {
    for (const [id, version] of this.#taken) {
      if (this.#latest.get(id) === version) this.#latest.delete(id)
      if (version.kept === null) this.#onDeleted(id)
    }
    this.#taken = NONE
  }
}
