/** Decides when the value of a union must name its branch. */
import type { Style } from '../schema.ts'
import { Typed } from '../typed.ts'
import { logicalTypeOf } from './logical-types.ts'
import { type AvroType, type AvroUnion, nameOf } from './types.ts'

type Shape = 'object' | 'number' | 'text' | 'converted'

/** A `converted` value, which has bytes or a logical type, may be written as a number or text. */
function shapeOf(type: AvroType): Shape | undefined {
  if (type.form !== undefined) return shapeOf(type.form)
  const { kind } = type
  if (kind === 'record' || kind === 'map') return 'object'
  if (kind === 'null' || kind === 'boolean' || kind === 'array') return undefined
  if (kind === 'string' || kind === 'enum') return 'text'
  return kind === 'bytes' || kind === 'fixed' || logicalTypeOf(type) ? 'converted' : 'number'
}

/** Whether one value could have a different meaning in each of two branches. */
export function areConfusable(a: AvroType, b: AvroType): boolean {
  const shapes = [shapeOf(a), shapeOf(b)]
  if (a === b || shapes.includes(undefined)) return false
  if (shapes[0] === shapes[1]) return shapes[0] !== 'number'
  return shapes.includes('converted') && !shapes.includes('object')
}

const ambiguous = new WeakMap<AvroUnion, boolean>()

function isAmbiguous(union: AvroUnion): boolean {
  let result = ambiguous.get(union)
  if (result === undefined) {
    const { branches } = union
    result = branches.some((a) => branches.some((b) => areConfusable(a, b)))
    ambiguous.set(union, result)
  }
  return result
}

/** Returns the name in which the values of a branch are wrapped, or undefined if they are bare. */
export function wrapperOf(type: AvroType, branch: AvroType): string | undefined {
  if (type.kind !== 'union' || branch.kind === 'null') return undefined
  if (type.history !== undefined) return type.history.wrappers.get(branch)
  return isAmbiguous(type) ? nameOf(branch) : undefined
}

/** Wraps the value of an ambiguous union as Avro's JSON does: `{"shop.Created": value}`. */
export function unionValue(union: AvroUnion, branch: AvroType, value: unknown, style: Style) {
  const name = wrapperOf(union, branch)
  if (name === undefined) return value
  return style === 'native' ? { [name]: value } : new Typed({ [name]: value }, value)
}
