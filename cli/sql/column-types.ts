/**
 * Chooses the columns for a query from the types of a topic's fields.
 *
 * Invariant: a field that the query names has its own type, whatever other fields there are. If
 * that is impossible, a warning says so.
 */
import { nameText } from '../../base/units.ts'
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import { type FieldUsage, USES } from './field-usage.ts'
import { DECIMAL_SCALE_MAX, isColumnName, sqlTypeOf, structNames } from './sql-types.ts'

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
  /** Whether arithmetic can easily exceed the digits of a DECIMAL. */
  hasLongDecimals = false
  readonly #usage: FieldUsage
  readonly #isApproximate: boolean

  /** `isApproximate` replaces the long decimals by doubles. */
  constructor(fields: Fields, usage: FieldUsage, isApproximate: boolean) {
    this.#usage = usage
    this.#isApproximate = isApproximate
    this.#chooseNames([...fields.keys()].filter(isColumnName))
    for (const name of this.names.keys()) {
      if (usage.needs(name)) this.types.set(name, this.#pruned(fields.get(name)!, [name]))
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
      this.#warn(
        [name],
        `is a separate field from ${nameText(owner)}, and has the column ${nameText(column)}`,
      )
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
    const { named, members, expanded, readAsJson, hasIndex } = this.#usage
    if (readAsJson.has(name)) {
      if (hasIndex || type.kind === 'string')
        this.#warn(path, 'is JSON in these wide records, so indexes start at 0 and text has quotes')
      return JSON_TYPE
    }
    if (type.kind !== 'record' && !('items' in type)) return type
    if (!named.has(name)) return JSON_TYPE
    if ('items' in type) return { ...type, items: this.#collapsed(type.items, path) }
    const fields = [...type.fields].map(
      ([one, of]) => [one, this.#collapsed(of, [...path, one])] as const,
    )
    const isFollowed = fields.some(([one]) => members.has(one) && !readAsJson.has(one))
    const record = this.#withAbsentMembers(new Map(fields), path)
    return isFollowed || expanded.has(name) ? record : JSON_TYPE
  }

  /** A member that no record has is NULL, as it is in JSON. */
  #withAbsentMembers(fields: Map<string, ValueType>, path: Path): ValueType {
    for (const member of this.#usage.membersOf(path.at(-1)!)) {
      if ([...fields.keys()].some((one) => one.toLowerCase() === member.toLowerCase())) continue
      fields.set(member, { kind: 'unknown' })
      this.#warn([...path, member], 'is in none of the records')
    }
    return { kind: 'record', fields }
  }

  #checked(type: ValueType, path: Path): ValueType {
    const usage = this.#usage
    const name = path.at(-1)!
    if ('items' in type) return { ...type, items: this.#checked(type.items, path) }
    if (type.kind === 'unknown') {
      // Only the type NULL compares with both text and numbers, but it can store no later value.
      const isOperand = usage.stores
        ? USES.some((use) => usage.hasRole(name, use))
        : usage.named.has(name)
      return isOperand ? { kind: 'null' } : type
    }
    const sqlType = sqlTypeOf(type)
    const isCompared = usage.named.has(name) && usage.hasRole(name, 'value')
    if (sqlType === 'JSON') {
      const hasTypedMember = usage.hasRole(name, 'type') && usage.membersOf(name).size > 0
      if (isCompared || hasTypedMember || usage.hasRole(name, 'form')) {
        this.#warn(path, 'is JSON, whose values compare as JSON text; use ->> and a cast')
      }
      return JSON_TYPE
    }
    const isStoredForm = type.meaning !== undefined && /^(VARCHAR|BLOB|STRUCT)/.test(sqlType)
    if (isStoredForm && (usage.comparesUnnamed || (isCompared && usage.whole.has(name)))) {
      const reason = type.meaning === 'mixed' ? 'has several types' : `is a ${type.meaning}`
      this.#warn(path, `${reason}, but in this query it compares as ${sqlType}`)
    }
    if (type.kind === 'record') {
      const fields = [...type.fields].map(
        ([one, of]) => [one, this.#checked(of, [...path, one])] as const,
      )
      return { ...type, fields: new Map(fields) }
    }
    if (type.kind !== 'decimal' || type.scale <= DECIMAL_SCALE_MAX || !isCompared) return type
    this.hasLongDecimals = !this.#isApproximate
    if (!this.#isApproximate) return type
    this.#warn(path, 'is read as DOUBLE, because the exact result has too many digits')
    return { kind: 'double' }
  }

  #warn(path: Path, problem: string): void {
    this.warnings.push(`${nameText(path.join('.'))} ${problem}`)
  }
}

function leavesOf(type: ValueType): number {
  if (type.kind !== 'record') return 'items' in type ? leavesOf(type.items) : 1
  return [...type.fields.values()].reduce((sum, one) => sum + leavesOf(one), 0)
}
