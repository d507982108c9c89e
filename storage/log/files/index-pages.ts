/** The memory for the index pages that all logs of a node have read most recently. */

export const PAGE_BYTES = 4096
export const PAGES_MAX = 256

/** The cached pages of one index, by page number. The index may clear it at any time. */
export type CachedPages = Map<number, Buffer>

interface Frame {
  readonly buffer: Buffer
  owner: CachedPages
  number: number
}

export class IndexPages {
  readonly pageBytes: number
  readonly #frames: Frame[] = []
  readonly #framesMax: number
  #next = 0

  /** See `World.sizeDivisor`. */
  constructor(sizeDivisor: number) {
    this.pageBytes = PAGE_BYTES / sizeDivisor
    this.#framesMax = Math.ceil(PAGES_MAX / sizeDivisor)
  }

  /** Evicts the oldest page, and adds its memory to `owner` unless `fill` throws. */
  load(owner: CachedPages, number: number, fill: (buffer: Buffer) => void): Buffer {
    const at = this.#next
    this.#next = (at + 1) % this.#framesMax
    this.#frames[at] ??= { buffer: Buffer.allocUnsafeSlow(this.pageBytes), owner, number }
    const frame = this.#frames[at]
    if (frame.owner.get(frame.number) === frame.buffer) frame.owner.delete(frame.number)
    fill(frame.buffer)
    frame.owner = owner
    frame.number = number
    owner.set(number, frame.buffer)
    return frame.buffer
  }
}
