/**
 * Chooses the columns for a query from the types of a topic's fields.
 *
 * Invariant: a field that the query names has its own type, whatever other fields there are. If
 * SQL would not compute with its values by their meaning, there is an error.
 */
import { nameText } from '../../base/units.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { type FieldUsage, USES } from './field-usage.ts'
import { identifier, isColumnName, sqlTypeOf, structNames } from './sql-types.ts'

const OWN_COLUMNS = ['_key', '_time', '_partition', '_offset', '_headers', '_value']
/** DuckDB needs buffers for each scalar in a row, however rarely it is present. */
const LEAVES_MAX = 500
const JSON_TYPE: ValueType = { kind: 'json' }

type Fields = ReadonlyMap<string, ValueType>
type Path = readonly string[]

export class ColumnTypes {
  /** The column of each field. */
  readonly names = new Map<string, string>()
  /** The type of each field that the query needs. */
  readonly types = new Map<string, ValueType>()
  readonly warnings: string[] = []
  /** The reasons why the query would give a wrong result, each with its remedy. */
  readonly errors: string[] = []
  readonly #topic: string
  readonly #usage: FieldUsage

  constructor(topic: string, fields: Fields, usage: FieldUsage) {
    this.#topic = topic
    this.#usage = usage
    this.#chooseNames([...fields.keys()].filter(isColumnName))
    for (const name of this.names.keys()) {
      if (usage.needs(name)) this.types.set(name, this.#pruned(fields.get(name)!, [name]))
    }
    if (usage.comparesExtracted) {
      this.errors.push(
        'the result of -> is JSON, so it needs a cast to be compared: write ' +
          "(_value->'n')::double for numbers, or _value->>'n' for text",
      )
    }
    const sizes = [...this.types].map(([name, type]) => ({ name, type, leaves: leavesOf(type) }))
    let excess = sizes.reduce((sum, { leaves }) => sum + leaves, -LEAVES_MAX)
    for (const { name, type, leaves } of sizes.sort((a, b) => b.leaves - a.leaves)) {
      const narrow = excess > 0 && leaves > 1 ? this.#collapsed(type, [name]) : type
      this.types.set(name, this.#checked(narrow, [name]))
      excess -= Math.max(0, leaves - 1)
    }
  }

  /** If fields differ only in case, the one that matches the query keeps its name. */
  #chooseNames(names: readonly string[]): void {
    const { spellings } = this.#usage
    const words = new Set([...spellings].map((one) => one.toLowerCase()))
    const rank = (name: string) =>
      Number(spellings.has(name) && !words.has(`${name.toLowerCase()}_`) && !name.endsWith('_'))
    const owners = new Map(OWN_COLUMNS.map((name) => [name, '']))
    for (const name of names) this.names.set(name, name)
    for (const name of names.toSorted((a, b) => rank(b) - rank(a))) {
      const owner = owners.get(name.toLowerCase())
      let column = name
      while (owners.has(column.toLowerCase())) column += '_'
      owners.set(column.toLowerCase(), name)
      this.names.set(name, column)
      if (!owner || !this.#usage.needs(name)) continue
      const [first, own] = [nameText(owner), nameText(column)]
      const problem = `is a separate field from ${first}, and has the column ${own}`
      if (spellings.has(name)) this.#fail([name], `${problem}; use that name, as SQL ignores case`)
      else this.#warn([name], problem)
    }
  }

  /** Keeps only the named members of an object that the query never uses whole. */
  #pruned(type: ValueType, path: Path): ValueType {
    const { needsAll, whole, members, spellings } = this.#usage
    if (type.kind !== 'record' || needsAll || whole.has(path.at(-1)!)) return type
    const named = [...type.fields.keys()].filter((one) => members.has(one))
    const distinct = structNames(named)
    const kept = named.filter((one) => distinct.includes(one) || spellings.has(one))
    for (const other of named.filter((one) => !kept.includes(one))) {
      this.#warn([...path, other], 'is a separate field, which the query does not read')
    }
    const fields = kept.map(
      (one) => [one, this.#pruned(type.fields.get(one)!, [...path, one])] as const,
    )
    return this.#withAbsentMembers(new Map(fields), path)
  }

  /** Turns objects and lists into JSON, except on the paths that the query follows by name. */
  #collapsed(type: ValueType, path: Path): ValueType {
    const name = path.at(-1)!
    const { named, members, expanded } = this.#usage
    if (type.kind !== 'record' && !('items' in type)) return type
    if (!named.has(name)) return JSON_TYPE
    if ('items' in type) return { ...type, items: this.#collapsed(type.items, path) }
    const fields = [...type.fields].map(
      ([one, of]) => [one, this.#collapsed(of, [...path, one])] as const,
    )
    const isFollowed = fields.some(([one]) => members.has(one))
    const record = this.#withAbsentMembers(new Map(fields), path)
    return isFollowed || expanded.has(name) ? record : JSON_TYPE
  }

  /** A member that no record has is NULL, as it is in JSON. */
  #withAbsentMembers(fields: Map<string, ValueType>, path: Path): ValueType {
    for (const member of this.#usage.membersOf(path.at(-1)!)) {
      if (fields.keys().some((one) => one.toLowerCase() === member.toLowerCase())) continue
      fields.set(member, { kind: 'unknown' })
      this.#warn([...path, member], 'is in none of the records')
    }
    return { kind: 'record', fields }
  }

  #checked(type: ValueType, path: Path, isItem = false): ValueType {
    const usage = this.#usage
    const name = path.at(-1)!
    if ('items' in type) return { ...type, items: this.#checked(type.items, path, true) }
    if (type.kind === 'unknown') {
      // Only the type NULL compares with both text and numbers, but it can store no later value.
      const isOperand = usage.stores
        ? USES.some((use) => usage.hasRole(name, use))
        : usage.named.has(name)
      return isOperand ? { kind: 'null' } : type
    }
    const sqlType = sqlTypeOf(type)
    const isCompared = usage.isOperand(this.#topic, name, 'value')
    const isMixed = type.meaning === 'mixed'
    const field = path.map((one) => (/^[a-z_]\w*$/i.test(one) ? one : identifier(one))).join('.')
    // An object is compared member by member.
    const isInKey = path.slice(0, -1).some((outer) => {
      return usage.isOperand(this.#topic, outer, 'value') || usage.grouped.has(outer)
    })
    const isUnnamed = usage.comparesUnnamed || usage.groupsUnnamed || isInKey
    const unnamed = isUnnamed ? ', and name the columns that the query compares' : ''
    if (sqlType === 'JSON') {
      const hasValues = (isMixed && !isItem) || usage.membersOf(name).size > 0
      const isUsed =
        isCompared ||
        usage.isOperand(this.#topic, name, 'form') ||
        (hasValues && usage.isOperand(this.#topic, name, 'type')) ||
        (type.meaning !== undefined && (isUnnamed || usage.grouped.has(name)))
      if (!isUsed) return JSON_TYPE
      const [member] = usage.membersOf(name)
      const value = field + (member === undefined ? (isItem ? '[1]' : '') : `.${member}`)
      this.#fail(
        path,
        `${isMixed ? 'has values of several types' : 'is JSON'}, so it needs a cast: write ` +
          `${value}::decimal(38, 9) or ${value}::double for numbers, or (${value}->>'$') for ` +
          `text${unnamed}; try_cast gives NULL for the values that do not convert`,
      )
      return JSON_TYPE
    }
    const isStoredForm = type.meaning !== undefined && /^(VARCHAR|BLOB|STRUCT)/.test(sqlType)
    if (isStoredForm && (usage.comparesUnnamed || (isCompared && usage.whole.has(name)))) {
      const advice = isMixed
        ? `cast it, as in ${field}::double or ${field}::varchar${unnamed}`
        : 'compare it by name, and use neither its text nor its members in the same query'
      const reason = isMixed ? 'has several types' : `is a ${type.meaning}`
      this.#fail(path, `${reason}, but in this query it would compare as ${sqlType}; ${advice}`)
    }
    if (type.kind === 'record') {
      const fields = [...type.fields].map(
        ([one, of]) => [one, this.#checked(of, [...path, one])] as const,
      )
      return { ...type, fields: new Map(fields) }
    }
    return type
  }

  #fail(path: Path, problem: string): void {
    if (!this.#usage.onlyDescribes) this.errors.push(`${nameText(path.join('.'))} ${problem}`)
  }

  #warn(path: Path, problem: string): void {
    this.warnings.push(`${nameText(path.join('.'))} ${problem}`)
  }
}

function leavesOf(type: ValueType): number {
  if (type.kind !== 'record') return 'items' in type ? leavesOf(type.items) : 1
  return [...type.fields.values()].reduce((sum, one) => sum + leavesOf(one), 0)
}
