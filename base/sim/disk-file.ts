/**
 * A simulated file. It consists of the durable image, the page cache that readers see, and the
 * unsynced operations between them, each of which a power failure may keep, drop or tear.
 *
 * Invariant: applying all unsynced operations to the durable image gives the cache, unless an fsync
 * has failed.
 */
import { assert } from '../assert.ts'
import { copyBytes, Image, type ImageDelta } from './disk-image.ts'
import type { SimRandom } from './random.ts'

const SECTOR_BYTES = 512

type Unsynced =
  | { readonly sequence: number; readonly position: number; readonly bytes: Uint8Array }
  | { readonly sequence: number; readonly size: number }

/** An fsync in flight, which covers all operations up to `sequence`. */
export interface FileSync {
  readonly sequence: number
  readonly delta: ImageDelta
}

const BLOCK_BYTES = 4096

export class SimInode {
  modifiedMs: number
  /** A token that is replaced whenever the durable image changes. */
  durableMark: object = {}
  #cache = new Image()
  #durable = new Image()
  #unsynced: Unsynced[] = []
  #syncs: FileSync[] = []
  /** Ranges that the device cannot read. The page cache hides those that are `isCached`. */
  badRanges: { from: number; to: number; isCached: boolean }[] = []
  #sequence = 0
  #hasFailedSync = false

  constructor(nowMs: number) {
    this.modifiedMs = nowMs
  }

  get size(): number {
    return this.#cache.size
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    return this.#cache.read(target, targetStart, length, position)
  }

  isReadable(position: number, length: number, isFromDevice = false): boolean {
    return !this.badRanges.some(({ from, to, isCached }) => {
      return from < position + length && to > position && (isFromDevice || !isCached)
    })
  }

  /** A file system has to read a block before it can overwrite only a part of its contents. */
  isWritable(position: number, length: number): boolean {
    if (this.badRanges.length === 0 || length === 0) return true
    const end = position + length
    const before = position % BLOCK_BYTES
    const lastBlock = end - (end % BLOCK_BYTES)
    if (before > 0 && !this.isReadable(position - before, BLOCK_BYTES)) return false
    return lastBlock === end || end >= this.size || this.isReadable(lastBlock, BLOCK_BYTES)
  }

