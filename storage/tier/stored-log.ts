/**
 * The records that one manifest lists. A manifest never changes: `rewrite` stores a new one, which
 * shares its pages and objects with the old one. Every method may reject with ObjectStoreError.
 */
import { assert } from '../../base/assert.ts'
import { crc32c } from '../../base/crc32c.ts'
import { ObjectStoreError } from '../../base/object-store.ts'
import { baseOffsetAt, batchSizeAt, lastOffsetAt } from '../../base/wire/batch/batch-layout.ts'
import type { EpochStart } from '../log/state/leader-epochs.ts'
import type { Bucket } from './bucket.ts'
import {
  type BlockEntry,
  type Extent,
  emptyRange,
  extentOf,
  type Manifest,
  newName,
  type ObjectIndex,
  retentionTimeOf,
  type Span,
  type StoredRange,
  type Writer,
} from './format.ts'

const PAGE_OBJECTS = 1000
const EPOCHS_MAX = 8
const EMPTY: Manifest = { pages: [], objects: [], epochs: [] }

/** An object that has been uploaded, and is not in a manifest yet. */
export interface NewObject {
  readonly span: Span
  readonly epochs: readonly EpochStart[]
}

export interface Rewrite {
  readonly writer: Writer
  /** The objects that end at or before this offset are left out. */
  readonly earliestOffset: number
  readonly added: readonly NewObject[]
  /** The result of `trimFirst`, which replaces the first object that is kept. */
  readonly first?: Span | undefined
  /** Fewer than the usual number of objects in a page, for tests. */
  readonly pageObjects?: number | undefined
}

export class StoredLog {
  readonly directory: string
  readonly #bucket: Bucket
  readonly #manifest: string
  readonly #usesCache: boolean

  /** `manifest` is '' for an empty log. Checks of the store pass `'uncached'`. */
  constructor(bucket: Bucket, directory: string, manifest: string, how?: 'uncached') {
    this.#bucket = bucket
    this.directory = directory
    this.#manifest = manifest
    this.#usesCache = how === undefined
  }

