/**
 * Validates documents against a JSON Schema. The keywords of a subschema are compiled into closures
 * for each kind of value, when the first value of that kind reaches the subschema.
 *
 * Every keyword is enforced whichever draft the schema declares, because its author means it.
 * If several keywords fail, the last one is reported, with the innermost cause that it has.
 *
 * Results are remembered wherever a value can reach a subschema twice, so the work is proportional
 * to the size of the document times that of the schema.
 */

import { isObject, type JsonObject, printNative } from '../json-text.ts'
import { type Accept, acceptorOf } from './acceptor.ts'
import {
  areEqual,
  codePointsIn,
  Duplicates,
  exactOf,
  isMultipleOf,
  mapKeyOf,
  type Numeric,
  pointerTo,
} from './comparisons.ts'
import { junctionsOf } from './junctions.ts'
import { matcherOf } from './matcher.ts'
import type { JsonNode, References } from './references.ts'

/** The name of a property, or the index of an item. */
export type Step = string | number

export interface Located {
  readonly path: readonly Step[]
  readonly problem: string
  /** The property or item that the value at `path` must not have, if that is the problem. */
  readonly refused?: Step
}

/** A problem with a value, or the step to the part of the value that has one. */
type Failure =
  | string
  | { readonly step: Step; readonly cause: Failure }
  | { readonly refused: Step; readonly problem: string }

/** The properties or items that a keyword has evaluated. Only `unevaluated*` needs this set. */
type Evaluated = Set<Step> | undefined

type Check<T = never> = (value: T, evaluated: Evaluated) => Failure | undefined

interface Result {
  readonly failure: Failure | undefined
  readonly evaluated: Evaluated
}

type Named<T> = Readonly<Record<string, T>>

/** A subschema below an unknown keyword has not been checked against these types. */
type Keywords = Partial<
  Record<`m${'in' | 'ax'}${'imum' | 'Length' | 'Items' | 'Properties' | 'Contains'}`, Numeric> &
    Record<'exclusiveMinimum' | 'exclusiveMaximum' | 'multipleOf', Numeric> &
    Record<'not' | 'if' | 'then' | 'else' | 'contains' | 'propertyNames', JsonNode> &
    Record<`${'additional' | 'unevaluated'}${'Items' | 'Properties'}`, JsonNode> &
    Record<'allOf' | 'anyOf' | 'oneOf' | 'prefixItems', readonly JsonNode[]> &
    Record<'properties' | 'patternProperties' | 'dependentSchemas', Named<JsonNode>> &
    Record<'$ref' | 'pattern', string> & {
      type: string | readonly string[]
      const: unknown
      enum: readonly unknown[]
      required: readonly string[]
      items: JsonNode | readonly JsonNode[]
      uniqueItems: boolean
      dependentRequired: Named<readonly string[]>
      dependencies: Named<JsonNode | readonly string[]>
    }
>

/** A number is a safe integer, a fraction, beyond a double, or an integer beyond 2^53. */
const [NULL, BOOLEAN, STRING, INTEGER, FRACTION, INFINITE, LARGE, ARRAY, OBJECT] = [
  0, 1, 2, 3, 4, 5, 6, 7, 8,
]
/** The type of each kind of value. */
const TYPE_NAMES = 'null boolean string number number number number array object'.split(' ')

function kindOf(value: unknown): number {
  if (typeof value === 'string') return STRING
  if (typeof value === 'number') {
    if (Math.abs(value) <= Number.MAX_SAFE_INTEGER)
      return Number.isInteger(value) ? INTEGER : FRACTION
    return Number.isFinite(value) ? LARGE : INFINITE
  }
  if (typeof value !== 'object') return typeof value === 'boolean' ? BOOLEAN : LARGE
  return value === null ? NULL : Array.isArray(value) ? ARRAY : OBJECT
}

const FORBIDDEN = 'the schema allows no value'

const notAllowed = (name: string): string => `the property "${name}" is not allowed`
const noItemAt = (index: number): string => `no item is allowed at index ${index}`

/** The schema `false` says less than the keyword that contains it, whose `problem` replaces it. */
const within = (step: Step, cause: Failure, problem: string): Failure =>
  cause === FORBIDDEN ? { refused: step, problem } : { step, cause }

const specific = (cause: Failure | undefined) => (cause === FORBIDDEN ? undefined : cause)

const has = (value: object, name: string): boolean =>
  Object.prototype.propertyIsEnumerable.call(value, name)

