/**
 * Finds and remembers the objects that cannot be read, in the tier of a partition or in its copy in
 * a backup.
 */
import type { Logger } from '../../base/logger.ts'
import { isObjectError, type ObjectStoreCode, ObjectStoreError } from '../../base/object-store.ts'
import type { Bucket } from './bucket.ts'
import type { Extent, TierPointer } from './format.ts'
import { type StoredBlock, StoredLog } from './stored-log.ts'

const DAMAGES_MAX = 20

export interface ScrubbedPartition {
  readonly topic: string
  readonly index: number
  directory(): string
  pointer(): Pick<TierPointer, 'earliestOffset' | 'range'> | undefined
}

/** An object that is missing, corrupt or unreadable. */
export interface Damage {
  /** The first offset that cannot be read. */
  readonly offset: number
  /** The offset from which reading can continue. */
  readonly endOffset: number
  readonly code: ObjectStoreCode
  /** Whether the object has records. Otherwise it only lists records, which may be intact. */
  readonly hasRecords: boolean
  readonly message: string
}

export class Scrubber {
  readonly #deps: { readonly bucket: Bucket; readonly logger: Logger }
  readonly #partition: ScrubbedPartition
  /** By offset. */
  readonly #damages = new Map<number, Damage>()

  constructor(deps: { bucket: Bucket; logger: Logger }, partition: ScrubbedPartition) {
    this.#deps = deps
    this.#partition = partition
  }

  /** The damage that has been found in the offsets that clients may read, in their order. */
  get damages(): Damage[] {
    const earliestOffset = this.#partition.pointer()?.earliestOffset ?? Number.POSITIVE_INFINITY
    for (const [offset, { endOffset }] of this.#damages) {
      if (endOffset <= earliestOffset) this.#damages.delete(offset)
    }
    return [...this.#damages.values()]
      .map((one) => ({ ...one, offset: Math.max(one.offset, earliestOffset) }))
      .sort((one, other) => one.offset - other.offset)
  }

  storedLog(how?: 'uncached'): StoredLog {
    const manifest = this.#partition.pointer()?.range.manifest ?? ''
    return new StoredLog(this.#deps.bucket, this.#partition.directory(), manifest, how)
  }

  /** Reads the block that holds `offset` from the store. Never rejects. */
  async scrub(offset: number): Promise<void> {
    const log = this.storedLog('uncached')
    await this.observed(offset, log, ({ object, entry }) => log.read(object, entry))
  }

  /** Reads one block at random. A lifecycle rule removes the oldest objects first. */
  async sample(): Promise<void> {
    const { random } = this.#deps.bucket
    const pointer = this.#partition.pointer()
    if (pointer === undefined) return
    const { earliestOffset, range } = pointer
    const share = random.below(2) * random.unit()
    await this.scrub(earliestOffset + Math.floor(share * (range.endOffset - earliestOffset)))
  }

  /**
   * Reads up to `count` blocks, of objects at random, and all of them if there are no more. Rejects
   * with ObjectStoreError if the store fails.
   */
  async sampleBlocks(count: number): Promise<void> {
    const log = this.storedLog('uncached')
    const { earliestOffset = 0 } = this.#partition.pointer() ?? {}
    const objects: Extent[] = []
    try {
      const all = count > 0 ? log.objects(({ endOffset }) => endOffset > earliestOffset) : []
      for await (const object of all) objects.push(object)
    } catch (error) {
      if (!isObjectError(error)) throw error // Otherwise `inspect` reports the manifest.
    }
    for (let left = count; left > 0 && objects.length > 0;) {
      const [object] = objects.splice(this.#deps.bucket.random.below(objects.length), 1) as [Extent]
      let offset = Math.max(object.startOffset, earliestOffset)
      const read = async ({ object, entry }: StoredBlock) => {
        await this.#deps.bucket.pace('fetch', entry.sizeBytes)
        await log.read(object, entry)
        offset = entry.endOffset
      }
      while (offset < object.endOffset && left-- > 0 && (await this.#read(offset, log, read)));
    }
  }

  /**
   * Finds the missing, truncated and archived objects by listing the directory, and checks the
   * known damage again. Rejects with ObjectStoreError if the store fails.
   */
  async inspect(): Promise<void> {
    const log = this.storedLog('uncached')
    const pointer = this.#partition.pointer()
    if (!pointer?.range.manifest) return
    for (const { offset } of this.damages) await this.scrub(offset)
    const sizes = await this.#deps.bucket.sizes(log.directory)
    const sizeOf = (name: string, usual: number) =>
      sizes.has(name) ? (sizes.get(name) ?? usual) : 0
    let offset = pointer.earliestOffset
    try {
      for await (const { name, endOffset, sizeBytes } of log.objects(
        (it) => it.endOffset > offset,
      )) {
        const isWhole =
          sizeOf(`${name}.log`, sizeBytes) === sizeBytes && sizeOf(`${name}.meta`, 1) > 0
        if (!isWhole && this.#damages.size < DAMAGES_MAX) {
          await this.#read(endOffset - 1, log, ({ object, entry }) => log.read(object, entry))
        }
        offset = endOffset
      }
    } catch (error) {
      if (!isObjectError(error)) throw error
      this.#onDamage({ offset, endOffset: pointer.range.endOffset, hasRecords: false }, error)
    }
  }

  /** Calls `read` for the block of `offset`, and keeps track of damage. False if it failed. */
  protected observed(
    offset: number,
    log: StoredLog,
    read: (stored: StoredBlock) => Promise<unknown>,
  ): Promise<boolean> {
    return this.#read(offset, log, read).catch((error: unknown) => {
      if (!(error instanceof ObjectStoreError)) throw error
      return false
    })
  }

  async #read(
    offset: number,
    log: StoredLog,
    read: (stored: StoredBlock) => Promise<unknown>,
  ): Promise<boolean> {
    const { earliestOffset = offset, range } = this.#partition.pointer() ?? {}
    const holds = (extent: Extent) => extent.startOffset <= offset && offset < extent.endOffset
    const placeOf = (one: Extent, hasRecords: boolean) => {
      return { offset: one.startOffset, endOffset: one.endOffset, hasRecords }
    }
    const whole = { offset: earliestOffset, endOffset: range?.endOffset ?? offset + 1 }
    let place = { ...whole, hasRecords: false }
    let block: Extent | undefined
    try {
      for await (const object of log.objects(holds)) {
        place = placeOf(object, object.name === '')
        const index = await log.index(object)
        const entry = index.blocks.find(holds)!
        block = entry
        place = placeOf(object, true)
        await read({ object, index, entry })
        for (const damage of this.#damages.values()) {
          if (damage.offset <= offset && offset < damage.endOffset)
            this.#damages.delete(damage.offset)
        }
        return true
      }
    } catch (error) {
      if (!isObjectError(error)) throw error
      // The other blocks of a corrupt object may be intact.
      this.#onDamage(block && error.code === 'corrupt' ? placeOf(block, true) : place, error)
    }
    return false
  }

  #onDamage(place: Omit<Damage, 'code' | 'message'>, { code, message }: ObjectStoreError): void {
    const known = this.#damages.get(place.offset)
    if (known === undefined && this.damages.length === DAMAGES_MAX) return
    this.#damages.set(place.offset, { ...place, code, message })
    if (known?.message === message) return
    const { topic, index: partition } = this.#partition
    this.#deps.logger.error('Records in the object store cannot be read', {
      event: 'tier.object_damaged',
      topic,
      partition,
      offset: place.offset,
      error: message,
    })
  }
}
