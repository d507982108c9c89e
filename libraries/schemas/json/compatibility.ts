/**
 * Decides whether one JSON Schema accepts every document that another accepts. Where that cannot be
 * shown keyword by keyword, as for two different patterns, the schemas count as incompatible.
 */

import { type JsonObject, numberOf, printJson } from '../json-text.ts'
import { PairMemo } from '../pair-memo.ts'
import { own } from '../properties.ts'
import type { Incompatibility, Roles } from '../schema.ts'
import { exactOf, type Numeric } from './comparisons.ts'
import type { JsonSchema } from './load.ts'
import { matcherOf } from './matcher.ts'
import { overlapOf } from './overlaps.ts'
import { ANYTHING, allOf, merged, NOTHING, type Term, Terms } from './terms.ts'

/** For each type, the keywords that set a lower and an upper limit. */
const LIMITS = {
  string: ['minLength', 'maxLength'],
  array: ['minItems', 'maxItems'],
  object: ['minProperties', 'maxProperties'],
} as const
/** The keywords whose subschema must stay the same. */
const INVARIANT = ['if', 'then', 'else', 'unevaluatedItems', 'unevaluatedProperties', 'contains']

export function jsonProblems(reader: JsonSchema, writer: JsonSchema, roles: Roles) {
  const [ours, theirs] = [new Terms(reader), new Terms(writer)]
  return new Checker(ours, theirs, roles).value(ours.of(reader.root), theirs.of(writer.root), '#')
}

const ruleOf = (keyword: string) => keyword.replace(/[A-Z]/g, '_$&').toUpperCase()
const mapIn = (json: JsonObject, keyword: string) => (json[keyword] ?? {}) as JsonObject
const namesIn = (json: unknown) => (Array.isArray(json) ? (json as string[]) : [])
const textOf = (json: unknown) => (json === undefined ? 'not set' : printJson(json).slice(0, 100))

/** Returns the tightest bound of a number, as an upper one, and whether it is exclusive. */
function boundOf(json: JsonObject, keyword: 'minimum' | 'maximum'): [Numeric, boolean] {
  const upper = (bound: unknown) =>
    exactOf(keyword === 'maximum' ? (bound as Numeric) : -(bound as Numeric))
  const open = json[keyword === 'maximum' ? 'exclusiveMaximum' : 'exclusiveMinimum']
  const closed = json[keyword] === undefined ? Infinity : upper(json[keyword])
  if (numberOf(open) !== undefined && upper(open) <= closed) return [upper(open), true]
  return [closed, open === true && closed !== Infinity]
}

/** Returns the schemas of the first items of an array, and that of the rest. */
function itemsOf(json: JsonObject): [unknown[], unknown] {
  const { items, prefixItems, additionalItems } = json
  if (Array.isArray(items)) return [items, additionalItems]
  return [(prefixItems ?? []) as unknown[], items]
}

class Checker {
  readonly #reader: Terms
  readonly #writer: Terms
  readonly #roles: Roles
  readonly #memo = new PairMemo<Term>()
  #opposite: Checker | undefined

  constructor(reader: Terms, writer: Terms, roles: Roles, opposite?: Checker) {
    this.#reader = reader
    this.#writer = writer
    this.#roles = roles
    this.#opposite = opposite
  }

  /** Compares everything that the two schemas require of one value. */
  value(reader: Term, writer: Term, path: string): Incompatibility[] {
    const found = this.check(reader, writer, path)
    if (found.length > 0) return found
    const overlap = overlapOf(this.#reader, reader, this.#writer, writer)
    if (overlap === undefined) return found
    const roles = this.#roles
    const problem =
      `${roles.writer} accepts ${textOf(overlap.document)}, which matches several branches of ` +
      `"oneOf" in ${roles.reader}`
    const advice = roles.isReaderNew
      ? 'use "anyOf", or make the branches exclude each other'
      : 'keep the branches of "oneOf"'
    return this.#narrowed('ONE_OF_BRANCHES_OVERLAP', path, problem, advice)
  }

  check(reader: Term, writer: Term, path: string): Incompatibility[] {
    if (reader === ANYTHING) return []
    return this.#memo.of(reader, writer, () => this.#compare(reader, writer, path))
  }

  #sub(reader: unknown, writer: unknown, path: string): Incompatibility[] {
    return this.value(this.#reader.of(reader), this.#writer.of(writer), path)
  }

  /** Whether the writer's subschema accepts everything that the reader's does. */
  #isWider(reader: unknown, writer: unknown): boolean {
    this.#opposite ??= new Checker(this.#writer, this.#reader, this.#roles, this)
    return this.#opposite.#sub(writer, reader, '#').length === 0
  }

