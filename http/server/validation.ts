/** Checks values against the schemas of the route table, and converts the text of URLs to them. */
import type { JsonSchema } from '../api/schema.ts'

const INT64 = /^-?\d{1,19}$/
const INT64_LIMIT = 2n ** 63n

/** Returns an error message for the first part of `value` that does not match the schema. */
export function violation(schema: JsonSchema, value: unknown, path: string): string | undefined {
  if (schema.anyOf !== undefined) {
    const found = schema.anyOf.map((one) => violation(one, value, path))
    return found.includes(undefined) ? undefined : found[0]
  }
  if (schema.type === 'object') return objectViolation(schema, value, path)
  if (schema.type === 'array') return arrayViolation(schema, value, path)
  const expected = unmetExpectation(schema, value)
  return expected === undefined ? undefined : `\`${path}\` must be ${expected}`
}

function unmetExpectation(schema: JsonSchema, value: unknown): string | undefined {
  const { type, minimum = Number.MIN_SAFE_INTEGER, maximum = Number.MAX_SAFE_INTEGER } = schema
  switch (type) {
    case 'null':
      return value === null ? undefined : 'null'
    case 'boolean':
      return typeof value === 'boolean' ? undefined : 'true or false'
    case 'number':
      return Number.isFinite(value) ? undefined : 'a number'
    case 'integer':
      if (Number.isInteger(value) && Number(value) >= minimum && Number(value) <= maximum) break
      return schema.minimum === undefined
        ? 'an integer'
        : `an integer from ${minimum} to ${maximum}`
    case 'string':
      return unmetTextExpectation(schema, value)
  }
  return undefined
}

function unmetTextExpectation(schema: JsonSchema, value: unknown): string | undefined {
  if (schema.format === 'int64') {
    const isDecimal = typeof value === 'string' && INT64.test(value)
    const isInRange = isDecimal && BigInt(value) >= -INT64_LIMIT && BigInt(value) < INT64_LIMIT
    return isInRange ? undefined : 'a 64-bit integer in decimal, as a string'
  }
  if (schema.enum !== undefined) {
    return schema.enum.includes(value as string) ? undefined : `one of ${schema.enum.join(', ')}`
  }
  if (typeof value !== 'string') return 'a string'
  const { maxLength = Number.POSITIVE_INFINITY } = schema
  return value.length > maxLength ? `at most ${maxLength} characters long` : undefined
}

function arrayViolation(schema: JsonSchema, value: unknown, path: string): string | undefined {
  if (!Array.isArray(value)) return `\`${path}\` must be a list`
  if (value.length > (schema.maxItems ?? value.length)) {
    return `\`${path}\` must have at most ${schema.maxItems} items`
  }
  for (const [index, item] of value.entries()) {
    const found = violation(schema.items ?? {}, item, `${path}[${index}]`)
    if (found !== undefined) return found
  }
  return undefined
}

function objectViolation(schema: JsonSchema, value: unknown, path: string): string | undefined {
  if (!isObject(value)) return `\`${path}\` must be an object`
  const { properties = {}, required = [] } = schema
  const pathOf = (name: string) => (path === '' ? name : `${path}.${name}`)
  for (const [name, field] of Object.entries(value)) {
    if (!Object.hasOwn(properties, name)) {
      const known = Object.keys(properties).join(', ') || 'none'
      return `Unknown field \`${pathOf(name.slice(0, 100))}\`; the fields are: ${known}`
    }
    const found = field === undefined ? field : violation(properties[name]!, field, pathOf(name))
    if (found !== undefined) return found
  }
  const missing = required.find((name) => value[name] === undefined)
  return missing === undefined ? undefined : `\`${pathOf(missing)}\` is required`
}

export const isObject = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

/** Converts a part of a URL. Text that does not fit is left as it is, for `violation` to report. */
export function fromText(schema: JsonSchema | undefined, text: string): unknown {
  switch (schema?.type) {
    case 'integer':
      return /^-?\d+$/.test(text) ? Number(text) : text
    case 'boolean':
      return text === 'true' || text === 'false' ? text === 'true' : text
    case 'array':
      return text === '' ? [] : text.split(',').map((item) => fromText(schema.items, item))
    default:
      return text
  }
}
