/**
 * Finds out how a query uses fields, before their types are known. Fields are identified by name
 * alone, in any table and at any depth, so the result may include too many.
 *
 * Only the fields in use are converted, because DuckDB needs buffers for every nested field. Its
 * own type inference would read decimals as doubles, and a field with one bad value as JSON.
 */
import type { DuckDBConnection } from '@duckdb/node-api'
import { endOf, statementsOf, type Token, tableNames } from './tokens.ts'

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
  readonly function?: Node
  readonly arguments?: readonly { readonly expression: Node }[]
  readonly children?: readonly Node[]
  readonly left?: Node
  readonly right?: Node
  readonly from_table?: Node
  readonly subquery?: { readonly node: Node }
  readonly using_columns?: readonly string[]
  readonly replace_list?: readonly { readonly key: string; readonly value: Node }[]
  readonly cte_map?: { readonly map?: readonly { key: string; value: { query_node: Node } }[] }
  readonly select_list?: readonly Node[]
  readonly modifiers?: readonly Modifier[]
  readonly query?: Node
  readonly expr?: Node
  readonly distinct?: boolean
  readonly group_expressions?: readonly Node[]
  readonly aggregate_handling?: string
  readonly setop_type?: string
  readonly setop_all?: boolean
}

interface Modifier {
  readonly type: string
  readonly orders?: readonly { readonly expression: Node }[]
  readonly distinct_on_targets?: readonly Node[]
}

/** An expression depends on a field's value, on its text or parts, or at least on its type. */
export const USES = ['value', 'form', 'type'] as const
type Use = (typeof USES)[number]
type Role = Use | 'passed'

const ROLES: readonly (readonly [Role, RegExp])[] = [
  ['passed', /^(OPERATOR_(CAST|IS_.*)|count|typeof|->>|json_.*|to_json)$/],
  ['type', /^(len.*|array_length|cardinality)$/],
  ['form', /~~|\|\||trim|regexp|split|substr|concat|_with|SLICE|^(replace|left|right|hex)$/],
  ['value', /^(COMPARE_.*|[-+*/]|(list_)?(min|max|sum|avg|median|sort)|greatest|least)$/],
  ['value', /^(.*quantile.*|epoch.*|date_part)$/],
]
const CLAUSE_ROLES: Readonly<Record<string, Role>> = { orders: 'value', partitions: 'type' }
/** Protobuf's only spelling of a duration, which is equal as text if it is equal by value. */
const DURATION_TEXT = /^(-?\d+(\.(\d{3})+(?<!000))?s)?$/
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

/** The names that a FROM clause provides, in lower case. */
interface Scope {
  /** The columns that stand for an expression, as `a` and as `table.a`. */
  readonly aliases: readonly string[]
  /** The topic behind each table name. */
  readonly topics: ReadonlyMap<string, string>
}

const NO_SCOPE: Scope = { aliases: [], topics: new Map() }

export class FieldUsage {
  /** Whether the query may depend on columns that it does not name, as `select *` does. */
  needsAll = false
  /** Whether the query compares columns without naming them, as `from t order by 1` does. */
  comparesUnnamed = false
  /** Whether the query groups by columns without naming them, as `select distinct *` does. */
  groupsUnnamed = false
  /** Whether the query compares JSON that it has extracted, as `order by _value->'n'` does. */
  comparesExtracted = false
  /** Whether the query only shows the types of columns. */
  onlyDescribes = true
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
  /** The names by whose whole value the query groups rows, or removes duplicates. */
  readonly grouped = new Names()
  readonly #roles = { value: new Names(), form: new Names(), type: new Names() }
  /** Like `#roles`, without references to aliases. A name has `TOPIC/` in front if known. */
  readonly #operands = { value: new Names(), form: new Names(), type: new Names() }
  #topics: readonly string[] = []
  readonly #ctes = new Map<string, Node>()
  readonly #tables = new Names()
  readonly #references = new Names()
  #isSummary = false

