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

/** Makes a field available under the names that later versions have given it. */
export function addNames(target: Data, name: string, laterNames: readonly string[]): void {
  const get = () => target[name]
  const set = (value: unknown) => put(target, name, value)
  for (const later of laterNames) {
    if (!Object.hasOwn(target, later)) Object.defineProperty(target, later, { get, set })
  }
}

/** Like `own`, but ignores a hidden property. */
export function visible(source: Readonly<Data>, name: string): unknown {
  const isHidden = Object.getOwnPropertyDescriptor(source, name)?.enumerable === false
  return isHidden ? undefined : own(source, name)
}

/** Returns a field's value. A copy that sets a later name still has the old value under `name`. */
export function fieldValue(source: Readonly<Data>, name: string, laterNames: readonly string[]) {
  return visible(source, laterNames.findLast((one) => visible(source, one) !== undefined) ?? name)
}

export const notAField = (name: string, type: string): unknown =>
  InvalidValueError.within(name, new InvalidValueError(`is not a field of ${type}`))
