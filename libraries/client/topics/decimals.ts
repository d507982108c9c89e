/**
 * Keeps the digits of decimals that a number cannot hold. A program sees ordinary numbers, and the
 * decoded object is associated with its JSON. When it is encoded, a number that still has its value
 * gets its digits back. The JSON is examined only then, so a program that only reads pays little.
 */

/** A double holds every decimal with fewer digits. */
const LONG_DIGITS = 16
/** A deeper value may be circular. */
const DEPTH_MAX = 64
export const STRINGS_AND_NUMBERS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g
const EXPONENT = /[eE][+-]?\d+/y

/** A collection with fewer decimals than this keeps those that its value no longer has. */
const COLLECTED_MIN = 32

/** The long decimals of a value. A spelling of null means that the number is printed as usual. */
interface Source {
  readonly hasDigits: boolean
  /** Returns undefined if the number is not from this source. */
  digitsOf(value: number, path: readonly string[]): string | null | undefined
  /** Lists the spellings by `looseKeyOf`. */
  spellings(): Iterable<readonly [key: string, text: string | null]>
}

/** The JSON of a decoded value, with its long decimals. */
class Document implements Source {
  readonly #text: string
  /** The long decimals of each number, if printing would change any of them. */
  #decimals: ReadonlyMap<number, readonly string[]> | undefined
  /** Null means that a number needs no original text, or that it has several. */
  #spellings: Map<string, string | null> | undefined

  constructor(text: string) {
    this.#text = text
  }

  get hasDigits(): boolean {
    if (this.#decimals === undefined) {
      const texts = longDecimalsIn(this.#text, Infinity)
      this.#decimals = texts.some(isChangedByPrinting) ? Map.groupBy(new Set(texts), Number) : NONE
    }
    return this.#decimals !== NONE
  }

  digitsOf(value: number, path: readonly string[]): string | null | undefined {
    const texts = this.hasDigits ? this.#decimals!.get(value) : undefined
    if (texts === undefined) return undefined
    if (texts.length === 1 && isDistinctive(value))
      return isChangedByPrinting(texts[0]!) ? texts[0] : null
    this.#spellings ??= this.#findSpellings()
    const key = keysOf(value, path).find((one) => this.#spellings!.has(one))
    return key === undefined ? undefined : this.#spellings.get(key)
  }

  *spellings(): Iterable<readonly [string, string | null]> {
    if (!this.hasDigits) return
    let hasOthers = false
    for (const value of this.#decimals!.keys()) {
      if (isDistinctive(value)) yield [String(value), this.digitsOf(value, []) ?? null]
      else hasOthers = true
    }
    if (!hasOthers) return
    this.#spellings ??= this.#findSpellings()
    yield* this.#spellings
  }

  #findSpellings(): Map<string, string | null> {
    const numbers = this.#decimals!
    const spellings = new Map<string, string | null>()
    // In a second document, the numbers in question are marked strings, which keep their digits.
    const quoted = this.#text.replace(STRINGS_AND_NUMBERS, (token) =>
      token[0] !== '"' && numbers.has(Number(token)) ? `"\\u0000${token}"` : token,
    )
    const add = (one: unknown, path: readonly string[]): void => {
      if (isObject(one)) for (const name in one) add(one[name as keyof object], [...path, name])
      if (typeof one !== 'string' || one[0] !== '\0') return
      const token = one.slice(1)
      const isLong = numbers.get(Number(token))?.includes(token) === true
      const text = isLong && isChangedByPrinting(token) ? token : null
      for (const key of keysOf(Number(token), path))
        spellings.set(key, spellings.has(key) && spellings.get(key) !== text ? null : text)
    }
    add(JSON.parse(quoted), [])
    return spellings
  }
}

/** The long decimals of the many values from which an aggregate or a batch is made. */
class Collection implements Source {
  readonly hasDigits = true
  readonly #spellings = new Map<string, string | null>()
  #sizeMax = COLLECTED_MIN

  digitsOf(value: number, path: readonly string[]): string | null | undefined {
    return this.#spellings.get(looseKeyOf(value, path.at(-1)))
  }

  spellings(): Iterable<readonly [string, string | null]> {
    return this.#spellings
  }

  add(source: Source): void {
    for (const [key, text] of source.spellings()) this.#spellings.set(key, text)
  }

  /** Forgets each spelling that a copy of `part` would take from another value. */
  dropForeign(part: unknown, path: readonly string[] = [], outer: readonly object[] = []): void {
    if (!isObject(part) || ArrayBuffer.isView(part) || outer.includes(part)) return
    const parents = [...outer, part]
    for (const [name, one] of Object.entries(part)) {
      if (isObject(one)) this.dropForeign(one, [...path, name], parents)
      const text = typeof one === 'number' && this.digitsOf(one, [name])
      if (text && text !== digitsOf(one, [...path, name], parents))
        this.#spellings.delete(looseKeyOf(one, name))
    }
  }

  /** Whenever the collection has doubled, returns a copy with only the numbers of `value`. */
  trimmedTo(value: object): Collection {
    if (this.#spellings.size <= this.#sizeMax) return this
    const trimmed = new Collection()
    const parts = new Set([value])
    let count = 0
    for (const part of parts) {
      for (const [name, one] of Object.entries(part)) {
        count++
        if (isObject(one) && !ArrayBuffer.isView(one)) parts.add(one)
        const text = typeof one === 'number' && this.digitsOf(one, [name])
        if (text) trimmed.#spellings.set(looseKeyOf(one, name), text)
      }
    }
    trimmed.#sizeMax += 2 * count
    return trimmed
  }
}

const NONE: ReadonlyMap<number, readonly string[]> = new Map()

/** A constructor that returns its argument lets a subclass add a private field to any object. */
const Existing = function (value: object) {
  return value
} as unknown as new (
  value: object,
) => object

/** A program cannot see the field, and it costs a fraction of an entry in a WeakMap. */
class Sources extends Existing {
  #sources: readonly Source[] = []

