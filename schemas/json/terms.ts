/**
 * Rewrites a JSON Schema as conjunctions and disjunctions of plain terms, which have no references
 * or combinators and at most one type. `oneOf` counts as a disjunction, as in other registries.
 */
import type { JsonObject } from '../json-text.ts'
import type { JsonNode, JsonSchema } from './load.ts'

export interface Plain {
  readonly kind: 'plain'
  readonly json: JsonObject
}

export type Term = Plain | { readonly kind: 'all' | 'any'; readonly parts: Term[] }

export const ANYTHING: Plain = { kind: 'plain', json: {} }
export const NOTHING: Term = { kind: 'any', parts: [] }

/** The keywords of a plain term. All others are annotations or combinators. */
const ASSERTIONS = new Set(
  `additionalItems additionalProperties const contains dependencies dependentRequired
  dependentSchemas else enum exclusiveMaximum exclusiveMinimum if items maxContains maximum
  maxItems maxLength maxProperties minContains minimum minItems minLength minProperties multipleOf
  not pattern patternProperties prefixItems properties propertyNames required then type
  unevaluatedItems unevaluatedProperties uniqueItems`.split(/\s+/),
)

export function allOf(terms: readonly Term[]): Term {
  const parts = terms.filter((one) => one !== ANYTHING)
  return parts.length > 1 ? { kind: 'all', parts } : (parts[0] ?? ANYTHING)
}

export class Terms {
  readonly schema: JsonSchema
  readonly #known = new Map<JsonObject, Term>()

  constructor(schema: JsonSchema) {
    this.schema = schema
  }

  /** An absent schema accepts anything. */
  of(json: unknown): Term {
    const node = (json ?? true) as JsonNode
    if (typeof node === 'boolean') return node ? ANYTHING : NOTHING
    const known = this.#known.get(node)
    if (known !== undefined) return known
    // A schema that consists of a reference to itself constrains nothing.
    this.#known.set(node, ANYTHING)
    const term = this.#create(node)
    this.#known.set(node, term)
    return term
  }

  #create(node: JsonObject): Term {
    const target = this.schema.targetOf(node)
    // Before draft 2019-09, the keywords next to a reference are ignored.
    if (target !== undefined && this.schema.draft !== '2020-12') return this.of(target)
    const listed = (keyword: string) => (node[keyword] as unknown[])?.map((one) => this.of(one))
    const choices = [listed('anyOf'), listed('oneOf')].filter((parts) => parts !== undefined)
    return allOf([
      plainOf(node),
      this.of(target),
      ...(listed('allOf') ?? []),
      ...choices.map((parts): Term => ({ kind: 'any', parts })),
    ])
  }
}

function plainOf(node: JsonObject): Term {
  const json = Object.fromEntries(Object.entries(node).filter(([name]) => ASSERTIONS.has(name)))
  if (Object.keys(json).length === 0) return ANYTHING
  const types = json['type']
  if (!Array.isArray(types)) return { kind: 'plain', json }
  return { kind: 'any', parts: types.map((type) => ({ kind: 'plain', json: { ...json, type } })) }
}

/** Returns one term that accepts at least the documents of a conjunction. */
export function merged(parts: readonly Term[]): Plain {
  let json: JsonObject = {}
  for (const part of parts) {
    if (part.kind === 'any') continue
    const { json: next } = part.kind === 'plain' ? part : merged(part.parts)
    // These keywords depend on their neighbours, and would mean something else among others.
    const free = Object.entries(next).filter(
      ([name]) => !/^(additional|unevaluated|if|then|else|items)/.test(name),
    )
    json = {
      ...Object.fromEntries(free),
      ...json,
      properties: { ...(next['properties'] as object), ...(json['properties'] as object) },
      required: [json['required'] ?? [], next['required'] ?? []].flat(),
    }
  }
  return { kind: 'plain', json }
}
