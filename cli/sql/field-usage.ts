/**
 * Finds out how a query uses fields, before their types are known. Fields are identified by name
 * alone, in any table and at any depth, so the result may include too many.
 */
import type { DuckDBConnection } from '@duckdb/node-api'
import { endOf, statementsOf, type Token } from './tokens.ts'

/** The properties of DuckDB's syntax tree that matter here. */
interface Node {
  readonly class?: string
  readonly type?: string
  readonly alias?: string | undefined
  readonly schema?: string
  readonly ref_type?: string
  readonly show_type?: string
  readonly function_name?: string
  readonly column_names?: readonly string[]
  readonly column_name_alias?: readonly string[]
  readonly qualified_name?: { readonly path: readonly string[] }
  readonly literal?: { readonly kind?: string; readonly text?: string }
  readonly type_expr?: { readonly type_name?: string }
  readonly syntax_type?: string
  readonly function?: Node
  readonly arguments?: readonly { readonly expression: Node }[]
  readonly children?: readonly Node[]
  readonly right?: Node
  readonly select_list?: readonly Node[]
  readonly modifiers?: readonly { readonly orders?: readonly { readonly expression: Node }[] }[]
}

/** An expression depends on a field's value, on its text or parts, or at least on its type. */
export const USES = ['value', 'form', 'type'] as const
type Use = (typeof USES)[number]
type Role = Use | 'passed'

const ROLES: readonly (readonly [Role, RegExp])[] = [
  ['passed', /^(OPERATOR_(CAST|IS_.*)|count|->>|json_.*)$/],
  ['form', /~~|\|\||trim|regexp|split|substr|concat|_with|SLICE|^(replace|left|right|len.*|hex)$/],
  ['value', /^(COMPARE_.*|[-+*/]|(list_)?(min|max|sum|avg|median|sort)|greatest|least)$/],
  ['value', /^(.*quantile.*|epoch.*|date_part)$/],
]
const CLAUSE_ROLES: Readonly<Record<string, Role>> = { orders: 'value', partitions: 'type' }
/** Protobuf's only spelling of a duration, which is equal as text if it is equal by value. */
const DURATION_TEXT = /^(-?\d+(\.(\d{3})+(?<!000))?s)?$/
const JSON_READER = /^(->>?|from_json\w*|json_(?!(object|array|group_\w+)$)\w+)$/
const CATALOG_TABLE = /^(duckdb|pragma|pg|sqlite)_/i
const PLAIN_TABLE_FUNCTION = /^(unnest|range|generate_series|read_\w+)$/

/** Column names ignore case, and a name that is taken gets underscores appended. */
const folded = (name: string): string =>
  (name.endsWith('_') ? name.replace(/(?<!_)_+$/, '') : name).toLowerCase()

class Names extends Set<string> {
  override add(name: string): this {
    return super.add(folded(name))
  }

  override has(name: string): boolean {
    return super.has(folded(name))
  }
}

export class FieldUsage {
  /** Whether the query may depend on columns that it does not name, as `select *` does. */
  needsAll = false
  /** Whether the query compares columns without naming them, as `from t order by 1` does. */
  comparesUnnamed = false
  hasIndex = false
  multiplies = false
  /** Whether the query writes a file or a table. */
  stores = false
  readonly spellings = new Set<string>()
  readonly named = new Names()
  /** The `b` of `a.b` or `a['b']`. */
  readonly members = new Names()
  readonly #membersByName = new Map<string, Set<string>>()
  /** The names that occur without a member. */
  readonly whole = new Names()
  /** The `a` of `a.*` or `unnest(a)`. */
  readonly expanded = new Names()
  /** The operands of indexes and JSON operators, which treat JSON unlike other types. */
  readonly readAsJson = new Names()
  readonly #roles = { value: new Names(), form: new Names(), type: new Names() }
  readonly #tables = new Names()
  readonly #references = new Names()
  #isSummary = false

