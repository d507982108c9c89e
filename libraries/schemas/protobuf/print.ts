/** Prints a `.proto` file in one layout, without its comments. */
import { lookUp, type Symbols } from './link.ts'
import { normalOptions, normalToken, type OptionsOf } from './options.ts'
import {
  type Constant,
  camelCase,
  ENUM_NUMBER_MAX,
  type Enum,
  FIELD_NUMBER_MAX,
  type Field,
  isEdition,
  type Message,
  type Option,
  optionOf,
  type ProtoFile,
  quoted,
  type Range,
  type Scope,
} from './types.ts'

/**
 * With `symbols`, the file is normalized, so that it is the same for a source file and for whatever
 * a tool prints from its descriptor: type names are fully qualified, maps and options have one
 * spelling, and imports, options, fields and enum values are sorted. Messages keep their order,
 * because records refer to it, so fields are not sorted if that would reorder the messages that
 * maps and groups declare.
 */
export const printProto = (file: ProtoFile, symbols?: Symbols): string =>
  new Printer(file, symbols).file()

/** Puts the fields of each oneof together. Any other field is its own key. */
function byOneof(fields: readonly Field[]): Map<string | Field, Field[]> {
  return Map.groupBy(fields, (field) => field.oneof ?? field)
}

/** Whether this order of the maps and groups leaves the index of every nested message as it is. */
function keepsIndexes({ messages }: Scope, fields: readonly Field[]): boolean {
  if (messages.every((message) => message.isMapEntry)) return true
  const positions = new Map(messages.map((message, at) => [message, at]))
  const inline = fields.flatMap((one) => (one.form ? positions.get(one.target as Message)! : []))
  return inline.every((position, at) => at === 0 || inline[at - 1]! < position)
}

const text = (value: string) => quoted(Buffer.from(value))