/** A compiled subschema. */
class Rule {
  /** A bit for each kind of value that needs no check. */
  #validKinds = 0
  readonly #checks: (Check | undefined)[] = TYPE_NAMES.map(() => undefined)
  readonly #compile: (kind: number) => Check | undefined

  constructor(compile: (kind: number) => Check | undefined) {
    this.#compile = compile
  }

  check(value: unknown, evaluated?: Evaluated): Failure | undefined {
    const kind = kindOf(value)
    if ((this.#validKinds & (1 << kind)) !== 0) return undefined
    return (this.#checks[kind] ?? this.#prepare(kind))?.(value as never, evaluated)
  }

  /** Like `check`, but what a failing rule has evaluated does not count. */
  attempt(value: unknown, evaluated: Evaluated): Failure | undefined {
    if (evaluated === undefined) return this.check(value)
    const own = new Set<Step>()
    const failure = this.check(value, own)
    if (failure === undefined) for (const step of own) evaluated.add(step)
    return failure
  }

  #prepare(kind: number): Check | undefined {
    this.#checks[kind] = this.#compile(kind)
    if (this.#checks[kind] === undefined) this.#validKinds |= 1 << kind
    return this.#checks[kind]
  }
}

/** Returns a check that runs all of these, and reports the last failure. */
function inTurn<T>(given: readonly (Check<T> | undefined | false)[]): Check<T> | undefined {
  const checks = given.filter((one) => typeof one === 'function')
  if (checks.length < 2) return checks[0]
  return (value, evaluated) => {
    let failure: Failure | undefined
    for (let at = 0; at < checks.length; at++) failure = checks[at]!(value, evaluated) ?? failure
    return failure
  }
}

/** Returns the check of a keyword, or undefined if the subschema lacks the keyword. */
const keyword = <K, T>(value: K | undefined, checkOf: (value: K) => Check<T> | undefined) =>
  value === undefined ? undefined : checkOf(value)

export class Validator {
  readonly #rules = new WeakMap<JsonObject, Rule>()
  readonly #always = new Rule(() => undefined)
  readonly #never = new Rule(() => () => FORBIDDEN)
  readonly #root: JsonNode
  readonly #references: References
  #junctions: ReadonlySet<JsonObject> | undefined
  #accept: Accept | undefined
  /** Branches also fail in valid documents, so only a second pass looks for the right problem. */
  #isExplaining = false
  /** What the current pass has found out about the parts of its document. */
  #results: Map<Check, Map<unknown, Result>> | undefined
  #duplicates: Duplicates | undefined

  constructor(root: JsonNode, references: References) {
    this.#root = root
    this.#references = references
  }

  /** Returns a function that returns the location and the problem of an invalid document. */
  compile(node: JsonNode): (document: unknown) => string | undefined {
    const rule = this.#ruleOf(node)
    return (document) => {
      const found = this.#locate(rule, document)
      return found && `#${found.path.map(pointerTo).join('')}: ${found.problem}`
    }
  }

  /** Whether a document is valid, and `isPlainJson` holds for it. This is the fast path. */
  acceptsPlain(document: unknown): boolean {
    this.#isExplaining = false
    try {
      this.#accept ??= acceptorOf(this.#root, {
        references: this.#references,
        hasJunctions: this.#junctionsOf().size > 0,
        ruleOf: (node) => this.#ruleOf(node),
      })
      return this.#accept(document, 0)
    } catch (error) {
      if (!(error instanceof EvalError)) throw error
      // The process may not generate code, so the rules check every document.
      this.#accept = () => false
      return false
    } finally {
      this.#endPass()
    }
  }

  failureOf(document: unknown): Located | undefined {
    return this.#locate(this.#ruleOf(this.#root), document)
  }

  #locate(rule: Rule, document: unknown): Located | undefined {
    const first = this.#pass(rule, document, false)
    if (first === undefined) return undefined
    let failure = this.#pass(rule, document, true) ?? first
    const path: Step[] = []
    for (; typeof failure === 'object'; failure = failure.cause) {
      if ('refused' in failure) return { path, ...failure }
      path.push(failure.step)
    }
    return { path, problem: failure }
  }

