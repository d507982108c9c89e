/** Builds a document for a person to fill in. It need not satisfy every keyword of its schema. */
import { isObject, type JsonObject } from '../json-text.ts'
import type { JsonSchema } from './load.ts'

const ZEROS: Readonly<Record<string, unknown>> = { boolean: false, string: '', null: null }

/** `budget` limits the size, because a schema can use one definition many times per level. */
export function jsonTemplate(
  schema: JsonSchema,
  node: unknown,
  budget = { left: 500 },
  path: unknown[] = [],
): unknown {
  if (!isObject(node) || path.includes(node) || --budget.left < 0) return undefined
  const inner = (one: unknown) => jsonTemplate(schema, one, budget, [...path, node])
  const first = (keyword: string) => [node[keyword]].flat()[0]
  const given = [node['const'], node['default'], first('examples'), first('enum')]
  if (given.some((one) => one !== undefined)) return given.find((one) => one !== undefined)
  const type = [node['type']].flat().find((one) => one !== 'null') as string | undefined
  if (type === 'array') return [inner(first('items'))].filter((one) => one !== undefined)
  if (type === 'integer' || type === 'number') return node['minimum'] ?? 0
  if (type !== undefined && type !== 'object') return ZEROS[type]
  const branches = [node['oneOf'] ?? node['anyOf'] ?? []].flat() as JsonObject[]
  const branch = branches.find((one) => one['type'] !== 'null')
  const parts = [schema.targetOf(node), branch, ...[node['allOf']].flat()].map(inner)
  const scalar = parts.find((one) => one !== undefined && !isObject(one))
  if (scalar !== undefined) return scalar
  const properties = Object.entries(node['properties'] ?? {}).map(([name, one]) => [
    name,
    inner(one),
  ])
  return Object.fromEntries([...parts.flatMap((one) => Object.entries(one ?? {})), ...properties])
}