const block = (head: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [`${head} {}`] : [`${head} {`, ...lines.map((line) => `  ${line}`), '}']

function constant(value: Constant): string {
  if (typeof value === 'string') return value
  if (!('fields' in value)) return `[${value.map(constant).join(', ')}]`
  return `{ ${value.fields.map((one) => `${one.name}: ${constant(one.value)}`).join(', ')} }`
}

const ranges = (keyword: string, all: readonly Range[], max: number): string[] =>
  all.map(([first, last]) => {
    return `${keyword} ${first}${first === last ? '' : ` to ${last === max ? 'max' : last}`};`
  })

class Printer {
  readonly #file: ProtoFile
  readonly #symbols: Symbols | undefined

  constructor(file: ProtoFile, symbols: Symbols | undefined) {
    this.#file = file
    this.#symbols = symbols
  }

  file(): string {
    const file = this.#file
    const syntax = file.syntax ?? (this.#symbols && 'proto2')
    const imports = this.#sorted(file.imports, ({ path }) => path).map(({ path, kind }) => {
      return `import ${kind === undefined ? '' : `${kind} `}${text(path)};`
    })
    const sections = [
      [
        ...(syntax ? [`${isEdition(file) ? 'edition' : 'syntax'} = ${text(syntax)};`] : []),
        ...(file.package === '' ? [] : [`package ${file.package};`]),
      ],
      imports,
      this.#options('File', file.options, file.package),
      this.#members(file, [], file.package),
      file.services.flatMap((service) => this.#service(service)),
    ]
    const filled = sections.filter(({ length }) => length > 0)
    return `${filled.map((lines) => lines.join('\n')).join('\n\n')}\n`
  }

  #sorted<T>(items: readonly T[], keyOf: (item: T) => string | number): readonly T[] {
    if (this.#symbols === undefined) return items
    return items.toSorted((a, b) => Number(keyOf(a) > keyOf(b)) - Number(keyOf(a) < keyOf(b)))
  }

  #assignments(of: OptionsOf, options: readonly Option[], scope: string): string[] {
    const normal = this.#symbols ? normalOptions(this.#symbols, of, options, scope) : options
    return this.#sorted(normal, ({ name }) => name).map(
      ({ name, value }) => `${name} = ${constant(value)}`,
    )
  }

  #options(of: OptionsOf, options: readonly Option[], scope: string): string[] {
    return this.#assignments(of, options, scope).map((one) => `option ${one};`)
  }

  #inBrackets(of: OptionsOf, options: readonly Option[], scope: string): string {
    const all = this.#assignments(of, options, scope)
    return all.length === 0 ? '' : ` [${all.join(', ')}]`
  }

  /** Entries that are spelled out stay so, because Java's deserializer counts them as messages. */
  #formOf({ form, target }: Field): Field['form'] {
    const isSpelledOut = form === 'map' && optionOf(target!.options, 'map_entry') !== undefined
    return isSpelledOut && this.#symbols === undefined ? undefined : form
  }

  #name(name: string, scope: string): string {
    const found = this.#symbols && lookUp(this.#symbols.types, name, scope)
    return found ? `.${found.fullName}` : name
  }

  #type({ type, target }: Field): string {
    return this.#symbols && target ? `.${target.fullName}` : type
  }

  /** A map or a group declares a message, so the messages before that one are printed first. */
  #members(scope: Scope, fields: readonly Field[], name: string): string[] {
    const inline = new Set(
      [...fields, ...scope.extensions].map((one) => this.#formOf(one) && one.target),
    )
    let printed = 0
    const messagesBefore = (declared: readonly Field[] | undefined) => {
      const at = (one: Field) =>
        this.#formOf(one) ? scope.messages.indexOf(one.target as Message) : 0
      const end = declared?.reduce((most, one) => Math.max(most, at(one)), printed)
      const due = scope.messages.slice(printed, end).filter((message) => !inline.has(message))
      printed = end ?? scope.messages.length
      return due.flatMap((one) => block(`message ${one.name}`, this.#body(one)))
    }
    const sorted = byOneof(this.#sorted(fields, ({ number }) => number))
    const groups = keepsIndexes(scope, [...sorted.values()].flat()) ? sorted : byOneof(fields)
    const lines = [...groups].flatMap(([key, members]) => {
      const own = members.flatMap((field) => this.#field(field, name))
      if (typeof key !== 'string') return [...messagesBefore(members), ...own]
      const options = this.#options('Oneof', (scope as Message).oneofs.get(key)!, name)
      return [...messagesBefore(members), ...block(`oneof ${key}`, [...options, ...own])]
    })
    const extensions = scope.extensions.flatMap((field) => [
      ...messagesBefore([field]),
      ...block(`extend ${this.#name(field.extendee!, name)}`, this.#field(field, name)),
    ])
    const enums = scope.enums.flatMap((one) => this.#enum(one))
    return [...lines, ...extensions, ...messagesBefore(undefined), ...enums]
  }

  #fieldOptions(field: Field): readonly Option[] {
    if (this.#symbols === undefined) return field.options
    return field.options.flatMap(({ name, value }) => {
      if (name === 'json_name' && value === text(camelCase(field.name))) return []
      const isDefault = name === 'default' && typeof value === 'string'
      return { name, value: isDefault ? normalToken(field, value) : value }
    })
  }

  #field(field: Field, scope: string): string[] {
    const { name } = field
    const form = this.#formOf(field)
    const isProto2 = (this.#file.syntax ?? 'proto2') === 'proto2'
    const label =
      field.label ?? (this.#symbols && isProto2 && !field.oneof ? 'optional' : undefined)
    const target = field.target as Message
    const end = ` = ${field.number}${this.#inBrackets('Field', this.#fieldOptions(field), scope)}`
    if (form === 'map') {
      return [`map<${target.fields.map((one) => this.#type(one)).join(', ')}> ${name}${end};`]
    }
    const start = label === undefined ? '' : `${label} `
    if (form === 'group') return block(`${start}group ${target.name}${end}`, this.#body(target))
    return [`${start}${this.#type(field)} ${name}${end};`]
  }

  #body(message: Message): string[] {
    return [
      ...this.#options('Message', message.options, message.fullName),
      ...this.#reserved(message, FIELD_NUMBER_MAX),
      ...this.#members(message, message.fields, message.fullName),
      ...ranges('extensions', message.extensionRanges, FIELD_NUMBER_MAX),
    ]
  }

  #reserved({ reservedNumbers, reservedNames }: Message | Enum, max: number): string[] {
    const numbers = this.#sorted(reservedNumbers, ([first]) => first)
    const names = this.#sorted(reservedNames, String).map((name) => {
      return `reserved ${isEdition(this.#file) && /^\w+$/.test(name) ? name : text(name)};`
    })
    return [...ranges('reserved', numbers, max), ...names]
  }

  #enum(type: Enum): string[] {
    // The first value is the default, so it keeps its place.
    const [first, ...others] = type.values
    const values = [first!, ...this.#sorted(others, ({ number }) => number)]
    return block(`enum ${type.name}`, [
      ...this.#options('Enum', type.options, type.fullName),
      ...this.#reserved(type, ENUM_NUMBER_MAX),
      ...values.map(
        ({ name, number, options }) =>
          `${name} = ${number}${this.#inBrackets('EnumValue', options, type.fullName)};`,
      ),
    ])
  }

  #service({ name, methods, options }: ProtoFile['services'][number]): string[] {
    const lines = methods.flatMap((method) => {
      const [request, response] = method.sides.map(({ type, isStream }) => {
        return `(${isStream ? 'stream ' : ''}${this.#name(type, this.#file.package)})`
      })
      const head = `rpc ${method.name} ${request} returns ${response}`
      return method.options.length === 0
        ? [`${head};`]
        : block(head, this.#options('Method', method.options, this.#file.package))
    })
    return block(`service ${name}`, [
      ...this.#options('Service', options, this.#file.package),
      ...lines,
    ])
  }
}
