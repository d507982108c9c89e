/** Builds a value of an Avro type in the `json` style, for a person to fill in. */
import { defaultValue } from './decode.ts'
import type { AvroType } from './types.ts'
import { unionValue } from './unions.ts'

/** `budget` limits the optional parts, because a schema can use one type many times per level. */
export function avroTemplate(
  type: AvroType,
  budget = { left: 200 },
  path: AvroType[] = [],
): unknown {
  if (--budget.left < -10_000 || path.includes(type)) return null
  const inner = (one: AvroType) => avroTemplate(one, budget, [...path, type])
  const isWanted = (one: AvroType) => budget.left > 0 && one.kind !== 'null' && !path.includes(one)
  switch (type.kind) {
    case 'record': {
      const fields = [...type.fields.values()].map(({ name, type: of, default: json }) => {
        return [name, json === undefined ? inner(of) : defaultValue(of, json, 'json')]
      })
      return Object.fromEntries(fields)
    }
    case 'union': {
      const hasNull = type.branches.some(({ kind }) => kind === 'null')
      const branch = type.branches.find(isWanted) ?? (hasNull ? undefined : type.branches[0])
      return branch === undefined ? null : unionValue(type, branch, inner(branch), 'json')
    }
    case 'array':
      return isWanted(type.items) ? [inner(type.items)] : []
    case 'map':
      return isWanted(type.items) ? { key: inner(type.items) } : {}
    case 'enum':
      return type.symbols[0]
    case 'fixed':
      return defaultValue(type, '\0'.repeat(Math.min(type.size, 1024)), 'json')
    default: {
      const zeros: Record<string, unknown> = { null: null, boolean: false, string: '', bytes: '' }
      return defaultValue(type, type.kind in zeros ? zeros[type.kind] : 0, 'json')
    }
  }
}
