/** Decides whether one Protobuf schema can read the data of another. Fields match by number. */
import { PairMemo, PROBLEMS_MAX } from '../pair-memo.ts'
import type { Incompatibility, Roles } from '../schema.ts'
import {
  type Field,
  fieldOf,
  isDelimited,
  isRequired,
  type Message,
  type ProtoFile,
  SCALARS,
  type Scope,
} from './types.ts'

const NEW_NUMBER = 'keep the old field, or reserve its number, and add one with a new number'

export function protobufProblems(reader: ProtoFile, writer: ProtoFile, roles: Roles) {
  const found = new Checker(roles).scopes(reader, writer)
  if (reader.package !== writer.package) {
    const [ours, theirs] = [reader, writer].map((file) => file.package || 'missing')
    const problem = `the package is ${ours} in ${roles.reader} and ${theirs} in ${roles.writer}`
    const advice = 'keep the old package'
    found.unshift({ rule: 'PACKAGE_CHANGED', path: '(file)', problem, advice })
  }
  return [...new Set(found)].slice(0, PROBLEMS_MAX)
}

function familyOf({ type, target, form }: Field): string {
  if (target === undefined) return SCALARS.get(type)!.family
  return target.kind === 'enum' ? 'varint' : form === 'map' ? 'map' : 'message'
}

function typeOf({ type, target, form }: Field): string {
  if (form !== 'map') return target?.fullName ?? type
  return `map<${(target as Message).fields.map(typeOf).join(', ')}>`
}

class Checker {
  readonly #roles: Roles
  readonly #memo = new PairMemo<Message>()

  constructor(roles: Roles) {
    this.#roles = roles
  }

  scopes(reader: Scope, writer: Scope): Incompatibility[] {
    const roles = this.#roles
    const byName = new Map(reader.messages.map((message) => [message.name, message]))
    return writer.messages.flatMap((written) => {
      if (written.isMapEntry) return []
      const message = byName.get(written.name)
      if (message !== undefined) {
        return [...this.#messages(message, written), ...this.scopes(message, written)]
      }
      const problem = `the message is in ${roles.writer} and is missing in ${roles.reader}`
      const advice = roles.isReaderNew
        ? 'keep the message'
        : 'put the message into another subject, and import it'
      return [{ rule: 'MESSAGE_REMOVED', path: written.fullName, problem, advice }]
    })
  }

  #messages(reader: Message, writer: Message): Incompatibility[] {
    return this.#memo.of(reader, writer, () => [
      ...reader.fields.flatMap((field) => this.#field(field, reader, writer)),
      ...writer.fields.flatMap((field) => this.#removed(field, reader, writer)),
      ...[...reader.oneofs.keys()].flatMap((name) => this.#oneof(name, reader, writer)),
    ])
  }

  #field(field: Field, reader: Message, writer: Message): Incompatibility[] {
    const roles = this.#roles
    const path = `${reader.fullName}.${field.name}`
    const written = fieldOf(writer, field.number)
    if (isRequired(field, reader) && (written === undefined || !isRequired(written, writer))) {
      const state = written === undefined ? 'missing' : 'optional'
      const problem = `the field is required in ${roles.reader} and is ${state} in ${roles.writer}`
      const advice = roles.isReaderNew ? 'make the field optional' : 'keep the field required'
      return [{ rule: 'REQUIRED_FIELD_ADDED', path, problem, advice }]
    }
    if (written === undefined) return []
    const changed = (rule: string, describe: (one: Field) => string) => {
      const problem =
        `field ${field.number} is ${describe(field)} in ${roles.reader} and ` +
        `${describe(written)} in ${roles.writer}`
      return [{ rule, path, problem, advice: NEW_NUMBER }]
    }
    const family = familyOf(field)
    if (
      family !== familyOf(written) ||
      isDelimited(field, reader) !== isDelimited(written, writer)
    ) {
      const areScalar = [field, written].every(({ target }) => target?.kind !== 'message')
      return changed(areScalar ? 'FIELD_SCALAR_KIND_CHANGED' : 'FIELD_KIND_CHANGED', typeOf)
    }
    if (field.target?.kind === 'message') {
      // A message may move to another package or file, since its fields are compared too.
      const other = written.target as Message
      if (family !== 'map' && field.target.name !== other.name) {
        return changed('FIELD_NAMED_TYPE_CHANGED', typeOf)
      }
      return this.#messages(field.target, other)
    }
    // Repeated numbers are packed, which a single field cannot read.
    if (family === 'sized' || (field.label === 'repeated') === (written.label === 'repeated'))
      return []
    return changed('FIELD_NUMERIC_LABEL_CHANGED', ({ label }) => label ?? 'singular')
  }

  #removed(written: Field, reader: Message, writer: Message): Incompatibility[] {
    const roles = this.#roles
    const path = `${writer.fullName}.${written.name}`
    const field = fieldOf(reader, written.number)
    const advice = roles.isReaderNew ? 'keep the field' : 'add it as a plain optional field'
    if (field === undefined && isRequired(written, writer)) {
      const problem = `the field is required in ${roles.writer} and is missing in ${roles.reader}`
      return [{ rule: 'REQUIRED_FIELD_REMOVED', path, problem, advice }]
    }
    const { oneof } = written
    if (oneof === undefined || !reader.oneofs.has(oneof) || field?.oneof === oneof) return []
    const problem = `the field is in oneof ${oneof} in ${roles.writer}, but not in ${roles.reader}`
    return [{ rule: 'ONEOF_FIELD_REMOVED', path, problem, advice }]
  }

  /** A reader keeps one field of a oneof, so the writer must never set two of them. */
  #oneof(name: string, reader: Message, writer: Message): Incompatibility[] {
    const members = reader.fields.filter(({ oneof }) => oneof === name)
    const written = members.flatMap(({ number }) => fieldOf(writer, number) ?? [])
    if (new Set(written.map((field) => field.oneof ?? field)).size <= 1) return []
    const roles = this.#roles
    const names = written.map((field) => field.name).join(', ')
    const isExisting = written.some(({ oneof }) => oneof !== undefined)
    return [
      {
        rule: isExisting ? 'FIELD_MOVED_TO_EXISTING_ONEOF' : 'MULTIPLE_FIELDS_MOVED_TO_ONEOF',
        path: `${reader.fullName}.${name}`,
        problem: `${roles.writer} can set ${names} together, but ${roles.reader} keeps only one`,
        advice: 'leave existing fields where they are, and give the fields of a oneof new numbers',
      },
    ]
  }
}