  #pass(rule: Rule, document: unknown, isExplaining: boolean): Failure | undefined {
    this.#isExplaining = isExplaining
    try {
      return rule.check(document)
    } finally {
      this.#endPass()
    }
  }

  #endPass(): void {
    this.#results = undefined
    this.#duplicates = undefined
  }

  #junctionsOf(): ReadonlySet<JsonObject> {
    this.#junctions ??= junctionsOf(this.#root, this.#references)
    return this.#junctions
  }

  #ruleOf(node: JsonNode): Rule {
    if (!isObject(node)) return node === false ? this.#never : this.#always
    const compile = (kind: number) => {
      const check = this.#checkOf(node, kind)
      return check !== undefined && this.#junctionsOf().has(node) ? this.#remembering(check) : check
    }
    return this.#rules.getOrInsertComputed(node, () => new Rule(compile))
  }

  /** A rule always starts with nothing evaluated, so its result depends only on the value. */
  #remembering(check: Check): Check {
    return (value, evaluated) => {
      this.#results ??= new Map()
      const results = this.#results.getOrInsertComputed(check, () => new Map())
      const key = mapKeyOf(value)
      let result = results.get(key)
      if (result === undefined || (evaluated !== undefined && result.evaluated === undefined)) {
        const own = evaluated && new Set<Step>()
        result = { failure: check(value, own), evaluated: own }
        results.set(key, result)
      }
      if (evaluated !== undefined) for (const step of result.evaluated!) evaluated.add(step)
      return result.failure
    }
  }

  #checkOf(node: JsonObject, kind: number): Check | undefined {
    const keywords: Keywords = node
    const reference = keyword(keywords.$ref, (ref): Check => {
      const target = this.#references.targets.get(node)
      if (target === undefined) throw new Error(`the $ref "${ref}" cannot be resolved`)
      const rule = this.#ruleOf(target)
      return (value, evaluated) => {
        const failure = rule.check(value, evaluated)
        return failure === FORBIDDEN ? 'the referenced schema allows no value' : failure
      }
    })
    if (this.#references.alone.has(node)) return reference
    const check = inTurn<never>([
      reference,
      ...valueChecks(keywords, kind),
      ...this.#inPlaceChecks(keywords),
      kind === OBJECT && this.#objectCheck(keywords),
      kind === ARRAY && this.#arrayCheck(keywords),
      kind === STRING && stringCheck(keywords),
      TYPE_NAMES[kind] === 'number' && numberCheck(keywords, kind),
    ])
    const rest = kind === OBJECT ? keywords.unevaluatedProperties : keywords.unevaluatedItems
    if (rest === undefined || kind < ARRAY) return check
    return (value, evaluated) => check?.(value, evaluated ?? new Set())
  }

  #inPlaceChecks(keywords: Keywords): (Check | undefined)[] {
    const combination = (
      nodes: readonly JsonNode[] | undefined,
      problemOf: (matches: number, all: number) => string | false,
    ) =>
      keyword(nodes, (list): Check => {
        const rules = list.map((one) => this.#ruleOf(one))
        return (value, evaluated) => {
          let matches = 0
          let cause: Failure | undefined
          for (const rule of rules) {
            const failure = rule.attempt(value, evaluated)
            if (failure === undefined) matches++
            else cause = specific(failure) ?? cause
          }
          const problem = problemOf(matches, rules.length)
          return problem === false ? undefined : (cause ?? problem)
        }
      })
    return [
      keyword(keywords.not, (node) => {
        const rule = this.#ruleOf(node)
        return (value) => (rule.check(value) ? undefined : 'the value matches the schema in "not"')
      }),
      combination(
        keywords.anyOf,
        (matches) => matches === 0 && 'the value matches no schema in "anyOf"',
      ),
      combination(
        keywords.allOf,
        (matches, all) => matches < all && 'a schema in "allOf" allows no value',
      ),
      combination(
        keywords.oneOf,
        (matches) =>
          matches !== 1 && `the value matches ${matches} schemas in "oneOf" instead of one`,
      ),
      keyword(keywords.if, (node) => {
        const condition = this.#ruleOf(node)
        const rules = {
          met: this.#ruleOf(keywords.then ?? true),
          unmet: this.#ruleOf(keywords.else ?? true),
        }
        return (value, evaluated) => {
          const isMet = condition.attempt(value, evaluated) === undefined
          const failure = (isMet ? rules.met : rules.unmet).attempt(value, evaluated)
          if (failure !== FORBIDDEN) return failure
          return `the schema in "${isMet ? 'then' : 'else'}" allows no value`
        }
      }),
    ]
  }

  #objectCheck(keywords: Keywords): Check<JsonObject> | undefined {
    const { required = [], properties } = keywords
    const asWhole = inTurn<JsonObject>([
      keyword(keywords.minProperties, (min) => (value) => {
        if (!(Object.keys(value).length < min)) return undefined
        return `the object has fewer than ${min} properties`
      }),
      keyword(keywords.maxProperties, (max) => (value) => {
        if (!(Object.keys(value).length > max)) return undefined
        return `the object has more than ${max} properties`
      }),
      keyword(keywords.propertyNames, (node) => {
        const rule = this.#ruleOf(node)
        return (value) => {
          let failure: Failure | undefined
          for (const name in value) {
            const cause = rule.check(name)
            if (cause) failure = within(name, cause, notAllowed(name))
          }
          return failure
        }
      }),
      this.#dependents(keywords.dependentRequired, false),
      this.#dependents(keywords.dependentSchemas, true),
      this.#dependents(keywords.dependencies, false),
    ])
    const declared = new Members(Object.keys(properties ?? {}), required, (name) =>
      this.#ruleOf(properties![name]!),
    )
    const others = this.#otherProperties(keywords, declared)
    if (declared.isEmpty) return inTurn([asWhole, others])
    const hasPatterns = keywords.patternProperties !== undefined
    return (value, evaluated) => {
      const whole = asWhole?.(value, evaluated)
      let requiredLeft = declared.requiredCount
      let hasOthers = hasPatterns
      // The first failing property in the order of the schema is reported.
      let failed: Member | undefined
      let cause: Failure | undefined
      let expected = declared.first
      for (const name in value) {
        // biome-ignore lint/suspicious/noPrototypeBuiltins: Only this form is free in a for-in.
        if (!Object.prototype.hasOwnProperty.call(value, name)) continue
        const member = expected?.name === name ? expected : declared.byName.get(name)
        if (member?.rule === undefined) hasOthers = true
        if (member === undefined) continue
        expected = member.next
        if (member.isRequired) requiredLeft--
        if (failed !== undefined && failed.index < member.index) continue
        const failure = member.rule?.check(value[name])
        if (failure === undefined) continue
        if (!this.#isExplaining) return failure
        failed = member
        cause = failure
      }
      if (requiredLeft > 0 && !this.#isExplaining) return FORBIDDEN
      if (evaluated !== undefined) declared.mark(value, failed, evaluated)
      if (failed !== undefined) {
        return within(failed.name, cause!, notAllowed(failed.name))
      }
      const failure = (hasOthers ? others?.(value, evaluated) : undefined) ?? whole
      if (failure !== undefined || requiredLeft === 0) return failure
      return declared.missingIn(value)
    }
  }

  /** The keywords that apply if an object has a certain property. */
  #dependents(all: Keywords['dependencies'], isEvaluating: boolean) {
    const checks = Object.entries(all ?? {}).map(([name, needed]): Check<JsonObject> => {
      if (Array.isArray(needed)) {
        return (value) => {
          const missing = has(value, name) ? needed.findLast((one) => !has(value, one)) : undefined
          if (missing === undefined) return undefined
          return `the property "${name}" also requires "${missing}"`
        }
      }
      const rule = this.#ruleOf(needed as JsonNode)
      return (value, evaluated) => {
        if (!has(value, name)) return undefined
        const failure = rule.attempt(value, isEvaluating ? evaluated : undefined)
        if (failure !== FORBIDDEN) return failure
        return notAllowed(name)
      }
    })
    return inTurn(checks)
  }

  /** The keywords that apply to properties which `properties` need not name. */
  #otherProperties(keywords: Keywords, declared: Members): Check<JsonObject> | undefined {
    const { patternProperties = {}, additionalProperties, unevaluatedProperties } = keywords
    const patterns = Object.keys(patternProperties).map((source) => ({
      source,
      matches: matcherOf(source),
    }))
    const each = (
      node: JsonNode,
      applies: ((name: string, evaluated: Evaluated) => boolean) | undefined,
    ): Check<JsonObject> => {
      const rule = this.#ruleOf(node)
      return (value, evaluated) => {
        let failure: Failure | undefined
        for (const name in value) {
          if (applies?.(name, evaluated) === false) continue
          const cause = rule.check(value[name])
          if (cause === undefined) evaluated?.add(name)
          else failure = within(name, cause, notAllowed(name))
        }
        return failure
      }
    }
    const matching = inTurn(
      patterns.map(({ source, matches }) =>
        each(patternProperties[source]!, (name) => matches(name)),
      ),
    )
    const isAdditional = (name: string) =>
      declared.byName.get(name)?.rule === undefined &&
      !patterns.some(({ matches }) => matches(name))
    const rest =
      keyword(additionalProperties, (node) =>
        each(node, declared.isEmpty && matching === undefined ? undefined : isAdditional),
      ) ?? keyword(unevaluatedProperties, (node) => each(node, (name, done) => !done!.has(name)))
    if (matching === undefined) return rest
    return (value, evaluated) => matching(value, evaluated) ?? rest?.(value, evaluated)
  }

  #arrayCheck(keywords: Keywords): Check<unknown[]> | undefined {
    const items = this.#itemsCheck(keywords)
    const contains = keyword(keywords.contains, (node) => this.#containsCheck(node, keywords))
    const rest = keyword(keywords.unevaluatedItems, (node) =>
      itemsFrom(this.#ruleOf(node), 0, true),
    )
    return inTurn<unknown[]>([
      keyword(keywords.maxItems, (max) => (value) => {
        return value.length > max
          ? `the array has ${value.length} items, but the maximum is ${max}`
          : undefined
      }),
      keyword(keywords.minItems, (min) => (value) => {
        return value.length < min
          ? `the array has ${value.length} items, but the minimum is ${min}`
          : undefined
      }),
      rest === undefined
        ? inTurn([items, contains])
        : (value, evaluated) => {
            const failure = items?.(value, evaluated)
            const lack = contains?.(value, evaluated)
            return (failure ? undefined : rest(value, evaluated)) ?? lack ?? failure
          },
      Boolean(keywords.uniqueItems) &&
        ((value) => {
          this.#duplicates ??= new Duplicates()
          const pair = this.#duplicates.pairIn(value)
          return pair && `the items ${pair[0]} and ${pair[1]} are equal`
        }),
    ])
  }

  /** `prefixItems` and `items` each stop at their first failure, and the next continues there. */
  #itemsCheck({ prefixItems, items, additionalItems }: Keywords): Check<unknown[]> | undefined {
    const listed = (nodes: JsonNode | readonly JsonNode[]) => ({
      rules: Array.isArray(nodes) ? nodes.map((one) => this.#ruleOf(one)) : undefined,
      rule: Array.isArray(nodes) ? undefined : this.#ruleOf(nodes as JsonNode),
    })
    const stages = [prefixItems, items].filter((one) => one !== undefined).map(listed)
    if (stages.length === 0) return undefined
    const rest = !Array.isArray(items)
      ? undefined
      : keyword(additionalItems, (node) => itemsFrom(this.#ruleOf(node), items.length, false))
    return (value, evaluated) => {
      let failure: Failure | undefined
      let at = 0
      for (const { rules, rule } of stages) {
        for (const end = Math.min(value.length, rules?.length ?? value.length); at < end; at++) {
          const cause = (rule ?? rules![at]!).check(value.at(at))
          evaluated?.add(at)
          if (cause === undefined) continue
          failure = within(at, cause, noItemAt(at))
          break
        }
      }
      return failure ?? rest?.(value, evaluated)
    }
  }

  #containsCheck(node: JsonNode, keywords: Keywords): Check<unknown[]> {
    const rule = this.#ruleOf(node)
    const { minContains: min = 1, maxContains: max } = keywords
    return (value, evaluated) => {
      let count = 0
      for (const [at, item] of value.entries()) {
        if (rule.check(item) !== undefined) continue
        evaluated?.add(at)
        count++
      }
      const found = `${count} items match the schema in "contains"`
      if (count < min) return `${found}, but the minimum is ${min}`
      return count > max! ? `${found}, but the maximum is ${max}` : undefined
    }
  }
}

/** A name in `properties` or in `required`. */
interface Member {
  readonly name: string
  readonly index: number
  readonly rule: Rule | undefined
  readonly isRequired: boolean
  /** Most documents have their properties in the order of the schema, which spares the lookup. */
  next: Member | undefined
}

class Members {
  readonly byName = new Map<string, Member>()
  readonly first: Member | undefined
  readonly isEmpty: boolean
  readonly requiredCount: number
  readonly #required: readonly string[]

  constructor(names: string[], required: readonly string[], ruleOf: (name: string) => Rule) {
    const needed = new Set(required)
    let last: Member | undefined
    for (const [index, name] of [...new Set([...names, ...needed])].entries()) {
      const rule = index < names.length ? ruleOf(name) : undefined
      const member = { name, index, rule, isRequired: needed.has(name), next: undefined }
      if (last !== undefined) last.next = member
      this.byName.set(name, member)
      last = member
    }
    this.first = this.byName.values().next().value
    this.isEmpty = last === undefined
    this.requiredCount = needed.size
    this.#required = required
  }

  missingIn(value: JsonObject): string {
    const name = this.#required.findLast((one) => !has(value, one))
    return `the required property "${name}" is missing`
  }

  /** Adds the properties that come before the one that has failed. */
  mark(value: JsonObject, failed: Member | undefined, evaluated: Set<Step>): void {
    for (const name of Object.keys(value)) {
      const { rule, index } = this.byName.get(name) ?? {}
      if (rule !== undefined && (failed === undefined || index! < failed.index)) evaluated.add(name)
    }
  }
}

function itemsFrom(rule: Rule, start: number, isRest: boolean): Check<unknown[]> {
  return (value, evaluated) => {
    let failure: Failure | undefined
    for (let at = start; at < value.length; at++) {
      if (isRest && evaluated!.has(at)) continue
      const cause = rule.check(value[at])
      evaluated?.add(at)
      if (cause !== undefined) failure = within(at, cause, noItemAt(at))
    }
    return failure
  }
}

/** The keywords that apply to every kind of value, and have no subschema. */
function valueChecks(keywords: Keywords, kind: number): (Check<unknown> | undefined)[] {
  const among = (values: readonly unknown[], describe: () => string): Check<unknown> => {
    let problem: string | undefined
    const fail = () => {
      problem ??= `the value must be ${describe()}`
      return problem
    }
    const own = values.filter((one) => kindOf(one) === kind).map(exactOf)
    if (kind >= LARGE)
      return (value) => (own.some((one) => areEqual(value, one)) ? undefined : fail())
    const allowed = new Set(own)
    return (value) => (allowed.has(value) ? undefined : fail())
  }
  return [
    keyword(keywords.type, (type) => {
      const types = [type].flat()
      const isInteger =
        kind === INTEGER || kind === LARGE || (kind === INFINITE && type === 'integer')
      if (types.includes(TYPE_NAMES[kind]!) || (isInteger && types.includes('integer')))
        return undefined
      const expected = types.join(' or ')
      const problem = `the value has the type ${TYPE_NAMES[kind]} instead of ${expected}`
      return () => problem
    }),
    keyword(keywords.const, (one) => among([one], () => printNative(one)!)),
    keyword(keywords.enum, (all) => among(all, () => `one of ${printNative(all)}`)),
  ]
}

function numberCheck(keywords: Keywords, kind: number): Check<Numeric> | undefined {
  const limit = (
    bound: Numeric | undefined,
    relation: string,
    isBroken: (value: Numeric, bound: Numeric) => boolean,
  ) =>
    keyword(bound, (one): Check<Numeric> => {
      // Rounding leaves a large bound beyond every small value, and doubles compare faster.
      const own = kind < INFINITE && Number.isFinite(Number(one)) ? Number(one) : exactOf(one)
      const check: Check<Numeric> = (value) =>
        isBroken(value, own) ? `${value} is ${relation} ${one}` : undefined
      return kind === LARGE ? (value) => check(exactOf(value), undefined) : check
    })
  return inTurn([
    limit(keywords.minimum, 'less than', (value, min) => value < min),
    limit(keywords.maximum, 'greater than', (value, max) => value > max),
    limit(keywords.exclusiveMinimum, 'less than or equal to', (value, min) => value <= min),
    limit(keywords.exclusiveMaximum, 'greater than or equal to', (value, max) => value >= max),
    limit(keywords.multipleOf, 'not a multiple of', (value, step) => !isMultipleOf(value, step)),
  ])
}

/** A code point has one or two code units, so most lengths need not be counted. */
function stringCheck(keywords: Keywords): Check<string> | undefined {
  return inTurn<string>([
    keyword(keywords.minLength, (min) => (value) => {
      const length = value.length >> 1 >= min ? min : codePointsIn(value)
      return length < min
        ? `the string has ${length} characters, but the minimum is ${min}`
        : undefined
    }),
    keyword(keywords.maxLength, (max) => (value) => {
      const length = value.length <= max ? max : codePointsIn(value)
      return length > max
        ? `the string has ${length} characters, but the maximum is ${max}`
        : undefined
    }),
    keyword(keywords.pattern, (source) => {
      const matches = matcherOf(source)
      return (value) => (matches(value) ? undefined : `the string does not match /${source}/`)
    }),
  ])
}