  #document<T>(name: string): Promise<T> {
    const key = this.directory + name
    return this.#usesCache ? this.#bucket.cachedDocument(key) : this.#bucket.getDocument(key)
  }

  async manifest(): Promise<Manifest> {
    return this.#manifest === '' ? EMPTY : this.#document(`${this.#manifest}.manifest`)
  }

  page({ name }: Span): Promise<readonly Span[]> {
    return this.#document(`${name}.page`)
  }

  /** Yields the wanted objects in order. `isWanted` must hold for a page if it does for a part. */
  async *objects(isWanted: (extent: Extent) => boolean = () => true): AsyncGenerator<Span> {
    const { pages, objects } = await this.manifest()
    for (const page of pages) {
      if (!isWanted(page)) continue
      for (const object of await this.page(page)) if (isWanted(object)) yield object
    }
    for (const object of objects) if (isWanted(object)) yield object
  }

  /** Yields the wanted blocks in order. */
  async *blocks(isWanted: (extent: Extent) => boolean = () => true): AsyncGenerator<StoredBlock> {
    for await (const object of this.objects(isWanted)) {
      const index = await this.index(object)
      for (const entry of index.blocks) if (isWanted(entry)) yield { object, index, entry }
    }
  }

  async index({ name, startOffset, endOffset }: Span): Promise<ObjectIndex> {
    if (name !== '') return this.#document(`${name}.meta`)
    throw new ObjectStoreError(
      'missing',
      `No object in ${this.#bucket.fullKey(this.directory)} has the offsets ${startOffset} to ` +
        `${endOffset - 1}, which left the local log before they were copied`,
    )
  }

  /** Reads and verifies one block. */
  read({ name }: Pick<Span, 'name'>, entry: BlockEntry): Promise<Buffer> {
    const verified = (bytes: Buffer) => {
      return bytes.length === entry.sizeBytes && crc32c(bytes) === entry.crc ? bytes : undefined
    }
    return this.#bucket.get(`${this.directory}${name}.log`, verified, entry)
  }

  /** Stores an object of records and its index, and proves that they can be read. */
  async write(name: string, bytes: Buffer, index: ObjectIndex): Promise<void> {
    await this.#bucket.put(`${this.directory}${name}.log`, bytes)
    // The last block also shows that the object has its full length.
    await this.read({ name }, index.blocks.at(-1)!)
    await this.#bucket.putDocument(`${this.directory}${name}.meta`, index)
  }

  /**
   * Copies the object that holds `earliestOffset` without the batches before that offset, so that
   * deleted records do not pass into new backups. Returns undefined if it has no such batch.
   */
  async trimFirst(earliestOffset: number, writer: Writer): Promise<Span | undefined> {
    const isKept = ({ endOffset }: Extent) => endOffset > earliestOffset
    const { value: object } = await this.objects(isKept).next()
    if (!object?.name || object.startOffset >= earliestOffset) return undefined
    const { blocks: old, ...unchanged } = await this.index(object)
    const [head, ...rest] = old.filter(isKept) as [BlockEntry, ...BlockEntry[]]
    let kept = await this.read(object, head)
    while (lastOffsetAt(kept, 0) < earliestOffset) kept = kept.subarray(batchSizeAt(kept, 0))
    const removedBytes = head.position + head.sizeBytes - kept.length
    if (removedBytes === 0) return undefined
    const startOffset = Math.min(earliestOffset, baseOffsetAt(kept, 0))
    const blocks = [
      { ...head, startOffset, position: 0, sizeBytes: kept.length, crc: crc32c(kept) },
      ...rest.map((entry) => ({ ...entry, position: entry.position - removedBytes })),
    ]
    const parts = [kept]
    for (const entry of rest) parts.push(await this.read(object, entry))
    const bytes = Buffer.concat(parts)
    const name = newName(startOffset, writer, this.#bucket.random)
    await this.#bucket.pace('copy', bytes.length)
    await this.write(name, bytes, { ...unchanged, blocks })
    return { ...object, name, startOffset, sizeBytes: bytes.length }
  }

  /**
   * Calls `visit` with the name, within the directory, of the manifest and of everything that it
   * refers to. Calls that share `seenPages` read a page that several manifests list only once.
   */
  async eachName(visit: (name: string) => void, seenPages = new Set<string>()): Promise<void> {
    if (this.#manifest === '') return
    const visitObject = ({ name }: Span) => {
      if (name === '') return
      visit(`${name}.log`)
      visit(`${name}.meta`)
    }
    const { pages, objects } = await this.manifest()
    visit(`${this.#manifest}.manifest`)
    for (const page of pages.filter(({ name }) => !seenPages.has(name))) {
      visit(`${page.name}.page`)
      for (const object of await this.page(page)) visitObject(object)
      seenPages.add(page.name)
    }
    objects.forEach(visitObject)
  }

  /** Summarizes a manifest that is not empty. */
  async range(): Promise<StoredRange> {
    return this.#summary(this.#manifest, await this.manifest())
  }

  async #summary(name: string, { pages, objects, epochs }: Manifest): Promise<StoredRange> {
    const first = pages.length > 0 ? await this.page(pages[0]!) : objects
    const oldest = { ...extentOf(first.slice(0, 1)), maxTimestampMs: retentionTimeOf(first[0]!) }
    return { ...extentOf([...pages, ...objects]), manifest: name, oldest, epochs }
  }

  async rewrite(change: Rewrite): Promise<StoredRange> {
    const { writer, earliestOffset, added, first, pageObjects = PAGE_OBJECTS } = change
    const old = await this.manifest()
    const isKept = ({ endOffset }: Extent) => endOffset > earliestOffset
    const pages = old.pages.filter(isKept)
    const objects = old.objects.filter(isKept)
    if (pages[0] !== undefined && pages[0].startOffset < earliestOffset) {
      const page = await this.page(pages[0])
      const kept = page.filter(isKept)
      if (first !== undefined) kept[0] = first
      if (kept[0] !== page[0]) pages[0] = await this.#putPage(kept, writer)
    } else if (first !== undefined) objects[0] = first
    const epochs = [...old.epochs]
    for (const { span, epochs: starts } of added.filter((one) => isKept(one.span))) {
      const startOffset = (objects.at(-1) ?? pages.at(-1))?.endOffset ?? span.startOffset
      assert(startOffset <= span.startOffset, 'objects do not overlap')
      if (startOffset < span.startOffset) {
        objects.push({ ...span, name: '', startOffset, endOffset: span.startOffset, sizeBytes: 0 })
      }
      objects.push(span)
      for (const start of starts) if (start.epoch !== epochs.at(-1)?.epoch) epochs.push(start)
    }
    while (objects.length >= pageObjects) {
      pages.push(await this.#putPage(objects.splice(0, pageObjects), writer))
    }
    const last = objects.at(-1) ?? pages.at(-1)
    if (last === undefined) return emptyRange(earliestOffset)
    const manifest = { pages, objects, epochs: epochs.slice(-EPOCHS_MAX) }
    const name = newName(last.endOffset, writer, this.#bucket.random)
    await this.#bucket.putDocument(`${this.directory}${name}.manifest`, manifest)
    return this.#summary(name, manifest)
  }

  async #putPage(objects: readonly Span[], writer: Writer): Promise<Span> {
    const extent = extentOf(objects)
    const name = newName(extent.startOffset, writer, this.#bucket.random)
    await this.#bucket.putDocument(`${this.directory}${name}.page`, objects)
    return { name, ...extent }
  }
}

export interface StoredBlock {
  readonly object: Span
  readonly index: ObjectIndex
  readonly entry: BlockEntry
}
