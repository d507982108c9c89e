/** Gives a version of a Protobuf message the forms that its values had in earlier versions. */
import { fieldOf, isInteger } from './decode.ts'
import { type Enum, type Field, hasPresence, type Message } from './types.ts'

export class MessageMerger {
  /** A recursive message reaches the same pair again. */
  readonly #merged = new Map<Message, Map<Message, Message>>()

  /**
   * Returns a message that writes the bytes of `message`, and reads those of both. Whatever
   * `earlier` has keeps its name, its representation and its default.
   */
  merge(message: Message, earlier: Message): Message {
    const known = this.#merged.get(message) ?? new Map<Message, Message>()
    if (known.has(earlier)) return known.get(earlier)!
    const merged: Message = { ...message, fields: [] }
    this.#merged.set(message, known.set(earlier, merged))
    const kept = earlier.fields.filter(({ number }) => fieldOf(message, number) !== undefined)
    const taken = new Set(kept.map(({ name }) => name))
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
      merged.fields.push({
        ...source,
        name: !old && taken.has(source.name) ? `${source.name}_${source.number}` : source.name,
        type: isInteger(source) && isInteger(declared) ? declared.type : source.type,
        target: this.#target(declared, source),
        oneof: declared.oneof,
        history: {
          declared,
          laterNames,
          hasPresence: hasPresence(source, old ? earlier : message),
        },
      })
    }
    for (const old of earlier.fields.filter(({ number }) => !fieldOf(message, number))) {
      const laterNames = old.history?.laterNames ?? []
      const history = { declared: undefined, laterNames, hasPresence: hasPresence(old, earlier) }
      merged.fields.push({ ...old, history })
    }
    return merged
  }

  #target({ target }: Field, { target: old }: Field): Message | Enum | undefined {
    if (target === old || target?.kind !== old?.kind) return old
    if (target!.kind === 'message') return this.merge(target as Message, old as Message)
    const { values } = old as Enum
    const names = new Set(values.map(({ name }) => name))
    const added = (target as Enum).values.filter(({ name }) => !names.has(name))
    return { ...(old as Enum), values: [...values, ...added] }
  }
}
