/** A node's view of the cluster's newest backup, whose objects the leaders sample and repair. */
import type { CopyPointer } from '../tier/led-partition.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import { failureOf, partitionKey } from './calls.ts'
import { readCatalog } from './catalog.ts'

export class NewestCopies {
  readonly #tier: NodeTier
  #loading: { readonly backupId: string; readonly done: Promise<void> } | undefined
  /** By `partitionKey`. */
  #copies = new Map<string, CopyPointer>()

  constructor(tier: NodeTier) {
    this.#tier = tier
  }

  of(topicId: string, index: number): CopyPointer | undefined {
    return this.#copies.size === 0 ? undefined : this.#copies.get(partitionKey(topicId, index))
  }

  /** Reads the backup's catalog, unless that was done before. Never rejects. */
  async load(backupId: string | null): Promise<void> {
    if (backupId !== null && backupId !== this.#loading?.backupId) {
      this.#loading = { backupId, done: this.#read(backupId) }
    }
    await this.#loading?.done
  }

  async #read(backupId: string): Promise<void> {
    const { bucket, namespace: clusterId } = this.#tier
    const catalog = await readCatalog(bucket, { clusterId, backupId }).catch(failureOf)
    if (this.#loading?.backupId !== backupId) return
    this.#copies = new Map()
    if (catalog instanceof Error) {
      this.#loading = undefined // The next call tries again.
      return
    }
    // A backup of unknown history may be that of a copy of the cluster, which has other records.
    if (catalog.writers === undefined) return
    for (const { id, partitions } of catalog.topics) {
      for (const [index, { copy, own: range }] of partitions.entries()) {
        const earliestOffset = Math.max(copy.earliestOffset, range.startOffset)
        if (range.manifest) this.#copies.set(partitionKey(id, index), { earliestOffset, range })
      }
    }
  }
}
