/**
 * An array whose elements are decoded on access and not cached. It is used for messages that would
 * take several times their wire size if decoded eagerly. It behaves like a frozen array, and
 * sequential access is fast. The bytes are validated up front, so access never fails.
 */
import { Reader } from './reader.ts'

type Skip = (reader: Reader) => void
type Read = (reader: Reader) => unknown

/** The position of every STRIDE-th element is indexed, which bounds the cost of random access. */
const STRIDE = 32

class Elements {
  readonly #buffer: Buffer
  readonly #end: number
  readonly #skip: Skip
  readonly #read: Read
  readonly #marks: Uint32Array
  /** The index and position of the element after the last one read, for sequential access. */
  #nextIndex = -1
  #nextPosition = 0

  constructor(buffer: Buffer, marks: Uint32Array, end: number, skip: Skip, read: Read) {
    this.#buffer = buffer
    this.#marks = marks
    this.#end = end
    this.#skip = skip
    this.#read = read
  }

  at(index: number): unknown {
    const isNext = index === this.#nextIndex
    const mark = Math.floor(index / STRIDE)
    const reader = new Reader(
      this.#buffer,
      isNext ? this.#nextPosition : this.#marks[mark]!,
      this.#end,
    )
    reader.goLazy(reader.position)
    reader.trust()
    if (!isNext) for (let i = mark * STRIDE; i < index; i++) this.#skip(reader)
    const element = this.#read(reader)
    this.#nextIndex = index + 1
    this.#nextPosition = reader.position
    return element
  }
}

/**
 * Validates and skips `count` elements at the reader's position, and returns a lazy view of them.
 */
export function lazyArray(
  reader: Reader,
  count: number,
  skip: Skip,
  read: Read,
): readonly unknown[] {
  const marks = new Uint32Array(Math.ceil(count / STRIDE))
  for (let i = 0; i < count; i++) {
    if (i % STRIDE === 0) marks[i / STRIDE] = reader.position
    skip(reader)
  }
  return arrayView(count, new Elements(reader.buffer, marks, reader.position, skip, read))
}

/** Returns a read-only array of `count` elements, whose other properties are those of `target`. */
export function arrayView(
  count: number,
  elements: { at(index: number): unknown },
  target: unknown[] = [],
): readonly unknown[] {
  const indexOf = (key: string | symbol): number => {
    const index = typeof key === 'string' ? Number(key) : Number.NaN
    return Number.isInteger(index) && index >= 0 && index < count ? index : -1
  }
  return new Proxy(target, {
    get(of, key) {
      if (key === 'length') return count
      const index = indexOf(key)
      return index < 0 ? Reflect.get(of, key) : elements.at(index)
    },
    has: (of, key) => indexOf(key) >= 0 || Reflect.has(of, key),
    set: () => false,
    defineProperty: () => false,
    deleteProperty: () => false,
  })
}
