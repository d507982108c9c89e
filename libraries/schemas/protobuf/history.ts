/** Gives a version of a Protobuf message the forms that its values had in earlier versions. */
import type { Differences } from '../schema.ts'
import {
  type Enum,
  type Field,
  fieldOf,
  hasPresence,
  isInteger,
  type Message,
  optionOf,
} from './types.ts'

/** Two fields with the same description are read as the same values. */
function formOf(field: Field, message: Message): string {
  const { name, label, type, target, options } = field
  const kind = isInteger(field) ? 'integer' : (target?.kind ?? type)
  const isList = label === 'repeated'
  const mayBeAbsent = !isList && hasPresence(field, message)
  return `${[name, kind, isList, mayBeAbsent, optionOf(options, 'default')]}`
}

export class MessageMerger {
  /** A recursive message reaches the same pair again. */
  readonly #merged = new Map<Message, Map<Message, Message>>()
  readonly #differences: Differences

  constructor(differences: Differences) {
    this.#differences = differences
  }

  /**
   * Returns a message that writes the bytes of `message`. Whatever `earlier` has keeps its name,
   * its representation and its default.
   */
  merge(message: Message, earlier: Message): Message {
    const known = this.#merged.get(message) ?? new Map<Message, Message>()
    if (known.has(earlier)) return known.get(earlier)!
    const merged: Message = { ...message, fields: [] }
    this.#merged.set(message, known.set(earlier, merged))
    const taken = new Set(earlier.fields.map(({ name }) => name))
    const { changed, narrowed } = this.#differences
    const names = new Set(
      [...earlier.fields, ...message.fields.filter(({ number }) => !fieldOf(earlier, number))].map(
        ({ name }) => name,
      ),
    )
    for (const declared of message.fields) {
      const old = fieldOf(earlier, declared.number)
      const source = old ?? declared
      const isRenamed = old !== undefined && !names.has(declared.name)
      const laterNames = [
        ...new Set([...(old?.history?.laterNames ?? []), ...(isRenamed ? [declared.name] : [])]),
      ]
      const path = `${message.fullName}.${declared.name}`
      const field = {
        ...source,
        name: !old && taken.has(source.name) ? `${source.name}_${source.number}` : source.name,
        type: isInteger(source) && isInteger(declared) ? declared.type : source.type,
        target: this.#target(declared, source, path),
        oneof: declared.oneof,
        history: {
          declared,
          laterNames,
          hasPresence: hasPresence(source, old ? earlier : message),
        },
      }
      if (formOf(field, merged) !== formOf(declared, message)) changed.add(path)
      if (isInteger(source) && source.type !== declared.type) narrowed.add(path)
      merged.fields.push(field)
    }
    for (const old of earlier.fields.filter(({ number }) => !fieldOf(message, number))) {
      const laterNames = old.history?.laterNames ?? []
      const history = { declared: undefined, laterNames, hasPresence: hasPresence(old, earlier) }
      merged.fields.push({ ...old, history })
      narrowed.add(`${message.fullName}.${old.name}`)
    }
    return merged
  }

  #target({ target }: Field, { target: old }: Field, path: string): Message | Enum | undefined {
    if (target === old || target?.kind !== old?.kind) return old
    if (target!.kind === 'message') return this.merge(target as Message, old as Message)
    const { values } = old as Enum
    const own = new Map((target as Enum).values.toReversed().map((one) => [one.number, one.name]))
    for (const [number, name] of new Map(
      values.toReversed().map((one) => [one.number, one.name]),
    )) {
      if (own.get(number) !== name)
        this.#differences[own.has(number) ? 'changed' : 'narrowed'].add(path)
    }
    const names = new Set(values.map(({ name }) => name))
    const added = (target as Enum).values.filter(({ name }) => !names.has(name))
    return { ...(old as Enum), values: [...values, ...added] }
  }
}