  static async of(connection: DuckDBConnection, sql: string, tokens: readonly Token[]) {
    const usage = new FieldUsage()
    const bytes = Buffer.from(sql)
    const trees: unknown[] = []
    usage.#addTokens(tokens)
    usage.#topics = tableNames(tokens)
    for (const statement of statementsOf(tokens)) {
      const words = statement.map(({ word }) => word)
      if (words[0] === 'set' && !words.includes('(')) continue
      usage.onlyDescribes &&= /^(desc(ribe)?|show)$/.test(words[0]!)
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
    const count = () => USES.reduce((sum, use) => sum + usage.#roles[use].size, 0)
    for (let known = -1; known < count();) {
      known = count()
      usage.#visit(trees, 'passed')
    }
    // The name of a table stands for its whole row.
    usage.needsAll ||= [...usage.#tables].some((name) => usage.#references.has(name))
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

  /** Whether the query uses the field in this way without a cast. */
  isOperand(topic: string, name: string, use: Use): boolean {
    return this.#operands[use].has(name) || this.#operands[use].has(`${topic}/${name}`)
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
    for (const [at, { value }] of statement.entries()) {
      this.#roles.value.add(value)
      const isCast = /^(::|->>|as)$/.test(statement[at + 1]?.word ?? '')
      if (!isCast) this.#operands.value.add(value)
    }
  }

  #addUse(path: readonly string[], use: Use, { aliases, topics }: Scope): void {
    const topic = path.length > 1 ? topics.get(path[0]!.toLowerCase()) : undefined
    const isAlias = aliases.includes(path.join('.').toLowerCase())
    for (const [at, name] of path.toReversed().entries()) {
      const role = at === 0 || use === 'type' ? use : 'form'
      this.#roles[role].add(name)
      if (isAlias || (topic && at === path.length - 1)) continue
      this.#operands[role].add(topic ? `${topic}/${name}` : name)
    }
  }

  #visit(tree: unknown, outer: Role, outerScope = NO_SCOPE): void {
    if (typeof tree !== 'object' || tree === null) return
    const node = tree as Node
    const role = this.#roleOf(node, outer)
    for (const { key, value } of node.cte_map?.map ?? []) this.#ctes.set(key, value.query_node)
    const scope = node.from_table ? this.#scopeOf(node.from_table) : outerScope
    if (role !== 'passed') this.#addUse(node.column_names ?? [], role, scope)
    for (const name of node.using_columns ?? []) {
      for (const side of [node.left!, node.right!])
        this.#addUse([tableNameOf(side), name].filter(Boolean), 'type', this.#scopeOf(side))
    }
    const reference = lastName(node) ?? node.schema
    if (reference !== undefined) this.#references.add(reference)
    this.comparesUnnamed ||= role === 'value' && /^(STAR|POSITIONAL)/.test(node.class ?? '')
    if (node.type === 'BASE_TABLE') this.#tables.add(node.alias ?? node.qualified_name!.path[0]!)
    this.needsAll ||= hasUnnamedColumns(node)
    this.#isSummary ||= node.show_type === 'SUMMARY'
    if (/^arg_?(min|max)|^(min|max)_by/.test(node.function_name ?? '')) {
      this.#visit(secondOperand(node), 'value', scope)
    }
    this.comparesExtracted ||= isExtraction(node) && this.#isCompared(node, outer)
    if (node.show_type === 'SUMMARY') this.#visitColumns(node.query!, () => 'value')
    if (node.setop_type !== undefined) this.#visitBranches(node)
    for (const key of groupKeysOf(node)) this.#visitAs(key, 'group', scope)
    const { modifiers = [], ...parts } = node
    // The column `a.b` of a subquery has the implicit alias `b`.
    parts.select_list &&= parts.select_list.map((one) => ({ alias: lastName(one), ...one }))
    parts.replace_list &&= parts.replace_list.map(({ key, value }) => ({
      key,
      value: { ...value, alias: key },
    }))
    for (const { orders = [], ...rest } of modifiers) {
      const visible = { ...scope, aliases: [...scope.aliases, ...selectedAliases(node)] }
      this.#visit(rest, role, visible)
      for (const { expression } of orders) {
        const sorted = sortedBy(expression, parts)
        this.#visit(
          sorted,
          'value',
          sorted === expression && expression.column_names ? visible : scope,
        )
      }
    }
    for (const [key, part] of Object.entries(parts))
      this.#visit(part, CLAUSE_ROLES[key] ?? role, scope)
  }

  #isCompared(node: Node, outer: Role): boolean {
    return outer === 'value' || aliasesOf(node).some((alias) => this.#roles.value.has(alias))
  }

  /** Grouping tests for equality, which depends on the type, but not on the order of its values. */
  #visitAs(expression: Node, role: Role | 'group', scope: Scope): void {
    this.#visit(expression, role === 'group' ? 'type' : role, scope)
    if (role !== 'group') return
    this.groupsUnnamed ||= expression.class === 'STAR'
    const path = listOf(expression).column_names
    if (path && !scope.aliases.includes(path.join('.').toLowerCase()))
      this.grouped.add(path.at(-1)!)
  }

