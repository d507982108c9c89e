/** Parses the text of a `.proto` file. `link.ts` checks its names and numbers. */
import { InvalidSchemaError, shown } from '../schema.ts'
import {
  type Constant,
  camelCase,
  ENUM_NUMBER_MAX,
  type Enum,
  FIELD_NUMBER_MAX,
  type Field,
  integerToken,
  type Message,
  type Method,
  newMessage,
  newScope,
  type Option,
  type ProtoFile,
  quoted,
  type Range,
  type Scope,
  unquoted,
} from './types.ts'

const TOKEN = new RegExp(
  [
    /\s+|\/\/.*|\/\*[\s\S]*?\*\//.source,
    `(${/[A-Za-z_]\w*|\.?\d(?:[eE][+-]|[\w.])*/.source}`,
    /"[^"\\\n]*(?:\\.[^"\\\n]*)*"|'[^'\\\n]*(?:\\.[^'\\\n]*)*'/.source,
    `${/[-+.,:;=<>(){}[\]]|\/(?!\*)/.source})`,
  ].join('|'),
  'y',
)
const IDENTIFIER = /^[A-Za-z_]/
const LABELS = ['optional', 'required', 'repeated'] as const
/** The limit of protoc, which also leaves room for the levels of a descriptor. */
const DEPTH_MAX = 32
export const SYNTAXES = ['proto2', 'proto3']
export const EDITIONS = ['2023', '2024']

/** Throws InvalidSchemaError. */
export const parseProto = (text: string): ProtoFile => new Parser(text).file()

type FieldOwner = Pick<Field, 'oneof' | 'extendee'>

class Tokens {
  readonly #text: string
  readonly #tokens: string[] = []
  readonly #starts: number[] = []
  #at = 0

  constructor(text: string) {
    this.#text = text
    for (let start = 0; start < text.length; start = TOKEN.lastIndex) {
      TOKEN.lastIndex = start
      const found = TOKEN.exec(text)
      if (found === null) throw this.error(`unexpected ${shown(text.slice(start))}`, start)
      if (found[1] === undefined) continue
      this.#tokens.push(found[1])
      this.#starts.push(start)
    }
  }

  /** Returns an empty string at the end. */
  peek(ahead = 0): string {
    return this.#tokens[this.#at + ahead] ?? ''
  }

  next(): string {
    return this.#tokens[this.#at++] ?? ''
  }

  takes(token: string): boolean {
    return this.peek() === token && this.next() === token
  }

  expect(token: string): void {
    if (!this.takes(token)) throw this.unexpected(`"${token}"`)
  }

  identifier(): string {
    if (!IDENTIFIER.test(this.peek())) throw this.unexpected('a name')
    return this.next()
  }

  dottedName(): string {
    let name = (this.takes('.') ? '.' : '') + this.identifier()
    while (this.takes('.')) name += `.${this.identifier()}`
    return name
  }

  get isAtString(): boolean {
    return /^["']/.test(this.peek())
  }

  /** Adjacent strings are one. */
  bytes(): Buffer {
    if (!this.isAtString) throw this.unexpected('a string')
    const parts: Buffer[] = []
    while (this.isAtString) parts.push(unquoted(this.next()))
    return Buffer.concat(parts)
  }

  integer(min: number, max: number): number {
    const sign = this.takes('-') ? '-' : ''
    const value = Number(integerToken(sign + this.peek()))
    if (!(value >= min && value <= max)) throw this.unexpected(`a number from ${min} to ${max}`)
    this.next()
    return value
  }

  unexpected(expected: string): InvalidSchemaError {
    const found = this.peek() === '' ? 'the end' : shown(this.peek())
    return this.error(`expected ${expected}, but found ${found}`)
  }

  error(problem: string, start = this.#starts[this.#at]): InvalidSchemaError {
    const line = this.#text.slice(0, start).split('\n').length
    return new InvalidSchemaError(`line ${line}: ${problem}`)
  }
}

class Parser {
  readonly #tokens: Tokens
  readonly #file: ProtoFile = {
    syntax: undefined,
    package: '',
    imports: [],
    services: [],
    ...newScope(),
  }
  #depth = 0

  constructor(text: string) {
    this.#tokens = new Tokens(text)
  }

  file(): ProtoFile {
    const tokens = this.#tokens
    const file = this.#file
    if (tokens.peek() === 'syntax' || tokens.peek() === 'edition') {
      const known = tokens.next() === 'syntax' ? SYNTAXES : EDITIONS
      tokens.expect('=')
      file.syntax = tokens.bytes().toString()
      if (!known.includes(file.syntax)) throw tokens.error(`expected one of ${known.join(', ')}`)
      tokens.expect(';')
    }
    while (tokens.peek() !== '') {
      if (tokens.takes(';') || this.#declaration(file)) continue
      if (tokens.takes('service')) this.#service()
      else if (tokens.takes('import')) {
        const kind = ['public', 'weak', 'option'].find((one) => tokens.takes(one))
        file.imports.push({ path: tokens.bytes().toString(), kind })
        tokens.expect(';')
      } else if (file.package === '' && tokens.takes('package')) {
        file.package = tokens.dottedName()
        tokens.expect(';')
      } else throw tokens.unexpected('a declaration such as "message"')
    }
    return file
  }

  #nested(close: string, statement: () => void): void {
    const tokens = this.#tokens
    if (++this.#depth > DEPTH_MAX) throw tokens.error(`there are more than ${DEPTH_MAX} levels`)
    while (!tokens.takes(close)) if (!tokens.takes(';')) statement()
    this.#depth--
  }

  #block(options: Option[] | undefined, statement: () => void): void {
    this.#tokens.expect('{')
    this.#nested('}', () => {
      if (options === undefined || !this.#takesOption(options)) statement()
    })
  }

  #takesOption(options: Option[]): boolean {
    if (!this.#tokens.takes('option')) return false
    options.push(this.#option())
    this.#tokens.expect(';')
    return true
  }

  /** Parses what both a file and a message may contain. Returns false for anything else. */
  #declaration(scope: Scope): boolean {
    const tokens = this.#tokens
    // The visibility of edition 2024 concerns only the compiler.
    const isModified = /^(export|local) (message|enum) /.test(`${tokens.peek()} ${tokens.peek(1)} `)
    if (isModified && tokens.peek(2) !== '=') tokens.next()
    if (tokens.takes('message')) this.#message(scope, tokens.identifier())
    else if (tokens.takes('enum')) scope.enums.push(this.#enum())
    else if (tokens.takes('extend')) {
      const extendee = tokens.dottedName()
      this.#block(undefined, () => scope.extensions.push(this.#field(scope, { extendee })))
    } else return this.#takesOption(scope.options)
    return true
  }

  #message(scope: Scope, name: string): void {
    const tokens = this.#tokens
    const message = newMessage(name)
    scope.messages.push(message)
    this.#block(undefined, () => {
      if (this.#declaration(message)) return
      if (tokens.takes('reserved')) this.#reserved(message, 1, FIELD_NUMBER_MAX)
      else if (tokens.takes('extensions')) {
        do message.extensionRanges.push(this.#range(1, FIELD_NUMBER_MAX))
        while (tokens.takes(','))
        this.#fieldOptions()
        tokens.expect(';')
      } else if (tokens.takes('oneof')) {
        const oneof = tokens.identifier()
        if (message.oneofs.has(oneof)) throw tokens.error(`oneof ${oneof} is defined twice`)
        const options = message.oneofs.set(oneof, []).get(oneof)
        this.#block(options, () => message.fields.push(this.#field(message, { oneof })))
      } else message.fields.push(this.#field(message, {}))
    })
    for (const [at, field] of message.fields.entries()) {
      if (field.oneof === undefined || field.label === undefined) continue
      // Some tools print the oneof that a descriptor adds for an optional field of proto3.
      const isAlone =
        /^X*_/.test(field.oneof) &&
        !message.fields.some((one) => one !== field && one.oneof === field.oneof)
      const isOptional = isAlone && this.#file.syntax === 'proto3'
      if (isOptional) message.oneofs.delete(field.oneof)
      message.fields[at] = isOptional
        ? { ...field, oneof: undefined }
        : { ...field, label: undefined }
    }
  }

  #field(scope: Scope, place: FieldOwner): Field {
    const tokens = this.#tokens
    const label = LABELS.find((one) => tokens.takes(one))
    const isMap = tokens.peek() === 'map' && tokens.peek(1) === '<'
    const isGroup = tokens.peek() === 'group' && /^[A-Z]/.test(tokens.peek(1))
    const type = tokens.dottedName()
    const pair = isMap ? this.#mapTypes() : undefined
    if (isMap && (label ?? place.oneof ?? place.extendee) !== undefined) {
      throw tokens.error('a map cannot have a label, or be in a oneof or an extension')
    }
    if ((label ?? 'optional') !== 'optional' && place.oneof !== undefined) {
      throw tokens.error(`a field of a oneof cannot be ${label}`)
    }
    const name = tokens.identifier()
    tokens.expect('=')
    const number = tokens.integer(1, FIELD_NUMBER_MAX)
    const field = { name, number, label, type, options: this.#fieldOptions(), ...place }
    if (isGroup) {
      this.#message(scope, name)
      return { ...field, name: name.toLowerCase(), type: name, form: 'group' }
    }
    tokens.expect(';')
    if (pair === undefined) return field
    const entry = newMessage(`${camelCase(`_${name}`)}Entry`, true)
    entry.fields.push(...pair)
    scope.messages.push(entry)
    return { ...field, label: 'repeated', type: entry.name, form: 'map' }
  }

  #mapTypes(): Field[] {
    const pair = ['key', 'value'].map((name, at) => {
      this.#tokens.expect(at === 0 ? '<' : ',')
      const type = this.#tokens.dottedName()
      return { name, number: at + 1, label: undefined, type, options: [] }
    })
    this.#tokens.expect('>')
    return pair
  }

  #range(min: number, max: number): Range {
    const tokens = this.#tokens
    const first = tokens.integer(min, max)
    if (!tokens.takes('to')) return [first, first]
    return [first, tokens.takes('max') ? max : tokens.integer(first, max)]
  }

  #reserved(type: Message | Enum, min: number, max: number): void {
    const tokens = this.#tokens
    do {
      if (tokens.isAtString) type.reservedNames.push(tokens.bytes().toString())
      else if (IDENTIFIER.test(tokens.peek())) type.reservedNames.push(tokens.next())
      else type.reservedNumbers.push(this.#range(min, max))
    } while (tokens.takes(','))
    tokens.expect(';')
  }

  #enum(): Enum {
    const tokens = this.#tokens
    const name = tokens.identifier()
    const reserving = { reservedNumbers: [], reservedNames: [] }
    const type: Enum = { kind: 'enum', name, fullName: name, values: [], options: [], ...reserving }
    const limits = [-ENUM_NUMBER_MAX - 1, ENUM_NUMBER_MAX] as const
    this.#block(type.options, () => {
      if (tokens.takes('reserved')) return this.#reserved(type, ...limits)
      const name = tokens.identifier()
      tokens.expect('=')
      type.values.push({ name, number: tokens.integer(...limits), options: this.#fieldOptions() })
      tokens.expect(';')
    })
    return type
  }

  #service(): void {
    const tokens = this.#tokens
    const service = { name: tokens.identifier(), methods: [] as Method[], options: [] }
    const side = (keyword?: string) => {
      if (keyword !== undefined) tokens.expect(keyword)
      tokens.expect('(')
      const one = { isStream: tokens.takes('stream'), type: tokens.dottedName() }
      tokens.expect(')')
      return one
    }
    this.#block(service.options, () => {
      tokens.expect('rpc')
      const method = { name: tokens.identifier(), sides: [side(), side('returns')], options: [] }
      if (!tokens.takes(';')) this.#block(method.options, () => tokens.expect('option'))
      service.methods.push(method)
    })
    this.#file.services.push(service)
  }

  #fieldOptions(): Option[] {
    const options: Option[] = []
    if (!this.#tokens.takes('[')) return options
    do options.push(this.#option())
    while (this.#tokens.takes(','))
    this.#tokens.expect(']')
    return options
  }

  #option(): Option {
    const tokens = this.#tokens
    const parts: string[] = []
    do {
      const isExtension = tokens.takes('(')
      parts.push(isExtension ? `(${tokens.dottedName()})` : tokens.identifier())
      if (isExtension) tokens.expect(')')
    } while (tokens.takes('.'))
    tokens.expect('=')
    return { name: parts.join('.'), value: this.#constant() }
  }

  /** Parses the name of an extension or the URL of an Any, up to its closing bracket. */
  #typeUrl(): string {
    let name = this.#tokens.dottedName()
    while (this.#tokens.takes('/')) name += `/${this.#tokens.dottedName()}`
    this.#tokens.expect(']')
    return name
  }

  #constant(): Constant {
    const tokens = this.#tokens
    if (tokens.isAtString) return quoted(tokens.bytes())
    if (tokens.takes('[')) {
      const items: Constant[] = []
      this.#nested(']', () => tokens.takes(',') || items.push(this.#constant()))
      return items
    }
    if (tokens.peek() === '{' || tokens.peek() === '<') {
      const fields: Option[] = []
      this.#nested(tokens.next() === '{' ? '}' : '>', () => {
        if (tokens.takes(',')) return
        const name = tokens.takes('[') ? `[${this.#typeUrl()}]` : tokens.identifier()
        tokens.takes(':')
        fields.push({ name, value: this.#constant() })
      })
      return { fields }
    }
    const sign = !tokens.takes('+') && tokens.takes('-') ? '-' : ''
    return sign + (/^\.?\d/.test(tokens.peek()) ? tokens.next() : tokens.dottedName())
  }
}
