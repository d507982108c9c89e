/** Parses a JSON Schema of draft 4 to 2020-12, and validates documents. It fetches nothing. */

import { messageOf } from '../../../base/errors.ts'
import {
  isObject,
  type JsonObject,
  numberOf,
  parseJson,
  parseNative,
  schemaJson,
} from '../json-text.ts'
import { own } from '../properties.ts'
import { type Import, InvalidSchemaError, InvalidValueError, shown } from '../schema.ts'
import { withStaticReferences } from './dynamic-scopes.ts'
import { matcherOf } from './matcher.ts'
import { portable } from './patterns.ts'
import { APPLICATORS, type JsonNode, MAPS, References } from './references.ts'
import { type Located, type Step, Validator } from './validate.ts'

export const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']
/** The applicators that apply to the same value as their parent. */
const IN_PLACE = ['allOf', 'anyOf', 'oneOf', 'not', 'if', 'then', 'else']
const LISTS = ['allOf', 'anyOf', 'oneOf', 'prefixItems']
const BOUNDS = [
  ['minimum', 'exclusiveMinimum'],
  ['maximum', 'exclusiveMaximum'],
] as const
const NUMBERS = /^(m(in|ax)(imum|Length|Items|Properties|Contains)|multipleOf)$/

const isNode = (json: unknown): json is JsonNode => typeof json === 'boolean' || isObject(json)

export class JsonSchema {
  readonly root: JsonNode
  /** The schema with its exact numbers, for printing. */
  readonly exact: unknown
  readonly #references: References
  readonly #validator: Validator
  readonly #problemOf: (document: unknown) => string | undefined
  /** Why documents cannot be validated. */
  readonly #obstacle: string | undefined