  /** A device replaces the bad sectors that are overwritten, and frees those that are cut off. */
  #heal(position: number, end: number): void {
    this.badRanges = this.badRanges
      .flatMap((bad) => [
        { ...bad, to: Math.min(bad.to, position) },
        { ...bad, from: Math.max(bad.from, end) },
      ])
      .filter(({ from, to }) => from < to)
  }

  /** Replaces bytes read from the cache with what the device holds after a writeback. */
  revealFailedSyncs(bytes: Uint8Array, position: number): void {
    if (!this.#hasFailedSync) return
    const device = this.#durable.clone()
    for (const operation of this.#unsynced) apply(device, operation)
    device.read(bytes.fill(0), 0, bytes.length, position)
  }

  readDurable(): Buffer {
    const content = Buffer.alloc(this.#durable.size)
    this.#durable.read(content, 0, content.length, 0)
    return content
  }

  write(source: Uint8Array, start: number, end: number, position: number): void {
    if (start === end) return
    if (this.badRanges.length > 0) this.#heal(position, position + end - start)
    const bytes = Buffer.allocUnsafe(end - start)
    copyBytes(source, start, bytes.length, bytes, 0)
    this.#unsynced.push({ sequence: ++this.#sequence, position, bytes })
    this.#cache.write(bytes, 0, bytes.length, position)
  }

  resize(size: number): void {
    this.#heal(size, Number.POSITIVE_INFINITY)
    this.#unsynced.push({ sequence: ++this.#sequence, size })
    this.#cache.resize(size)
  }

  beginSync(): FileSync {
    const sync = { sequence: this.#sequence, delta: this.#cache.takeDelta() }
    this.#syncs.push(sync)
    return sync
  }

  /** Makes everything that was written before `beginSync` durable. */
  completeSync(sync: FileSync): void {
    // An fsync also completes any earlier ones that are still in flight.
    while (this.#syncs.length > 0 && this.#syncs[0]!.sequence <= sync.sequence) {
      this.#durable.applyDelta(this.#syncs.shift()!.delta)
      this.durableMark = {}
    }
    this.#unsynced = this.#unsynced.filter(({ sequence }) => sequence > sync.sequence)
  }

  /**
   * Fails an fsync as Linux does: the pages are marked clean although they never reached the
   * device. Readers see them until a power failure, and a later successful fsync does not persist
   * them.
   */
  failSync(sync: FileSync): void {
    const index = this.#syncs.indexOf(sync)
    if (index < 0) return // a later fsync has already covered it
    const covered = index === 0 ? 0 : this.#syncs[index - 1]!.sequence
    this.#syncs.splice(index, 1)
    this.#hasFailedSync = true
    this.#unsynced = this.#unsynced.filter(
      ({ sequence }) => sequence <= covered || sequence > sync.sequence,
    )
  }

  /** Drops the cache. Each unsynced operation may or may not have reached the device. */
  powerLoss(random: SimRandom): void {
    const operations = this.#unsynced
    const style = random.below(8)
    // Either a prefix of the operations survives, possibly followed by a torn one, or each
    // operation survives independently.
    const cut = style < 4 ? random.below(operations.length + 1) : -1
    operations.forEach((operation, index) => {
      if (style === 6 || (cut >= 0 && index > cut)) return
      const isWhole = style === 7 || (cut >= 0 ? index < cut : random.chance(0.4))
      if (isWhole) apply(this.#durable, operation)
      else if ('bytes' in operation && random.chance(0.5)) tear(this.#durable, operation, random)
    })
    this.#durable.takeDelta()
    this.durableMark = {}
    for (const bad of this.badRanges) bad.isCached = false
    this.#cache = this.#durable.clone()
    this.#unsynced = []
    this.#syncs = []
  }

  /** Returns a fully durable copy of the contents that readers currently see. */
  clone(): SimInode {
    const copy = new SimInode(this.modifiedMs)
    copy.#cache = this.#cache.clone()
    copy.#durable = this.#cache.clone()
    return copy
  }

  /** Truncates the cached contents and makes the result durable. */
  shorten(size: number): void {
    assert(size <= this.size, 'a truncation does not grow the file')
    this.#heal(size, Number.POSITIVE_INFINITY)
    this.#cache.resize(size)
    this.#cache.takeDelta()
    this.#durable = this.#cache.clone()
    this.#unsynced = []
    this.#syncs = []
    this.durableMark = {}
  }

  /** Silently overwrites bytes in both the cache and the durable image. */
  corrupt(position: number, bytes: Uint8Array): void {
    assert(position >= 0 && position + bytes.length <= this.size, 'the range is within the file')
    this.#cache.write(bytes, 0, bytes.length, position)
    const durableEnd = Math.min(position + bytes.length, this.#durable.size)
    if (durableEnd > position) this.#durable.write(bytes, 0, durableEnd - position, position)
    this.durableMark = {}
  }
}

function apply(image: Image, operation: Unsynced): void {
  if ('bytes' in operation) {
    image.write(operation.bytes, 0, operation.bytes.length, operation.position)
  } else image.resize(operation.size)
}

/**
 * Simulates a torn write of only some sectors. If the new size was persisted first, gaps are zeros.
 */
function tear(
  image: Image,
  { position, bytes }: { readonly position: number; readonly bytes: Uint8Array },
  random: SimRandom,
): void {
  const end = position + bytes.length
  const firstSector = Math.floor(position / SECTOR_BYTES)
  const sectorCount = Math.floor((end - 1) / SECTOR_BYTES) - firstSector + 1
  const prefix = random.chance(0.5) ? random.below(sectorCount + 1) : -1
  if (random.chance(0.5)) image.resize(Math.max(image.size, end))
  for (let i = 0; i < sectorCount; i++) {
    const arrives = prefix >= 0 ? i < prefix : random.chance(0.5)
    if (!arrives) continue
    const from = Math.max(position, (firstSector + i) * SECTOR_BYTES)
    const to = Math.min(end, (firstSector + i + 1) * SECTOR_BYTES)
    image.write(bytes, from - position, to - position, from)
  }
}
