/**
 * Bounds the structure of a JSON body before it is parsed. Parsing costs far more for each object
 * and field than for each byte, and cannot be interrupted.
 */
import type { JsonSchema } from '../api/schema.ts'

type Shape = [containers: number, fields: number, values: number]

/** Lets a small mistake reach validation, which describes it better. */
const SLACK = 100
const NAME_BYTES_MAX = 64
const [QUOTE, BACKSLASH, COLON, COMMA, BRACKET, BRACE] = Buffer.from('"\\:,[{')

/** Returns the most that a valid value can contain. */
export function largestShape(schema: JsonSchema): Shape {
  const { type, anyOf = [], properties = {}, items, maxItems = Number.POSITIVE_INFINITY } = schema
  const fields = Object.values(properties)
  const shape: Shape = [Number(type === 'object' || type === 'array'), fields.length, 1]
  for (const part of [...anyOf, ...fields, ...(items ? [items] : [])]) {
    for (const [at, count] of largestShape(part).entries()) {
      if (count > 0) shape[at]! += part === items ? count * maxItems : count
    }
  }
  return shape
}

function namesIn({ anyOf = [], properties = {}, items }: JsonSchema): string[] {
  const parts = [...anyOf, ...Object.values(properties), ...(items ? [items] : [])]
  return [...Object.keys(properties), ...parts.flatMap(namesIn)]
}

/** Returns false as soon as the body has too many values or unknown fields for the schema. */
export function fitsShape(json: Buffer, schema: JsonSchema): boolean {
  let [containers, fields, values] = largestShape(schema).map((count) => count + SLACK) as Shape
  let unknownFields = SLACK
  const names = new Set(namesIn(schema))
  let [start, end] = [0, 0]
  for (let at = 0; at < json.length; at++) {
    const byte = json[at]
    if (byte === QUOTE) {
      start = at + 1
      at = end = endOfString(json, start)
    } else if (byte === COLON) {
      const name = json.toString('latin1', start, Math.min(end, start + NAME_BYTES_MAX))
      fields--
      unknownFields -= Number(!names.has(name))
    } else if (byte === BRACE || byte === BRACKET) containers--
    else if (byte === COMMA) values--
    if (containers < 0 || fields < 0 || values < 0 || unknownFields < 0) return false
  }
  return true
}

/** Bounds a body that has no schema by its total number of containers and values. */
export function hasAtMost(json: Buffer, valuesMax: number): boolean {
  let count = 0
  for (let at = 0; at < json.length && count <= valuesMax; at++) {
    const byte = json[at]
    if (byte === QUOTE) at = endOfString(json, at + 1)
    else if (byte === BRACE || byte === BRACKET || byte === COMMA) count++
  }
  return count <= valuesMax
}

function endOfString(json: Buffer, start: number): number {
  let at = start
  while (at < json.length && json[at] !== QUOTE) at += json[at] === BACKSLASH ? 2 : 1
  return at
}