  /** Visits the columns of each branch of a query. */
  #visitColumns(query: Node, roleOf: (column: Node, at: number) => Role | 'group'): void {
    for (const { select_list = [], from_table } of branchesOf(query)) {
      const scope = from_table ? this.#scopeOf(from_table) : NO_SCOPE
      for (const [at, one] of select_list.entries()) this.#visitAs(one, roleOf(one, at), scope)
    }
  }

  /** The columns of a UNION have the names, and therefore the uses, of its first branch. */
  #visitBranches(query: Node): void {
    if (!query.setop_all || !query.setop_type!.startsWith('UNION'))
      this.#visitColumns(query, () => 'group')
    if (query.setop_type === 'UNION_BY_NAME') return
    const first = branchesOf(query)[0]!.select_list ?? []
    const names = first.map((one) => one.alias ?? lastName(one))
    const hasStar = first.some((one) => one.class === 'STAR')
    this.#visitColumns(query, (column, at) => {
      if (first.includes(column)) return 'passed'
      // The position of a column is not known after a star.
      if (hasStar && column.class !== 'STAR') return 'type'
      const possible = column.class === 'STAR' ? names.slice(at) : [names[at]]
      const hasUse = (use: Use) => possible.some((name) => name && this.#roles[use].has(name))
      return USES.find(hasUse) ?? 'passed'
    })
  }

  /** `path` has the enclosing queries, because a CTE can refer to its own name. */
  #scopeOf(source: Node, path: readonly Node[] = []): Scope {
    if (source.type === 'JOIN') {
      const sides = [source.left!, source.right!].map((side) => this.#scopeOf(side, path))
      const topics = new Map(sides.flatMap((side) => [...side.topics]))
      return { aliases: sides.flatMap((side) => side.aliases), topics }
    }
    const [name = '', table] = [source.qualified_name?.path?.[0], tableNameOf(source)]
    const query = source.subquery?.node ?? this.#ctes.get(name)
    if (query === undefined || path.includes(query))
      return { aliases: [], topics: new Map(this.#topics.includes(name) ? [[table, name]] : []) }
    const passesOn = query.select_list?.some((one) => one.class === 'STAR')
    const inner = passesOn ? this.#scopeOf(query.from_table!, [...path, query]).aliases : []
    const aliases = [...selectedAliases(query), ...inner]
    return { ...NO_SCOPE, aliases: aliases.flatMap((one) => [one, `${table}.${one}`]) }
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

const tableNameOf = (source: Node) =>
  (source.alias ?? source.qualified_name?.path?.[0] ?? '').toLowerCase()

const selectedAliases = ({ select_list = [] }: Node): string[] =>
  select_list
    .flatMap(({ alias, replace_list = [] }) => alias ?? replace_list.map(({ key }) => key))
    .map((name) => name.toLowerCase())

/** Returns the `a` of `a[1]`, and any other expression as it is. */
const listOf = (node: Node): Node =>
  node.type === 'ARRAY_EXTRACT' && node.children![1]!.literal?.kind !== 'STRING'
    ? listOf(node.children![0]!)
    : node

const branchesOf = (query: Node): Node[] =>
  query.setop_type === undefined ? [query] : query.children!.flatMap(branchesOf)

/** The parser takes `a->'b'` for a lambda. */
const isExtraction = ({ type, expr, function_name }: Node): boolean =>
  (type === 'LAMBDA' && expr?.class === 'CONSTANT') || function_name === 'json_extract'

/** Returns the expressions of GROUP BY and DISTINCT, with positions, aliases and ALL resolved. */
function groupKeysOf(node: Node): readonly Node[] {
  const { select_list = [], group_expressions = [], modifiers = [] } = node
  if (node.distinct) return node.arguments?.map(({ expression }) => expression) ?? []
  const distinct = modifiers.find(({ type }) => type === 'DISTINCT_MODIFIER')
  const isAll = node.aggregate_handling === 'FORCE_AGGREGATES'
  return [
    ...group_expressions,
    ...(distinct ? (distinct.distinct_on_targets ?? select_list) : []),
    ...(isAll ? select_list : []),
  ].flatMap((key) => {
    const isMeant = (one: Node, at: number) =>
      key.class === 'CONSTANT'
        ? Number(key.literal?.text) === at + 1
        : one.alias !== undefined && one.alias === lastName(key)
    // A column takes precedence over an alias of the same name.
    return [key, ...select_list.filter(isMeant)]
  })
}

const secondOperand = (node: Node) =>
  node.right ?? node.children?.[1] ?? node.arguments?.[1]?.expression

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