  static async of(connection: DuckDBConnection, sql: string, tokens: readonly Token[]) {
    const usage = new FieldUsage()
    const bytes = Buffer.from(sql)
    const trees: unknown[] = []
    usage.#addTokens(tokens)
    for (const statement of statementsOf(tokens)) {
      const words = statement.map(({ word }) => word)
      if (words[0] === 'set' && !words.includes('(')) continue
      // DuckDB gives a syntax tree only for a SELECT, which may be part of another statement.
      const isOuter = /^(copy|create|insert)$/.test(words[0]!)
      const inner = words.findIndex((word) => /^(select|from|with)$/.test(word))
      const from = words[0] === 'copy' && words[1] === '(' ? 2 : isOuter ? Math.max(0, inner) : 0
      const { end } = statement[endOf(statement, from) - 1]!
      const result = await connection.runAndReadAll(
        'SELECT json_serialize_sql($1::VARCHAR, skip_null := true, skip_empty := true)',
        [bytes.toString('utf8', statement[from]!.start, end)],
      )
      const { statements } = JSON.parse(String(result.getRows()[0]![0]))
      usage.stores ||= isOuter
      usage.needsAll ||= statements === undefined || (isOuter && words[1] !== '(')
      if (statements !== undefined) trees.push(statements)
      else usage.#addUnparsed(statement)
    }
    // Each pass follows the aliases one step further.
    const count = () =>
      USES.reduce((sum, use) => sum + usage.#roles[use].size, usage.readAsJson.size)
    for (let known = -1; known < count(); ) {
      known = count()
      usage.#visit(trees, 'passed')
    }
    // The name of a table stands for its whole row.
    usage.needsAll ||= [...usage.#tables].some((name) => usage.#references.has(name))
    // Whether a column is JSON depends on the size of all columns.
    usage.needsAll ||= [...usage.readAsJson].some((name) => !/^_(key|value|headers)$/.test(name))
    return usage
  }

  needs(column: string): boolean {
    return this.needsAll || this.named.has(column)
  }

  /** The members that directly follow a name. */
  membersOf(name: string): Set<string> {
    return this.#membersByName.get(folded(name)) ?? new Set()
  }

  hasRole(name: string, role: Use): boolean {
    return this.#roles[role].has(name) || (role === 'value' && this.#isSummary)
  }

  #addTokens(tokens: readonly Token[]): void {
    const wordAt = (at: number) => tokens[at]?.word ?? ''
    const isMember = (at: number) =>
      wordAt(at - 1) === '.'
        ? wordAt(at) !== '*' && wordAt(at + 1) !== '('
        : wordAt(at - 1) === '[' && wordAt(at)[0] === "'" && wordAt(at + 1) === ']'
    for (const [at, { word, value }] of tokens.entries()) {
      this.spellings.add(value)
      this.named.add(value)
      if (isMember(at)) this.members.add(value)
      const next = at + (wordAt(at + 1) === ']' && isMember(at) ? 3 : 2)
      if (isMember(next))
        this.#membersByName.set(folded(value), this.membersOf(value).add(tokens[next]!.value))
      else this.whole.add(value)
      if (wordAt(at + 1) + wordAt(at + 2) === '.*') this.expanded.add(value)
      if (/^(unnest|struct_\w+)$/.test(word)) {
        for (const one of tokens.slice(at + 2, endOf(tokens, at + 2))) this.expanded.add(one.value)
      }
    }
  }

  /** Without a syntax tree, any name may be the operand of any operator in the statement. */
  #addUnparsed(statement: readonly Token[]): void {
    const isJson = statement.some(({ word }) => word === '[' || JSON_READER.test(word))
    for (const { value } of statement) {
      this.#roles.value.add(value)
      if (isJson) this.readAsJson.add(value)
    }
  }

