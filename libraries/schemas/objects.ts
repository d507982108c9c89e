/**
 * Generates the functions that build the object of a record or a message, and that take it apart.
 * V8 accesses a property quickly only where the source names it, which a closure cannot do.
 *
 * A generated function does nothing but call one closure for each field.
 *
 * Invariant: nothing of a schema enters the source except the names of fields, through `literal`.
 */
import type { ByteReader, ByteWriter } from './bytes.ts'
import { generate, literal } from './generate.ts'
import { own, put } from './properties.ts'
import { InvalidValueError } from './schema.ts'

export type Data = Record<string, unknown>

/** `frame` is passed on to each part. */
export type ReadObject = (input: ByteReader, depth: number, frame?: number) => Data

export interface ReadPart {
  /** Without a name, the result is discarded. */
  readonly name: string | undefined
  /** Only an optional part may return undefined, which adds no property, and may use `data`. */
  readonly isOptional: boolean
  readonly read: (input: ByteReader, depth: number, frame: number, data: Data) => unknown
}

/** `state` is passed on to each part. */
export type Write<S> = (output: ByteWriter, value: unknown, depth: number, state: S) => void

export interface WritePart<S> {
  /** The property that has the value, and the step in the path of an error. */
  readonly name: string
  /** Replaces the reading of the property. */
  readonly get: ((source: Data) => unknown) | undefined
  readonly write: Write<S>
}

/** Returns a function that calls the parts in their order, and collects their results. */
export function objectReader(parts: readonly ReadPart[]): ReadObject {
  const irregular = parts.findIndex(
    ({ name, isOptional }) => isOptional || name === undefined || name === '__proto__',
  )
  const literalCount = irregular < 0 ? parts.length : irregular
  const steps = parts.map(({ name }, at) => {
    if (at < literalCount) return `${literal(name!)}: part${at}(input, depth, frame, undefined)`
    const call = `part${at}(input, depth, frame, data)`
    if (name === undefined) return call
    const store =
      name === '__proto__' ? `put(data, ${literal(name)}, value)` : `data[${literal(name)}] = value`
    return `if ((value = ${call}) !== undefined) ${store}`
  })
  const source = `function read(input, depth, frame) {
    const data = { ${steps.slice(0, literalCount).join(',\n')} }
    let value
    ${steps.slice(literalCount).join(';\n')};
    return data
  }`
  return generate(
    source,
    parts.map(({ read }) => read),
    { put },
  )
}

/** Returns a function that passes each property of an object to its part, in their order. */
export function objectWriter<S = void>(parts: readonly WritePart<S>[]): Write<S> {
  const getters = parts.map(
    ({ name, get }) =>
      get ?? (name in Object.prototype ? (source: Data) => own(source, name) : undefined),
  )
  const steps = parts.map(({ name }, at) => {
    const value = getters[at] === undefined ? `source[${literal(name)}]` : `getters[${at}](source)`
    return `at = ${at}; part${at}(output, ${value}, depth, state)`
  })
  const source = `function write(output, source, depth, state) {
    let at = 0
    try {
      ${steps.join(';\n')}
    } catch (error) {
      throw located(at, error)
    }
  }`
  const located = (at: number, error: unknown) => InvalidValueError.within(parts[at]!.name, error)
  return generate(
    source,
    parts.map(({ write }) => write),
    { getters, located },
  )
}

/** Writes the items of an array, and adds the index to the path of an error. */
export function writeItems(
  output: ByteWriter,
  items: readonly unknown[],
  depth: number,
  write: (output: ByteWriter, value: unknown, depth: number) => void,
): void {
  let at = 0
  try {
    // With an index, V8 would convert an array of doubles to one of boxed numbers.
    for (; at < items.length; at++) write(output, items.at(at), depth)
  } catch (error) {
    throw InvalidValueError.within(at, error)
  }
}
