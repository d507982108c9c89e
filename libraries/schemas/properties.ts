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