  static of(value: unknown): readonly Source[] | undefined {
    if (!isObject(value)) return undefined
    return #sources in value ? value.#sources : ofFrozen?.get(value)
  }

  static set(value: object, sources: readonly Source[]): void {
    if (#sources in value) value.#sources = sources
    else if (Object.isExtensible(value)) new Sources(value).#sources = sources
    else {
      ofFrozen ??= new WeakMap()
      ofFrozen.set(value, sources)
    }
  }
}

let ofFrozen: WeakMap<object, readonly Source[]> | undefined
let isActive = false

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null
const isDigitOrPoint = (code: number): boolean => code <= 0x39 && (code >= 0x30 || code === 0x2e)

/** Whether this process has decoded any long decimal. */
export const mayHaveDigits = (): boolean => isActive

/** Associates a new value with the JSON from which it was parsed, and returns it. */
export function withDigits<T>(value: T, text: string): T {
  if (!isObject(value) || longDecimalsIn(text, 1).length === 0) return value
  Sources.set(value, [new Document(text)])
  isActive = true
  return value
}

/** A long decimal covers one of every 16 characters. The result may include parts of strings. */
function longDecimalsIn(text: string, countMax: number): string[] {
  const found: string[] = []
  for (let at = LONG_DIGITS - 1; at < text.length; at += LONG_DIGITS) {
    if (!isDigitOrPoint(text.charCodeAt(at))) continue
    let start = at
    let end = at + 1
    while (end < text.length && isDigitOrPoint(text.charCodeAt(end))) end++
    while (start > 0 && isDigitOrPoint(text.charCodeAt(start - 1))) start--
    at = end
    if (end - start <= LONG_DIGITS || !text.slice(start, end).includes('.')) continue
    EXPONENT.lastIndex = end
    if (EXPONENT.test(text)) end = EXPONENT.lastIndex
    if (found.push(text.slice(text[start - 1] === '-' ? start - 1 : start, end)) === countMax) break
  }
  return found
}

/** Gives the result of a function the digits of its arguments, and returns it. */
export function inheritDigits<T>(result: T, first: unknown, second?: unknown): T {
  if (!isActive || !isObject(result) || Sources.of(result) !== undefined) return result
  const [own, other] = [Sources.of(first), Sources.of(second)]
  const all = own && other ? [...own, ...other] : (own ?? other)
  if (all !== undefined) Sources.set(result, all)
  return result
}

/**
 * Gives an aggregate the digits of its predecessor and of the added value, or of that value's
 * parts, and returns it. The time and memory do not grow with the number of added values.
 */
export function collectDigits<T>(result: T, before: unknown, added: unknown): T {
  if (!isActive || !isObject(result) || result === added) return result
  const earlier = Sources.of(before) ?? []
  const parts = Sources.of(added) === undefined && isObject(added) ? Object.values(added) : [added]
  const sources = [...earlier, ...parts.flatMap((one) => Sources.of(one) ?? [])]
  if (!sources.some((one) => one.hasDigits)) return result
  const collection = earlier[0] instanceof Collection ? earlier[0] : new Collection()
  for (const source of sources) if (source !== collection) collection.add(source)
  Sources.set(result, [collection.trimmedTo(result)])
  return result
}

/**
 * Returns an object with the digits of a batch, for the copies of its values. A copy does not show
 * which value it is from, so a number that the values spell differently is rounded.
 */
export function digitsOfBatch(values: readonly unknown[]): object {
  const batch = collectDigits([values], undefined, values)
  const collection = Sources.of(batch)?.[0]
  if (collection instanceof Collection) for (const value of values) collection.dropForeign(value)
  return batch
}

/** Encodes as if no value had digits, for hashes that must not depend on where a value is from. */
export function withoutDigits<T>(codec: { encode(value: T): Uint8Array }, value: T): Uint8Array {
  const wasActive = isActive
  isActive = false
  try {
    return codec.encode(value)
  } finally {
    isActive = wasActive
  }
}

/** Whether a value or any part of it may have digits to restore. */
export function hasDigits(value: unknown, depth = 0): boolean {
  if (!isActive || !isObject(value) || ArrayBuffer.isView(value)) return false
  if (depth === DEPTH_MAX || Sources.of(value)?.some((one) => one.hasDigits)) return true
  if (Array.isArray(value)) return value.some((one) => hasDigits(one, depth + 1))
  for (const name in value) if (hasDigits(value[name as keyof object], depth + 1)) return true
  return false
}

/** Returns the original text of a number at `path`, to which the objects in `parents` lead. */
export function digitsOf(value: number, path: readonly string[], parents: readonly object[]) {
  for (let at = parents.length - 1; at >= 0; at--) {
    for (const source of Sources.of(parents[at]) ?? []) {
      const digits = source.digitsOf(value, path.slice(at))
      if (digits !== undefined) return digits
    }
  }
  return null
}

/** Two such numbers are not equal by chance, so a program may move one to any other field. */
const isDistinctive = (value: number): boolean => String(Math.abs(value)).length > LONG_DIGITS

const looseKeyOf = (value: number, name: string | undefined): string =>
  isDistinctive(value) ? String(value) : `${value} ${name}`

/** A number is found by its path, or else by its name. */
function keysOf(value: number, path: readonly string[]): string[] {
  return [`${value}${JSON.stringify(path)}`, `${value} ${path.at(-1)}`]
}

function isChangedByPrinting(text: string): boolean {
  const number = Number(text)
  return Number.isFinite(number) && text !== String(number) && text !== number.toExponential()
}