  #narrowed(rule: string, path: string, problem: string, advice?: string): Incompatibility[] {
    const change = this.#roles.isReaderNew ? 'accept everything that' : 'accept only what'
    return [{ rule, path, problem, advice: advice ?? `let it ${change} the old schema accepts` }]
  }

  #differs(rule: string, keyword: string, [reader, writer]: JsonObject[], path: string) {
    const roles = this.#roles
    const problem =
      `"${keyword}" is ${textOf(reader![keyword])} in ${roles.reader} and ` +
      `${textOf(writer![keyword])} in ${roles.writer}`
    return this.#narrowed(rule, path, problem, `keep the old "${keyword}"`)
  }

  #compare(reader: Term, writer: Term, path: string): Incompatibility[] {
    if (reader.kind === 'all') return reader.parts.flatMap((one) => this.check(one, writer, path))
    if (writer.kind === 'any') return writer.parts.flatMap((one) => this.check(reader, one, path))
    const fits = (one: Term, other: Term) => this.check(one, other, path).length === 0
    if (writer.kind !== 'plain' && writer.parts.some((one) => fits(reader, one))) return []
    if (reader.kind === 'plain') {
      const { json } = writer.kind === 'plain' ? writer : merged(writer.parts)
      return this.#plain(reader.json, json, path)
    }
    if (reader.parts.some((one) => fits(one, writer))) return []
    // The branch of the same type explains best what has changed.
    const typeOf = (one: Term) => (one.kind === 'plain' ? one.json['type'] : undefined)
    const similar = reader.parts.filter((one) => typeOf(one) === typeOf(writer))
    if (similar.length === 1) return this.check(similar[0]!, writer, path)
    const roles = this.#roles
    const what = typeOf(writer) === undefined ? 'values' : `values of type ${typeOf(writer)}`
    const problem = `${roles.writer} accepts ${what} that ${roles.reader} does not`
    return this.#narrowed('SUM_TYPE_NARROWED', path, problem)
  }

  #plain(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const pair = [reader, writer]
    const roles = this.#roles
    const values = 'const' in writer ? [writer['const']] : (writer['enum'] as unknown[] | undefined)
    if (values !== undefined) {
      const isLost = (value: unknown) =>
        this.#reader.schema.accepts(reader, value) === false &&
        this.#writer.schema.accepts(writer, value) !== false
      const lost = values.filter(isLost)
      const problem = `${roles.writer} accepts ${textOf(lost)}, but ${roles.reader} does not`
      return lost.length === 0 ? [] : this.#narrowed('ENUM_ARRAY_NARROWED', path, problem)
    }
    const finite = ['const', 'enum'].find((keyword) => keyword in reader)
    if (finite !== undefined) return this.#differs('ENUM_ADDED', finite, pair, path)
    const { type } = writer
    const isWidened = reader['type'] === 'number' && type === 'integer'
    if (reader['type'] !== undefined && reader['type'] !== type && !isWidened) {
      return this.#differs('TYPE_CHANGED', 'type', pair, path)
    }
    const may = (name: string) => type === undefined || type === name
    return [
      ...Object.entries(LIMITS).flatMap(([name, [min, max]]) => {
        return may(name) ? this.#limits(min, max, pair, path) : []
      }),
      ...(may('number') || may('integer') ? this.#numbers(reader, writer, path) : []),
      ...(may('string') ? this.#unchanged('pattern', pair, path) : []),
      ...(may('array') ? this.#arrays(reader, writer, path) : []),
      ...(may('object') ? this.#objects(reader, writer, path) : []),
      ...this.#conditions(reader, writer, path),
    ]
  }

  #unchanged(keyword: string, pair: JsonObject[], path: string): Incompatibility[] {
    const [ours, theirs] = pair.map((json) => json[keyword])
    if (ours === undefined || ours === false || ours === theirs) return []
    return this.#differs(`${ruleOf(keyword)}_CHANGED`, keyword, pair, path)
  }

  #limits(min: string, max: string, pair: JsonObject[], path: string): Incompatibility[] {
    const [readerMin, writerMin] = pair.map((json) => Number(json[min] ?? 0))
    const [readerMax, writerMax] = pair.map((json) => Number(json[max] ?? Infinity))
    return [
      ...(readerMin! > writerMin!
        ? this.#differs(`${ruleOf(min)}_INCREASED`, min, pair, path)
        : []),
      ...(readerMax! < writerMax!
        ? this.#differs(`${ruleOf(max)}_DECREASED`, max, pair, path)
        : []),
    ]
  }

  #numbers(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const pair = [reader, writer]
    const found = (['minimum', 'maximum'] as const).flatMap((keyword) => {
      const [[ours, isOpen], [theirs, wasOpen]] = [
        boundOf(reader, keyword),
        boundOf(writer, keyword),
      ]
      if (ours > theirs || (ours === theirs && (wasOpen || !isOpen))) return []
      const name = isOpen ? `exclusiveM${keyword.slice(1)}` : keyword
      const rule = `${ruleOf(name)}_${keyword === 'minimum' ? 'INCREASED' : 'DECREASED'}`
      return this.#differs(rule, name, pair, path)
    })
    const step = writer['multipleOf'] ?? (writer['type'] === 'integer' ? 1 : undefined)
    const { multipleOf } = reader
    if (multipleOf === undefined) return found
    if (step !== undefined && this.#reader.schema.accepts({ multipleOf }, step)) return found
    return [...found, ...this.#differs('MULTIPLE_OF_CHANGED', 'multipleOf', pair, path)]
  }

  #conditions(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const changed = INVARIANT.filter((keyword) => {
      const [ours, theirs] = [reader[keyword], writer[keyword]]
      if (ours === undefined) return false
      if (keyword === 'unevaluatedProperties' && this.#roles.isLenient) return false
      if (this.#sub(ours, theirs, path).length > 0) return true
      if (keyword === 'contains' && theirs === undefined) return true
      return (keyword === 'if' || keyword === 'contains') && !this.#isWider(ours, theirs)
    })
    if ('not' in reader && !this.#isWider(reader['not'], writer['not'] ?? false))
      changed.push('not')
    return changed.flatMap((keyword) => {
      return this.#differs(`${ruleOf(keyword)}_CHANGED`, keyword, [reader, writer], path)
    })
  }

  #arrays(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const [[ours, ourRest], [theirs, theirRest]] = [itemsOf(reader), itemsOf(writer)]
    const first = Array.from({ length: Math.max(ours.length, theirs.length) }, (_, at) => {
      return this.#sub(ours[at] ?? ourRest, theirs[at] ?? theirRest, `${path}/items/${at}`)
    })
    return [
      ...first.flat(),
      ...this.#sub(ourRest, theirRest, `${path}/items`),
      ...this.#unchanged('uniqueItems', [reader, writer], path),
      ...this.#limits('minContains', 'maxContains', [reader, writer], path),
    ]
  }

  #objects(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const roles = this.#roles
    const names = Object.keys({ ...mapIn(writer, 'properties'), ...mapIn(reader, 'properties') })
    const required = new Set(namesIn(writer['required']))
    const missing = namesIn(reader['required']).filter((name) => !required.has(name))
    return [
      ...names.flatMap((name) =>
        this.#property(name, reader, writer, `${path}/properties/${name}`),
      ),
      ...missing.flatMap((name) => {
        const problem = `${name} is required in ${roles.reader}, but not in ${roles.writer}`
        const advice = roles.isReaderNew ? 'remove it from "required"' : 'keep it in "required"'
        return this.#narrowed('REQUIRED_ATTRIBUTE_ADDED', `${path}/required`, problem, advice)
      }),
      ...this.#otherProperties(reader, writer, path),
      ...this.#sub(reader['propertyNames'], writer['propertyNames'], `${path}/propertyNames`),
      ...this.#dependencies(reader, writer, path),
    ]
  }

  #property(name: string, reader: JsonObject, writer: JsonObject, path: string) {
    const roles = this.#roles
    const ours = propertyOf(this.#reader, reader, name)
    const theirs = propertyOf(this.#writer, writer, name)
    const found = this.value(ours, theirs, path)
    if (found.length === 0) return found
    const isNamed = (json: JsonObject) => own(mapIn(json, 'properties'), name) !== undefined
    if (roles.isLenient && isNamed(reader) !== isNamed(writer)) return []
    if (theirs === ANYTHING && !isNamed(writer)) {
      const problem = `${roles.writer} allows any value for ${name}, but ${roles.reader} does not`
      const advice = roles.isReaderNew
        ? 'properties can be added only to an object that has had "additionalProperties": false ' +
          'from its first version; set that, or use the level FORWARD or the policy LENIENT'
        : 'keep the property, or set "additionalProperties": false'
      return this.#narrowed('PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL', path, problem, advice)
    }
    if (ours !== NOTHING) return found
    const problem = `${roles.writer} allows the property ${name}, but ${roles.reader} does not`
    const advice = roles.isReaderNew ? 'keep the property' : 'remove it, or use the level BACKWARD'
    return this.#narrowed('PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL', path, problem, advice)
  }

  /** Compares the schemas of the properties that neither side names. */
  #otherProperties(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const [ours, theirs] = [mapIn(reader, 'patternProperties'), mapIn(writer, 'patternProperties')]
    const [ourRest, theirRest] = [reader['additionalProperties'], writer['additionalProperties']]
    const found = Object.keys({ ...ours, ...theirs }).flatMap((pattern) => {
      const written = own(theirs, pattern)
      // A new pattern may match names that any other pattern of the writer matches.
      const sources = written === undefined ? [theirRest, ...Object.values(theirs)] : [written]
      const at = `${path}/patternProperties/${pattern}`
      return sources.flatMap((one) => this.#sub(own(ours, pattern) ?? ourRest, one, at))
    })
    if (this.#roles.isLenient || this.#sub(ourRest, theirRest, path).length === 0) return found
    const rule = `ADDITIONAL_PROPERTIES_${ourRest === false ? 'REMOVED' : 'NARROWED'}`
    return [...found, ...this.#differs(rule, 'additionalProperties', [reader, writer], path)]
  }

  #dependencies(reader: JsonObject, writer: JsonObject, path: string): Incompatibility[] {
    const keywords = ['dependencies', 'dependentRequired', 'dependentSchemas']
    return keywords.flatMap((keyword) =>
      Object.entries(mapIn(reader, keyword)).flatMap(([name, ours]) => {
        const theirs = keywords.map((one) => own(mapIn(writer, one), name))
        if (!Array.isArray(ours)) {
          const schema = theirs.find((one) => one !== undefined && !Array.isArray(one))
          return this.#sub(ours, schema, `${path}/${keyword}/${name}`)
        }
        const present = new Set([writer['required'], ...theirs].flatMap(namesIn))
        if (ours.every((one) => present.has(one))) return []
        return this.#differs('DEPENDENCY_ARRAY_EXTENDED', keyword, [reader, writer], path)
      }),
    )
  }
}

function propertyOf(terms: Terms, json: JsonObject, name: string): Term {
  const matching = Object.entries(mapIn(json, 'patternProperties')).flatMap(([pattern, one]) => {
    return matches(pattern, name) ? [one] : []
  })
  const all = [own(mapIn(json, 'properties'), name), ...matching].filter((one) => one !== undefined)
  return all.length === 0
    ? terms.of(json['additionalProperties'])
    : allOf(all.map((one) => terms.of(one)))
}

/** A pattern in another dialect matches nothing. */
function matches(pattern: string, name: string): boolean {
  try {
    return matcherOf(pattern)(name)
  } catch {
    return false
  }
}
