/** Combines the types of a topic's records, and spells types and names in DuckDB's SQL. */
import type { ScalarKind, ValueType } from '../../libraries/schemas/value-type.ts'

export const DECIMAL_DIGITS_MAX = 38
/** A number with a longer fraction is probably a measurement that was written as a double. */
export const DECIMAL_SCALE_MAX = 9

const SCALARS: Readonly<Record<ScalarKind | 'json' | 'unknown', string>> = {
  null: '"NULL"',
  boolean: 'BOOLEAN',
  int: 'INTEGER',
  long: 'BIGINT',
  float: 'FLOAT',
  double: 'DOUBLE',
  string: 'VARCHAR',
  bytes: 'BLOB',
  date: 'DATE',
  time: 'TIME',
  interval: 'INTERVAL',
  timestamp: 'TIMESTAMPTZ',
  'timestamp-nanos': 'TIMESTAMP_NS',
  'local-timestamp': 'TIMESTAMP',
  json: 'JSON',
  unknown: 'JSON',
}
/** Each type holds the values of those before it. */
export const NUMBERS = ['int', 'long', 'decimal', 'float', 'double']
const TIMES = ['date', 'local-timestamp', 'timestamp', 'timestamp-nanos']

/** Text from records enters SQL only through these two functions, and never with a NUL. */
export const identifier = (name: string): string => `"${name.replaceAll('"', '""')}"`
export const literal = (text: string): string => `'${text.replaceAll("'", "''")}'`

export const isColumnName = (name: string): boolean => name !== '' && !name.includes('\0')

/** Returns a type that holds the values of both. */
export function mergeTypes(a: ValueType, b: ValueType): ValueType {
  if (a.kind === 'unknown' || b.kind === 'unknown') return a.kind === 'unknown' ? b : a
  if (a.kind === 'record' && b.kind === 'record') {
    const fields = new Map(a.fields)
    for (const [name, type] of b.fields)
      fields.set(name, mergeTypes(fields.get(name) ?? type, type))
    return { kind: 'record', fields }
  }
  if ('items' in a && 'items' in b && a.kind === b.kind) {
    return { kind: a.kind, items: mergeTypes(a.items, b.items) }
  }
  if (a.kind === b.kind && a.kind !== 'decimal') return a
  const widest = (order: readonly string[]) => {
    const ranks = [order.indexOf(a.kind), order.indexOf(b.kind)]
    return ranks.includes(-1) ? undefined : order[Math.max(...ranks)]
  }
  const kind = widest(NUMBERS) ?? widest(TIMES)
  if (kind === 'decimal') {
    const [ours, theirs] = [digitsOf(a), digitsOf(b)]
    const scale = Math.max(ours.scale, theirs.scale)
    return { kind, precision: Math.max(ours.whole, theirs.whole) + scale, scale }
  }
  if (kind !== undefined) return { kind: kind === 'float' ? 'double' : (kind as ScalarKind) }
  const isScalar = (type: ValueType) => !['record', 'list', 'map', 'json'].includes(type.kind)
  return { kind: isScalar(a) && isScalar(b) ? 'string' : 'json', meaning: 'mixed' }
}

function digitsOf(type: ValueType): { whole: number; scale: number } {
  if (type.kind === 'decimal') return { whole: type.precision - type.scale, scale: type.scale }
  return { whole: type.kind === 'int' ? 10 : 19, scale: 0 }
}

export function sqlTypeOf(type: ValueType, blob = SCALARS.bytes): string {
  const inner = (one: ValueType) => sqlTypeOf(one, blob)
  switch (type.kind) {
    case 'decimal':
      // The full width keeps products from overflowing. Only text holds a wider number exactly.
      if (type.precision > DECIMAL_DIGITS_MAX) return 'VARCHAR'
      return `DECIMAL(${DECIMAL_DIGITS_MAX}, ${type.scale})`
    case 'list':
      return `${inner(type.items)}[]`
    case 'map':
      return `MAP(VARCHAR, ${inner(type.items)})`
    case 'record': {
      const names = [...type.fields.keys()]
      if (names.length === 0 || structNames(names).length < names.length) return 'JSON'
      const fields = [...type.fields].map(([name, one]) => `${identifier(name)} ${inner(one)}`)
      return `STRUCT(${fields.join(', ')})`
    }
    case 'bytes':
      return blob
    default:
      return SCALARS[type.kind]
  }
}

/** Leaves out the names that a STRUCT cannot have, such as those that differ only in case. */
export function structNames(names: readonly string[]): string[] {
  const counts = new Map<string, number>()
  for (const name of names)
    counts.set(name.toLowerCase(), (counts.get(name.toLowerCase()) ?? 0) + 1)
  return names.filter(
    (name) => isColumnName(name) && name !== '__proto__' && counts.get(name.toLowerCase()) === 1,
  )
}

/** Spells bytes as a BLOB literal does, so that a cast to BLOB restores them. */
export function blobText(bytes: Buffer): string {
  const spelled = (one: string) =>
    `\\x${one.charCodeAt(0).toString(16).toUpperCase().padStart(2, '0')}`
  return bytes.toString('latin1').replace(/[^ -[\]-~]/g, spelled)
}
