/**
 * Read-only copies of the stores that other instances own, for queries. A copy is restored from its
 * changelog when it is first queried, and catches up before each query.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Changelog } from './changelog.ts'
import type { CommittedStore, StoreSource } from './committed-store.ts'

export interface CopiesDeps {
  readonly clock: Clock
  readonly changelog: (source: StoreSource, partition: number) => Promise<Changelog>
  readonly open: (source: StoreSource, partition: number, end: number) => Promise<CommittedStore>
}

interface Copy {
  readonly rows: CommittedStore
  readonly changelog: Changelog
  /** The copy has every change before this offset. */
  readonly offset: number
  /** When that was the end of the changelog. */
  readonly atMs: number
}

export class StoreCopies {
  readonly #deps: CopiesDeps
  /** The last update of each copy. Updates run in sequence. */
  readonly #copies = new Map<string, Promise<Copy>>()
  /** The updates that have not begun, which further queries can therefore share. */
  readonly #queued = new WeakSet<Promise<Copy>>()

  constructor(deps: CopiesDeps) {
    this.#deps = deps
  }

  /**
   * Returns a copy with all that was committed before the call. Throws KafkaError or ClientError.
   */
  async rowsOf(source: StoreSource, partition: number): Promise<CommittedStore> {
    const name = `${source.name} ${partition}`
    const last = this.#copies.get(name)
    if (last !== undefined && this.#queued.has(last)) return (await last).rows
    const before = last?.catch(() => undefined)
    const updated: Promise<Copy> = Promise.resolve(before).then(async (copy) => {
      this.#queued.delete(updated)
      return (copy && (await this.#catchUp(copy))) ?? this.#restore(source, partition)
    })
    this.#copies.set(name, updated)
    this.#queued.add(updated)
    return (await updated).rows
  }

  /** Makes the next queries restore their copies, as the disk may have lost them. */
  clear(): void {
    this.#copies.clear()
  }

  async #restore(own: StoreSource, partition: number): Promise<Copy> {
    // The instance may be assigned the store itself meanwhile, so the copy has another name.
    const source = { ...own, name: `${own.name}+copy`, isRebuilt: true }
    const changelog = await this.#deps.changelog(source, partition)
    const atMs = this.#deps.clock.nowMs()
    const offset = await changelog.end()
    const rows = await this.#deps.open(source, partition, offset)
    return { rows, changelog, offset, atMs }
  }

  /** Returns undefined if the changelog may no longer have all the changes that the copy lacks. */
  async #catchUp(copy: Copy): Promise<Copy | undefined> {
    const { changelog, rows } = copy
    const atMs = this.#deps.clock.nowMs()
    const end = await changelog.end()
    if (end === copy.offset) return { ...copy, atMs }
    const [start, ageMsMax] = await Promise.all([changelog.start(), changelog.copyAgeMsMax()])
    if (copy.offset < start || copy.offset > end || atMs - copy.atMs >= ageMsMax) return undefined
    for await (const { changes, offset } of changelog.read(copy.offset, end)) {
      rows.write(changes, offset)
      await rows.whenWritable()
    }
    return { ...copy, offset: end, atMs }
  }
}
