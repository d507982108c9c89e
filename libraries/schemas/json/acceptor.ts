/**
 * Generates the function that recognizes a valid document in one pass, without finding out what is
 * wrong with any other. It walks objects, arrays and branches, and leaves every other keyword to
 * the rules of the validator.
 *
 * Invariant: the function accepts exactly the valid documents for which `isPlainJson` holds.
 * Invariant: nothing of a schema enters the source except the names of properties, as literals.
 */
import { generate, literal } from '../generate.ts'
import { isObject, isPlainJson, type JsonObject } from '../json-text.ts'
import { NESTING_MAX } from '../schema.ts'
import { APPLICATORS, type JsonNode, NAMED_APPLICATORS, type References } from './references.ts'

export type Accept = (value: unknown, depth: number) => boolean

export interface AcceptorDeps {
  readonly references: References
  /** Whether branches can reach a subschema twice, so that only the rules bound the work. */
  readonly hasJunctions: boolean
  ruleOf(node: JsonObject): { check(value: unknown): unknown }
}

/** The keywords that the generated code enforces. */
type Walked = Partial<
  Record<'allOf' | 'anyOf' | 'oneOf', readonly JsonNode[]> &
    Record<'additionalProperties' | 'items', JsonNode> & {
      type: string | readonly string[]
      properties: Readonly<Record<string, JsonNode>>
      required: readonly string[]
    }
>

const PARTS = ['properties', 'required', 'additionalProperties', 'items']
const BRANCHES = ['$ref', 'allOf', 'anyOf', 'oneOf']
const WALKED = new Set(['type', ...PARTS, ...BRANCHES])
const NOT_WALKED = [...APPLICATORS, ...NAMED_APPLICATORS].filter((one) => !WALKED.has(one))
/** Any other keyword costs the call of a rule. */
const ANNOTATIONS = new Set(
  '$schema $id $defs definitions title description default examples format'.split(' '),
)
/** A `switch` compares a name with each case, so more names than this are looked up first. */
const COMPARED_NAMES_MAX = 24
const SCALARS = Object.entries({
  string: `typeof one === 'string'`,
  integer: 'Number.isSafeInteger(one)',
  number: `(typeof one === 'number' && Math.abs(one) <= Number.MAX_SAFE_INTEGER)`,
  boolean: `typeof one === 'boolean'`,
  null: 'one === null',
})

const allows = ({ type }: Walked, name: string): boolean => [type ?? name].flat().includes(name)

const scalarTest = (node: Walked): string =>
  SCALARS.flatMap(([name, test]) => (allows(node, name) ? [test] : [])).join(' || ') || 'false'

export function acceptorOf(root: JsonNode, deps: AcceptorDeps): Accept {
  const known = new Map<JsonNode, Accept>()
  const of = (node: JsonNode): Accept =>
    known.getOrInsertComputed(node, () => {
      if (!isObject(node)) return node === false ? () => false : isPlainJson
      const target = deps.references.targets.get(node)
      if (target !== undefined && deps.references.alone.has(node)) return of(target)
      if (isWalked(node, deps)) return generated(node, deps, of)
      const rule = deps.ruleOf(node)
      return (value, depth) => isPlainJson(value, depth) && rule.check(value) === undefined
    })
  return of(root)
}

function isWalked(node: JsonObject, { references, hasJunctions }: AcceptorDeps): boolean {
  const has = (keyword: string): boolean => node[keyword] !== undefined
  if (NOT_WALKED.some(has) || Array.isArray(node['items'])) return false
  if (has('$ref') && !references.targets.has(node)) return false
  const forks = BRANCHES.filter(has).length + Number(PARTS.some(has))
  return !hasJunctions || !BRANCHES.some(has) || (forks === 1 && has('$ref'))
}

/** In each generated expression, the value in question is called `one`. */
function generated(node: JsonObject, deps: AcceptorDeps, of: (node: JsonNode) => Accept): Accept {
  const walked: Walked = node
  const children: JsonNode[] = []
  const call = (child: JsonNode, depth: string): string => {
    if (isObject(child) && !allows(child, 'object') && !allows(child, 'array')) {
      const isOnlyType = Object.keys(child).every((one) => one === 'type' || ANNOTATIONS.has(one))
      if (isOnlyType) return `(${scalarTest(child)})`
    }
    // A subschema is generated when the first value reaches it.
    const at = children.push(child) - 1
    return `(child${at} ??= childAt(${at}))(one, ${depth})`
  }
  const target = deps.references.targets.get(node)
  const calls = (nodes: readonly JsonNode[]): string[] => nodes.map((one) => call(one, 'depth'))
  const tests = [
    ...calls([...(target === undefined ? [] : [target]), ...(walked.allOf ?? [])]),
    ...(walked.anyOf ? [`(${[...calls(walked.anyOf), 'false'].join(' || ')})`] : []),
    ...(walked.oneOf ? [`${['0', ...calls(walked.oneOf)].join(' + ')} === 1`] : []),
  ]
  // A value that a branch has accepted is plain.
  const isPlain = tests.length > 0
  const fails = (child: JsonNode | undefined): string =>
    child === undefined && isPlain ? '' : `if (!${call(child ?? true, 'depth + 1')}) return false`
  const rest = Object.entries(node).filter(([one]) => !WALKED.has(one) && !ANNOTATIONS.has(one))
  if (rest.length > 0) tests.push('part0.check(one) === undefined')

  const properties = new Map(Object.entries(walked.properties ?? {}))
  const required = new Set(walked.required)
  const names = [...new Set([...properties.keys(), ...required])]
  const isWide = names.length > COMPARED_NAMES_MAX
  const cases = names.map(
    (name, at) => `case ${isWide ? at : literal(name)}:
      ${fails(properties.get(name) ?? walked.additionalProperties)}
      ${required.has(name) ? 'missing--' : ''}
      break`,
  )
  const ofObject = `if (value.constructor !== Object) return false
    let missing = ${required.size}
    for (const name in value) {
      if (!Object.prototype.hasOwnProperty.call(value, name)) continue
      const one = value[name]
      switch (${isWide ? 'part1.get(name)' : 'name'}) {
        ${cases.join('\n')}
        default: ${fails(walked.additionalProperties)}
      }
    }
    if (missing > 0) return false`
  // With an index, V8 would convert an array of doubles to one of boxed numbers.
  const ofArray = `for (let at = 0; at < value.length; at++) {
      const one = value.at(at)
      ${fails(walked.items)}
    }`
  const walk = (type: string, source: string): string => {
    if (!allows(walked, type)) return 'return false'
    return isPlain && !PARTS.some((one) => one in node) ? '' : source
  }
  const source = `function accept(value, depth) {
    const one = value
    if (typeof value !== 'object' || value === null) {
      if (!(${scalarTest(walked)})) return false
    } else if (depth === ${NESTING_MAX} || typeof value.toJSON === 'function') return false
    else if (Array.isArray(value)) { ${walk('array', ofArray)} }
    else { ${walk('object', ofObject)} }
    return ${[...tests, 'true'].join(' && ')}
  }
  ${children.map((_, at) => `var child${at}`).join('\n')}`
  const parts = [deps.ruleOf(Object.fromEntries(rest)), new Map(names.map((one, at) => [one, at]))]
  return generate(source, parts, { childAt: (at: number) => of(children[at]!) })
}
