/**
 * Builds the SQL that reads the fields of a row from its JSON. It uses only `from_json`, because
 * DuckDB's other JSON functions round long numbers.
 */
import type { ValueType } from '../../libraries/schemas/value-type.ts'
import type { ColumnTypes } from './column-types.ts'
import type { FieldUsage } from './field-usage.ts'
import { identifier, literal, sqlTypeOf, structNames } from './sql-types.ts'

/** `from_json` keeps all digits of any number only if its structure has a DECIMAL somewhere. */
const DECIMAL_TYPE: ValueType = { kind: 'decimal', precision: 1, scale: 0 }

export interface FieldColumns {
  /** Expressions over the JSON `j`, which the columns refer to. */
  readonly structs: readonly string[]
  readonly columns: readonly string[]
}

export function fieldColumns({ names, types }: ColumnTypes, usage: FieldUsage): FieldColumns {
  // One parse serves all fields of a STRUCT, and DuckDB skips a STRUCT that the query does not use.
  const structOf = (name: string) => (usage.named.has(name) ? 'named' : 'other')
  const shared = new Map(structNames([...types.keys()]).map((name) => [name, structOf(name)]))
  let unused = '?'
  while (types.has(unused)) unused += '?'
  const structs = ['named', 'other'].map((struct) => {
    const members = new Map([...types].filter(([name]) => shared.get(name) === struct))
    const type = { kind: 'record', fields: members.set(unused, DECIMAL_TYPE) } as const
    const structure = literal(JSON.stringify(sqlTypeOf(type, 'VARCHAR')))
    return `TRY_CAST(from_json(j, ${structure}) AS ${sqlTypeOf(type)}) AS ${struct}`
  })
  const columns = [...names].map(([name, column]) => {
    const type = types.get(name)
    // DuckDB suggests this column if the query misspells it.
    if (type === undefined) return `error('the column was not read') AS ${identifier(column)}`
    const json = memberOf(parsed('j', `STRUCT(${identifier(name)} JSON)`), name)
    const value = shared.has(name) ? memberOf(shared.get(name)!, name) : fromJson(json, type)
    return `${value} AS ${identifier(column)}`
  })
  return { structs, columns }
}

const memberOf = (struct: string, name: string) => `struct_extract(${struct}, ${literal(name)})`

function parsed(json: string, sqlType: string): string {
  const structure = literal(JSON.stringify(`STRUCT(value ${sqlType}, unused DECIMAL)`))
  return memberOf(`from_json('{"value":' || ${json} || '}', ${structure})`, 'value')
}

/** Only a cast from text reads the escapes of a BLOB. */
export const fromJson = (json: string, type: ValueType): string =>
  `TRY_CAST(${parsed(json, sqlTypeOf(type, 'VARCHAR'))} AS ${sqlTypeOf(type)})`
