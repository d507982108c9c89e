/**
 * The properties of decoded values. A hidden property is not enumerable, so it is neither copied,
 * printed nor encoded.
 */
import { InvalidValueError } from './schema.ts'

type Data = Record<string, unknown>

/** Sets a property whose name comes from data, and may therefore be `__proto__`. */
export function put(target: Data, name: string, value: unknown): void {
  if (name !== '__proto__') target[name] = value
  else expose(target, name, value)
}

function expose(target: Data, name: string, value: unknown): void {
  const open = { enumerable: true, writable: true, configurable: true }
  Object.defineProperty(target, name, { value, ...open })
}

/** Reads a property whose name comes from a schema, and may therefore be `constructor`. */
export const own = (source: Readonly<Data>, name: string): unknown =>
  name in Object.prototype && !Object.hasOwn(source, name) ? undefined : source[name]

/** Adds a hidden property, which becomes an ordinary one when the program assigns to it. */
export function hide(target: Data, name: string, get: () => unknown): void {
  const set = (value: unknown) => expose(target, name, value)
  Object.defineProperty(target, name, { get, set, configurable: true })
}

/** Like `own`, but ignores a hidden property. */
export function visible(source: Readonly<Data>, name: string): unknown {
  const isHidden = Object.getOwnPropertyDescriptor(source, name)?.enumerable === false
  return isHidden ? undefined : own(source, name)
}

/** Returns the value of a renamed field. Its latest name takes precedence. */
export function fieldValue(source: Readonly<Data>, name: string, laterNames: readonly string[]) {
  return own(source, laterNames.findLast((one) => own(source, one) !== undefined) ?? name)
}

export const notAField = (name: string, type: string): unknown =>
  InvalidValueError.within(name, new InvalidValueError(`is not a field of ${type}`))

/** The names that the value of a record or a message may have. */
export class KnownNames {
  readonly #names: readonly string[]
  readonly #indexes: ReadonlyMap<string, number>

  constructor(names: readonly string[]) {
    // The keys of an object are interned, so they are compared without reading their characters.
    this.#names = Object.keys(Object.fromEntries(names.map((name) => [name, true])))
    this.#indexes = new Map(this.#names.map((name, at) => [name, at]))
  }

  /** Returns the first other property that is set. */
  unknownIn(value: Readonly<Data>): string | undefined {
    const names = this.#names
    // Most values have their properties in the order of the schema, which spares the lookup.
    let expected = 0
    for (const name in value) {
      const at =
        expected < names.length && names[expected] === name ? expected : this.#indexes.get(name)
      if (at !== undefined) expected = at + 1
      else if (Object.hasOwn(value, name) && value[name] !== undefined) return name
    }
    return undefined
  }
}
