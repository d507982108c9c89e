/** Builds a Protobuf message in the `json` style, for a person to fill in. */
import { decodeProtobuf, zeroOf } from './decode.ts'
import { toStandardJson } from './standard-json.ts'
import type { Field, Message } from './types.ts'

/** `budget` limits the size, because a schema can use one message many times per level. */
export function protobufTemplate(
  message: Message,
  budget = { left: 500 },
  path: Message[] = [],
): unknown {
  if (path.includes(message) || budget.left < 0) return undefined
  if (message.fullName.startsWith('google.protobuf.')) {
    if (/\.(Struct|Value)$/.test(message.fullName)) return {}
    const empty = decodeProtobuf(Buffer.alloc(0), message, 'json') as Record<string, unknown>
    return toStandardJson(message, empty, () => undefined)
  }
  const sampleOf = (field: Field): unknown => {
    const { target } = field
    budget.left--
    if (target?.kind === 'message') return protobufTemplate(target, budget, [...path, message])
    return target === undefined ? zeroOf(field, 'json', 0) : target.values[0]!.name
  }
  const isFirst = (field: Field) =>
    message.fields.find(({ oneof }) => oneof === field.oneof) === field
  const entries = message.fields
    .filter((field) => field.oneof === undefined || isFirst(field))
    .map((field) => {
      if (field.form === 'map') return [field.name, {}]
      const value = sampleOf(field)
      return [field.name, field.label === 'repeated' ? [value ?? []].flat() : value]
    })
  return Object.fromEntries(entries)
}