  /** Throws InvalidSchemaError. */
  constructor(text: string, imports: readonly Import[]) {
    try {
      const json = schemaJson(text)
      this.exact = parseJson(json)
      const given = documentOf(json)
      const documents = imports.map((one) => [one.name, documentOf(schemaJson(one.text))] as const)
      const references = new References(given, documents, childrenOf)
      const [unsupported] = [...references.nodes.keys()].flatMap(adapt)
      const root = withStaticReferences(given, references)
      this.root = typeof root === 'string' ? given : root
      this.#references = references
      this.#obstacle =
        unsupported ?? (typeof root === 'string' ? root : this.#loopIn([...references.checked]))
    } catch (cause) {
      if (cause instanceof InvalidSchemaError) throw cause
      throw new InvalidSchemaError(`it cannot be read as a JSON Schema: ${messageOf(cause)}`)
    }
    this.#validator = new Validator(this.root, this.#references)
    this.#problemOf = this.#validator.compile(this.root)
  }

  /** Returns what the `$ref` of a node points to, or undefined if it has none. */
  targetOf(node: JsonObject): JsonNode | undefined {
    return this.#references.targets.get(node)
  }

  /** Whether the node's `$ref` replaces its other keywords. */
  isOnlyReference(node: JsonObject): boolean {
    return this.#references.alone.has(node)
  }

  /** Returns the types that the schema declares for a place in a document. */
  typesAt(path: readonly Step[]): unknown[] {
    const under = (nodes: readonly unknown[], pick: (node: JsonObject) => unknown) => {
      const all = new Set(nodes.filter(isObject))
      for (const node of all) {
        const inPlace = [this.targetOf(node), ...IN_PLACE.flatMap((keyword) => node[keyword])]
        for (const one of inPlace.filter(isObject)) all.add(one)
      }
      return [...all].flatMap(pick)
    }
    let nodes: unknown[] = [this.root]
    for (const step of path) nodes = under(nodes, (node) => subschemasAt(node, step))
    return under(nodes, (node) => node['type'] ?? [])
  }

  /** Throws InvalidSchemaError if documents cannot be validated. */
  checkUsable(): void {
    if (this.#obstacle === undefined) return
    const advice = 'use a schema in which it is rewritten or removed'
    throw new InvalidSchemaError(`${this.#obstacle}; ${advice}`)
  }

  /** Describes a `$ref` that leads back to itself without moving to a property or an item. */
  #loopIn(nodes: readonly JsonObject[]): string | undefined {
    const nextOf = (node: JsonObject) =>
      [this.targetOf(node), ...IN_PLACE.flatMap((keyword) => node[keyword])].filter(isObject)
    // A depth-first search with its own stack, because a chain of references can be long.
    const stack = [{ node: {} as JsonObject, next: [...nodes] }]
    const isOpen = new Map<JsonObject, boolean>()
    while (stack.length > 0) {
      const node = stack.at(-1)!.next.pop()
      if (node === undefined) isOpen.set(stack.pop()!.node, false)
      else if (isOpen.get(node) === true) {
        const ref = stack.findLast((one) => '$ref' in one.node)?.node['$ref']
        return `the $ref ${shown(ref)} leads back to itself`
      } else if (!isOpen.has(node)) {
        isOpen.set(node, true)
        stack.push({ node, next: nextOf(node) })
      }
    }
    return undefined
  }

  /** Throws InvalidValueError. `document` must consist only of JSON values and bigints. */
  check(document: unknown): void {
    this.checkUsable()
    const problem = this.#problemOf(document)
    if (problem !== undefined)
      throw new InvalidValueError(`does not match the schema at ${problem}`)
  }

  /** Whether `check` would pass, and `isPlainJson` holds for the value. */
  acceptsPlain(value: unknown): boolean {
    this.checkUsable()
    return this.#validator.acceptsPlain(value)
  }

  /** Like `check`, but returns the place and the problem. */
  failureOf(document: unknown): Located | undefined {
    return this.#validator.failureOf(document)
  }

  /** Returns undefined if that depends on a pattern that cannot be applied. */
  accepts(node: JsonObject, document: unknown): boolean | undefined {
    try {
      return this.#validator.compile(node)(document) === undefined
    } catch (error) {
      if (error instanceof SyntaxError || error instanceof InvalidValueError) return undefined
      throw error
    }
  }
}

/** Returns the subschema or subschemas that apply to an item or a property. */
function subschemasAt(node: JsonObject, step: Step): unknown {
  const { items, prefixItems, additionalItems } = node
  if (typeof step === 'number') {
    const [first, rest] = Array.isArray(items) ? [items, additionalItems] : [prefixItems, items]
    return (first as unknown[] | undefined)?.[step] ?? rest
  }
  const { properties = {}, patternProperties = {}, additionalProperties } = node
  const matching = Object.entries(patternProperties as JsonObject).flatMap(([pattern, one]) =>
    matcherOf(pattern)(step) ? [one] : [],
  )
  const nodes = [own(properties as JsonObject, step) ?? [], matching].flat()
  return nodes.length > 0 ? nodes : additionalProperties
}

/**
 * Turns the bigints of a document back into numbers where the schema says `number`, and the number
 * prints as the same digits. That is how JSON.stringify writes a large double.
 */
export function withNumbers(
  document: unknown,
  schema: JsonSchema,
  path: readonly Step[] = [],
): unknown {
  const inner = (one: unknown, step: Step) => withNumbers(one, schema, [...path, step])
  if (Array.isArray(document)) return document.map(inner)
  if (isObject(document))
    return Object.fromEntries(
      Object.entries(document).map(([name, one]) => [name, inner(one, name)]),
    )
  if (typeof document !== 'bigint' || String(Number(document)) !== String(document)) return document
  const types = schema.typesAt(path)
  const isDouble =
    !types.includes('integer') &&
    (types.includes('number') || BigInt.asIntN(65, document) !== document)
  return isDouble ? Number(document) : document
}

/**
 * Prepares a subschema for the validator, and describes the parts that it cannot apply. `format`
 * is only an annotation, as in the compatibility check, so a compatible change never makes old
 * documents invalid.
 */
function adapt(node: Record<string, unknown>): string[] {
  const unsupported: string[] = []
  const translated = (pattern: string) => {
    const result = portable(pattern)
    if (result === undefined) {
      unsupported.push(`the pattern ${shown(pattern)} is not a regular expression of JavaScript`)
    }
    return result ?? pattern
  }
  for (const [bound, exclusive] of BOUNDS) {
    if (typeof node[exclusive] !== 'boolean') continue
    if (node[exclusive] && node[bound] !== undefined) node[exclusive] = node[bound]
    else delete node[exclusive]
  }
  if (!Object.values(node['dependentRequired'] ?? {}).every(Array.isArray)) {
    unsupported.push('a value of "dependentRequired" is not an array of names')
  }
  if (typeof node['format'] === 'string') delete node['format']
  if (typeof node['pattern'] === 'string') node['pattern'] = translated(node['pattern'])
  if (isObject(node['patternProperties'])) {
    node['patternProperties'] = Object.fromEntries(
      Object.entries(node['patternProperties']).map(([pattern, one]) => [translated(pattern), one]),
    )
  }
  return unsupported
}

function expect(isValid: boolean, path: string, what: string): void {
  if (!isValid) throw new InvalidSchemaError(`${path}: must be ${what}`)
}

function nodeAt(json: unknown, path: string): readonly [JsonNode, string] {
  expect(isNode(json), path, 'a schema, which is an object or a boolean')
  return [json as JsonNode, path]
}

const documentOf = (json: string): JsonNode => nodeAt(parseNative(json), '#')[0]

/** Yields the direct subschemas of a schema, and checks the types of its keywords. */
function* childrenOf(json: JsonObject, path: string): Generator<readonly [JsonNode, string]> {
  for (const [keyword, value] of Object.entries(json)) {
    const at = `${path}/${keyword}`
    if (NUMBERS.test(keyword)) expect(numberOf(value) !== undefined, at, 'a number')
    if (keyword === '$ref' || keyword === 'pattern')
      expect(typeof value === 'string', at, 'a string')
    if (keyword === 'enum' || LISTS.includes(keyword)) expect(Array.isArray(value), at, 'an array')
    if (keyword === 'required') {
      const areNames = Array.isArray(value) && value.every((one) => typeof one === 'string')
      expect(areNames, at, 'an array of names')
    }
    if (keyword === 'type') {
      const areKnown = [value].flat().every((one) => TYPES.includes(one as string))
      expect(areKnown, at, `one of ${TYPES.join(', ')}`)
    }
    if (APPLICATORS.includes(keyword)) {
      const isList = Array.isArray(value) && (keyword === 'items' || LISTS.includes(keyword))
      if (!isList) yield nodeAt(value, at)
      else for (const [index, one] of value.entries()) yield nodeAt(one, `${at}/${index}`)
    }
    if (!MAPS.includes(keyword)) continue
    expect(isObject(value), at, 'an object')
    for (const [name, one] of Object.entries(value as JsonObject)) {
      if (keyword !== 'dependencies' || !Array.isArray(one)) yield nodeAt(one, `${at}/${name}`)
    }
  }
}
