/** Resolves the type names of `.proto` files, and checks their names and numbers. */
import { InvalidSchemaError } from '../schema.ts'
import {
  type Enum,
  type Field,
  type Message,
  optionOf,
  type ProtoFile,
  SCALARS,
  type Scope,
} from './types.ts'

const RESERVED_BY_PROTOBUF = [19_000, 19_999] as const
const MAP_KEY = /^(string|bool|[su]?(int|fixed)(32|64))$/

export const inScope = (scope: string, name: string): string =>
  scope === '' ? name : `${scope}.${name}`

const invalid = (name: string, problem: string) => new InvalidSchemaError(`${name}: ${problem}`)

/** Yields a file and then its messages, each with its full name. */
export function* scopesOf(scope: Scope, name: string): Generator<[Scope, string]> {
  yield [scope, name]
  for (const message of scope.messages) yield* scopesOf(message, inScope(name, message.name))
}

/** Looks up a name from the innermost scope outwards. */
export function lookUp<T>(names: ReadonlyMap<string, T>, name: string, scope: string) {
  if (name.startsWith('.')) return names.get(name.slice(1))
  for (let outer = scope; ; outer = outer.slice(0, Math.max(0, outer.lastIndexOf('.')))) {
    const found = names.get(inScope(outer, name))
    if (found !== undefined || outer === '') return found
  }
}

export interface Extension {
  readonly field: Field
  readonly fullName: string
  readonly extended: Message
}

/** The declarations of a file and of the files that it imports. */
export class Symbols {
  readonly types = new Map<string, Message | Enum>()
  readonly extensions = new Map<string, Extension>()

  /** The file's imports must have been added. Throws InvalidSchemaError. */
  add(file: ProtoFile): void {
    const scopes = [...scopesOf(file, file.package)]
    const defined = new Set<string>()
    file.types = this.types
    for (const [scope, name] of scopes) {
      for (const type of [...scope.messages, ...scope.enums]) {
        type.fullName = inScope(name, type.name)
        if (defined.has(type.fullName)) throw invalid(type.fullName, 'the type is defined twice')
        defined.add(type.fullName)
        this.types.set(type.fullName, type)
        if (type.kind === 'message') type.file = file
        checkMembers(type)
      }
    }
    for (const [scope, name] of scopes) {
      const fields = 'fields' in scope ? (scope as Message).fields : []
      for (const field of [...fields, ...scope.extensions]) this.#link(field, name, file)
      for (const field of fields) recognizeMap(field, scope)
    }
    for (const { name, methods } of file.services) {
      for (const { type } of methods.flatMap(({ sides }) => sides)) {
        this.message(type, file.package, name)
      }
    }
  }

  /** `user` is the declaration that needs the message, for errors. */
  message(name: string, scope: string, user: string): Message {
    const found = lookUp(this.types, name, scope)
    if (found?.kind !== 'message') throw invalid(user, `message ${name} is not defined`)
    return found
  }

  #link(field: Field, scope: string, { syntax }: ProtoFile): void {
    const fullName = inScope(scope, field.name)
    if (!SCALARS.has(field.type)) {
      field.target = lookUp(this.types, field.type, scope)
      if (field.target === undefined) {
        const advice = 'define it, or import its file and add a reference'
        throw invalid(fullName, `type ${field.type} is not defined; ${advice}`)
      }
    }
    const isOld = field.label === 'required' || field.form === 'group'
    if (syntax === 'proto3' && (isOld || optionOf(field.options, 'default') !== undefined)) {
      throw invalid(fullName, 'proto3 has no required fields, groups or defaults')
    }
    if (field.extendee === undefined) return
    const extended = this.message(field.extendee, scope, fullName)
    this.extensions.set(fullName, { field, fullName, extended })
    // The well-known files are shared by all schemas, so they must stay as they are.
    if (extended.extensionRanges.length === 0 || extended.fullName.startsWith('google.')) return
    extended.added ??= []
    extended.added.push({ ...field, name: `.${fullName}` })
  }
}

/** A compiled descriptor has a map as a list of entries, and Java's serializer prints it so. */
function recognizeMap(field: Field, { messages }: Scope): void {
  const entry = field.target
  if (entry?.kind !== 'message' || optionOf(entry.options, 'map_entry') !== 'true') return
  const isPair = `${entry.fields.map(({ number, name }) => number + name)}` === '1key,2value'
  if (!isPair || entry.isMapEntry || field.label !== 'repeated' || !messages.includes(entry)) return
  if (!MAP_KEY.test(entry.fields[0]!.type)) return
  entry.isMapEntry = true
  field.form = 'map'
}

function checkMembers(type: Message | Enum): void {
  const isEnum = type.kind === 'enum'
  const members = isEnum ? type.values : type.fields
  if (isEnum && members.length === 0) throw invalid(type.fullName, 'the enum has no values')
  if (!isEnum) checkMessage(type)
  const allowsAlias = isEnum && optionOf(type.options, 'allow_alias') === 'true'
  const reserved = isEnum ? type.reservedNumbers : [...type.reservedNumbers, RESERVED_BY_PROTOBUF]
  const reservedNames = new Set(type.reservedNames)
  const seen = new Set<string | number>()
  for (const { name, number } of members) {
    const at = `${type.fullName}.${name}`
    if (seen.has(name)) throw invalid(at, 'the name is used twice')
    if (seen.has(number) && !allowsAlias) throw invalid(at, `number ${number} is used twice`)
    if (reservedNames.has(name)) throw invalid(at, 'the name is reserved')
    if (reserved.some(([first, last]) => number >= first && number <= last)) {
      throw invalid(at, `number ${number} is reserved`)
    }
    seen.add(name).add(number)
  }
}

function checkMessage({ fullName, fields, oneofs, isMapEntry }: Message): void {
  const used = new Set(fields.map(({ oneof }) => oneof))
  const empty = oneofs.keys().find((name) => !used.has(name))
  if (empty !== undefined) throw invalid(`${fullName}.${empty}`, 'the oneof has no fields')
  if (isMapEntry && !MAP_KEY.test(fields[0]!.type)) {
    throw invalid(fullName, 'the key of a map must be an integer, a bool or a string')
  }
}