  #visit(tree: unknown, outer: Role, isInJson = false): void {
    if (typeof tree !== 'object' || tree === null) return
    const node = tree as Node
    const role = this.#roleOf(node, outer)
    for (const [at, name] of node.column_names?.toReversed().entries() ?? []) {
      if (role !== 'passed') this.#roles[at === 0 || role === 'type' ? role : 'form'].add(name)
    }
    const reference = lastName(node) ?? node.schema
    if (reference !== undefined) this.#references.add(reference)
    const isPassedOn = isInJson || aliasesOf(node).some((alias) => this.readAsJson.has(alias))
    const isJson = readsJson(node) || (isPassedOn && !isComputed(node))
    if (isJson && reference !== undefined) this.readAsJson.add(reference)
    this.hasIndex ||= isIndex(node)
    this.comparesUnnamed ||= role === 'value' && /^(STAR|POSITIONAL)/.test(node.class ?? '')
    if (node.type === 'BASE_TABLE') this.#tables.add(node.alias ?? node.qualified_name!.path[0]!)
    this.needsAll ||= hasUnnamedColumns(node)
    this.multiplies ||= node.function_name === '*'
    this.#isSummary ||= node.show_type === 'SUMMARY'
    if (/^arg_?(min|max)|^(min|max)_by/.test(node.function_name ?? '')) {
      this.#visit(secondOperand(node), 'value')
    }
    const { modifiers = [], ...parts } = node
    // The column `a.b` of a subquery has the implicit alias `b`.
    parts.select_list &&= parts.select_list.map((one) => ({ alias: lastName(one), ...one }))
    for (const { orders = [], ...rest } of modifiers) {
      this.#visit(rest, role)
      for (const { expression } of orders) this.#visit(sortedBy(expression, parts), 'value')
    }
    for (const [key, part] of Object.entries(parts))
      this.#visit(part, CLAUSE_ROLES[key] ?? role, isJson)
  }

  #roleOf(node: Node, outer: Role): Role {
    const isDuration = (one?: Node) =>
      one?.literal !== undefined && DURATION_TEXT.test(one.literal.text ?? '')
    const isEquality = /^COMPARE_(NOT_?)?(EQUAL|IN)$/.test(String(node.type))
    if (isEquality && (node.children?.slice(1) ?? [node.right]).every(isDuration)) return 'type'
    const operation = String(node.function_name ?? node.type)
    const ofAlias = USES.find((role) =>
      aliasesOf(node).some((alias) => this.#roles[role].has(alias)),
    )
    const isOperation = /^(FUNCTION|OPERATOR|CASE)$/.test(node.class ?? '')
    const inherited =
      USES.find((use) => use === outer || use === ofAlias) ?? (isOperation ? 'type' : outer)
    return ROLES.find(([, names]) => names.test(operation))?.[0] ?? inherited
  }
}

const lastName = (node: Node) => node.column_names?.at(-1)

const aliasesOf = (node: Node) =>
  node.class && node.alias ? [node.alias] : (node.column_name_alias ?? [])

const secondOperand = (node: Node) =>
  node.right ?? node.children?.[1] ?? node.arguments?.[1]?.expression

const isIndex = ({ type, children }: Node) =>
  type === 'ARRAY_EXTRACT' && children![1]!.literal?.kind !== 'STRING'

/** Whether the type of an expression is independent of whether its operands are JSON. */
const isComputed = (node: Node) =>
  /^(FUNCTION|COMPARISON)$/.test(node.class ?? '') &&
  !/^(any_value|first|last|arg_?m..|m.._by|nullif)$/.test(node.function_name ?? '')

/** A comparison with text in double quotes also expects JSON. */
const readsJson = (node: Node) =>
  isIndex(node) ||
  JSON_READER.test(node.function_name ?? '') ||
  node.syntax_type === 'SINGLE_ARROW' ||
  node.type_expr?.type_name?.toLowerCase() === 'json' ||
  /^"./.test(secondOperand(node)?.literal?.text ?? '')

/** Resolves `order by 2` and `order by all`. */
function sortedBy(expression: Node, query: Node): unknown {
  const isAll = expression.class === 'STAR' && !('expr' in expression)
  if (!isAll && expression.class !== 'CONSTANT') return expression
  return (
    (isAll ? query.select_list : query.select_list?.[Number(expression.literal?.text) - 1]) ?? query
  )
}

function hasUnnamedColumns(node: Node): boolean {
  if (node.type === 'TABLE_FUNCTION')
    return !PLAIN_TABLE_FUNCTION.test(node.function?.function_name ?? '')
  if (node.type === 'BASE_TABLE') {
    const { path } = node.qualified_name!
    return 'column_name_alias' in node || path.length > 1 || CATALOG_TABLE.test(path[0]!)
  }
  return (
    node.ref_type === 'NATURAL' || /^(STAR|POSITIONAL_REFERENCE|PIVOT)$/.test(String(node.type))
  )
}
