/**
 * Converts between a `.proto` file and its FileDescriptorProto, which is how Confluent's
 * serializers outside Java send and fetch a schema.
 */
import { ByteWriter } from '../bytes.ts'
import { decodeProtobuf } from './decode.ts'
import { encoderOf } from './encode.ts'
import { inScope, Symbols } from './link.ts'
import { decodeOptions, encodeOptions, normalToken } from './options.ts'
import { EDITIONS, parseProto } from './parse.ts'
import {
  camelCase,
  type Enum,
  type Field,
  isEdition,
  type Message,
  newMessage,
  type Option,
  optionOf,
  type ProtoFile,
  quoted,
  type Range,
  SCALARS,
  type Scope,
  unquoted,
} from './types.ts'
import { DESCRIPTOR_PATH, wellKnownFile } from './well-known.ts'

/** The fields of all the descriptor messages. Each message has only some of them. */
export interface Descriptor {
  readonly [list: `${string}_type`]: Descriptor[]
  readonly name?: string
  readonly options?: Buffer
  readonly package?: string
  readonly syntax?: string
  readonly edition?: number
  readonly dependency: string[]
  readonly public_dependency: number[]
  readonly weak_dependency: number[]
  readonly option_dependency: string[]
  readonly service: Descriptor[]
  readonly method: MethodDescriptor[]
  readonly field: FieldDescriptor[]
  readonly extension: FieldDescriptor[]
  readonly oneof_decl: Descriptor[]
  readonly value: FieldDescriptor[]
  readonly extension_range: { start?: number; end?: number }[]
  readonly reserved_range: { start?: number; end?: number }[]
  readonly reserved_name: string[]
}

type FieldDescriptor = Partial<
  Record<'name' | 'extendee' | 'type_name' | 'default_value' | 'json_name', string> &
    Record<'number' | 'label' | 'type' | 'oneof_index', number> & {
      options: Buffer
      proto3_optional: boolean
    }
>

type MethodDescriptor = Partial<
  Record<'name' | 'input_type' | 'output_type', string> &
    Record<'client_streaming' | 'server_streaming', boolean> & { options: Buffer }
>

const LABELS = [undefined, 'optional', 'required', 'repeated'] as const
const TYPE_CODES = { group: 10, message: 11, enum: 14 }
const FIRST_EDITION_CODE = 1000
const PSEUDO_OPTIONS = ['default', 'json_name']

let fileMessage: Message | undefined

/** Options stay bytes, because only the file knows their extensions, and enums stay numbers. */
function descriptorMessage(): Message {
  if (fileMessage === undefined) {
    const text = wellKnownFile(DESCRIPTOR_PATH)!
      .replace(/\w+Options(?= options =)/g, 'bytes')
      .replace(/\b(Label|Type|Edition)(?= (label|type|edition) =)/g, 'int32')
    const symbols = new Symbols()
    symbols.add(parseProto(text))
    fileMessage = symbols.message('google.protobuf.FileDescriptorProto', '', 'a descriptor')
  }
  return fileMessage
}

/** Throws if the bytes are not a FileDescriptorProto. */
export const decodeDescriptor = (bytes: Buffer): Descriptor =>
  decodeProtobuf(bytes, descriptorMessage(), 'native') as Descriptor

/** Returns a linked file as a descriptor in which every type name is fully qualified. */
export function descriptorOf(file: ProtoFile, symbols: Symbols, name: string): Buffer {
  const output = new ByteWriter()
  encoderOf(descriptorMessage(), 'native')(output, new Describer(file, symbols).file(name), 0)
  return output.finish()
}

class Describer {
  readonly #file: ProtoFile
  readonly #symbols: Symbols

  constructor(file: ProtoFile, symbols: Symbols) {
    this.#file = file
    this.#symbols = symbols
  }

  file(name: string): object {
    const file = this.#file
    const imports = file.imports.filter(({ kind }) => kind !== 'option')
    const indexesOf = (kind: string) =>
      imports.flatMap((one, at) => (one.kind === kind ? [at] : []))
    const service = file.services.map((one) => ({
      name: one.name,
      options: this.#options('Service', one.options, file.package),
      method: one.methods.map(({ name, sides: [request, response], options }) => ({
        name,
        input_type: this.#fullName(request!.type, file.package),
        output_type: this.#fullName(response!.type, file.package),
        client_streaming: request!.isStream || undefined,
        server_streaming: response!.isStream || undefined,
        options: this.#options('Method', options, file.package),
      })),
    }))
    return {
      name,
      package: file.package || undefined,
      dependency: imports.map(({ path }) => path),
      option_dependency: file.imports.flatMap(({ path, kind }) => (kind === 'option' ? path : [])),
      public_dependency: indexesOf('public'),
      weak_dependency: indexesOf('weak'),
      message_type: file.messages.map((one) => this.#message(one)),
      ...this.#scope('File', file, file.package),
      service,
      syntax: isEdition(file) ? 'editions' : file.syntax === 'proto3' ? 'proto3' : undefined,
      edition: isEdition(file) ? FIRST_EDITION_CODE + EDITIONS.indexOf(file.syntax!) : undefined,
    }
  }

  #fullName(name: string, scope: string): string {
    return `.${this.#symbols.message(name, scope, name).fullName}`
  }

  #options(of: string, options: readonly Option[], scope: string): Buffer | undefined {
    return encodeOptions(this.#symbols, of, options, scope)
  }

  #scope(of: string, { enums, extensions, options }: Scope, name: string): object {
    return {
      enum_type: enums.map((one) => this.#enum(one)),
      extension: extensions.map((field) => this.#field(field, name)),
      options: this.#options(of, options, name),
    }
  }

  #message(message: Message): object {
    const { fullName, isMapEntry } = message
    const oneofs = [...message.oneofs].map(([name, options]) => {
      return { name, options: this.#options('Oneof', options, fullName) }
    })
    const indexes = new Map(oneofs.map(({ name }, at) => [name, at]))
    const field = message.fields.map((one) => {
      // An optional field of proto3 is alone in a oneof that follows the real ones.
      const isAlone = one.label === 'optional' && this.#file.syntax === 'proto3'
      if (isAlone) oneofs.push({ name: `_${one.name}`, options: undefined })
      const index = isAlone ? oneofs.length - 1 : indexes.get(one.oneof!)
      const described = this.#field(one, fullName)
      return { ...described, oneof_index: index, proto3_optional: isAlone || undefined }
    })
    const options = isMapEntry ? [{ name: 'map_entry', value: 'true' }] : message.options
    const exclusive = ([start, last]: Range) => ({ start, end: last + 1 })
    return {
      name: message.name,
      field,
      nested_type: message.messages.map((one) => this.#message(one)),
      ...this.#scope('Message', { ...message, options }, fullName),
      oneof_decl: oneofs,
      extension_range: message.extensionRanges.map(exclusive),
      reserved_range: message.reservedNumbers.map(exclusive),
      reserved_name: message.reservedNames,
    }
  }

  #field(field: Field, scope: string): object {
    const { name, number, target, extendee } = field
    const [fallback, jsonName] = PSEUDO_OPTIONS.map((one) => {
      const token = optionOf(field.options, one)
      if (typeof token !== 'string') return undefined
      if (!token.startsWith('"')) return normalToken(field, token)
      const isEscaped = one === 'default' && field.type === 'bytes'
      return isEscaped ? quoted(unquoted(token), true).slice(1, -1) : unquoted(token).toString()
    })
    const options = field.options.filter((one) => !PSEUDO_OPTIONS.includes(one.name))
    const kind = field.form === 'group' ? 'group' : target?.kind
    return {
      name,
      number,
      extendee: extendee && this.#fullName(extendee, scope),
      label: LABELS.indexOf(field.label ?? 'optional'),
      type: kind === undefined ? SCALARS.get(field.type)!.code : TYPE_CODES[kind],
      type_name: target && `.${target.fullName}`,
      default_value: fallback,
      json_name: jsonName ?? camelCase(name),
      options: this.#options('Field', options, scope),
    }
  }

  #enum(type: Enum): object {
    return {
      name: type.name,
      value: type.values.map(({ name, number, options }) => {
        return { name, number, options: this.#options('EnumValue', options, type.fullName) }
      }),
      options: this.#options('Enum', type.options, type.fullName),
      reserved_range: type.reservedNumbers.map(([start, end]) => ({ start, end })),
      reserved_name: type.reservedNames,
    }
  }
}

/** Returns a file that is not linked yet. `symbols` has the files that the descriptor imports. */
export const fileOf = (descriptor: Descriptor, symbols: Symbols): ProtoFile =>
  new Undescriber(descriptor, symbols).file()

class Undescriber {
  readonly #descriptor: Descriptor
  readonly #symbols: Symbols
  readonly #syntax: string

  constructor(descriptor: Descriptor, symbols: Symbols) {
    const { syntax, edition = 0 } = descriptor
    this.#descriptor = descriptor
    this.#symbols = symbols
    this.#syntax =
      syntax === 'editions'
        ? (EDITIONS[edition - FIRST_EDITION_CODE] ?? String(edition))
        : syntax || 'proto2'
  }

  file(): ProtoFile {
    const file = this.#descriptor
    const name = file.package ?? ''
    const imports = file.dependency.map((path, at) => {
      const isWeak = file.weak_dependency.includes(at)
      return {
        path,
        kind: file.public_dependency.includes(at) ? 'public' : isWeak ? 'weak' : undefined,
      }
    })
    imports.push(...file.option_dependency.map((path) => ({ path, kind: 'option' })))
    const services = file.service.map((service) => ({
      name: service.name ?? '',
      options: this.#options('Service', service),
      methods: service.method.map((method) => ({
        name: method.name ?? '',
        sides: [
          { type: method.input_type ?? '', isStream: method.client_streaming === true },
          { type: method.output_type ?? '', isStream: method.server_streaming === true },
        ],
        options: this.#options('Method', method),
      })),
    }))
    const scope = this.#scope('File', file, name)
    return { syntax: this.#syntax, package: name, imports, services, ...scope }
  }

  #options(of: string, { options }: { readonly options?: Buffer }): Option[] {
    return decodeOptions(this.#symbols, of, options)
  }

  #scope(of: string, descriptor: Descriptor, name: string): Scope {
    const nested = descriptor[of === 'File' ? 'message_type' : 'nested_type']!
    const messages = nested.map((one) => this.#message(one, inScope(name, one.name ?? '')))
    return {
      messages,
      enums: descriptor['enum_type']!.map((one) => this.#enum(one)),
      extensions: descriptor.extension.map((one) => this.#field(one, messages, undefined)),
      options: this.#options(of, descriptor),
    }
  }

  #message(descriptor: Descriptor, fullName: string): Message {
    const scope = this.#scope('Message', descriptor, fullName)
    const oneofs = new Map<string, Option[]>()
    const fields = descriptor.field.map((field) => {
      const oneof = field.proto3_optional
        ? undefined
        : descriptor.oneof_decl[field.oneof_index ?? -1]
      if (oneof !== undefined) oneofs.set(oneof.name ?? '', this.#options('Oneof', oneof))
      return this.#field(field, scope.messages, oneof?.name)
    })
    const isMapEntry = optionOf(scope.options, 'map_entry') === 'true' && fields.length === 2
    // The entry is printed as a map, unlike one that a file spells out.
    if (isMapEntry) scope.options.length = 0
    const inclusive = ({ start = 0, end = 0 }): Range => [start, end - 1]
    return {
      ...newMessage(descriptor.name ?? '', isMapEntry),
      ...scope,
      fullName,
      fields,
      oneofs,
      reservedNames: descriptor.reserved_name,
      reservedNumbers: descriptor.reserved_range.map(inclusive),
      extensionRanges: descriptor.extension_range.map(inclusive),
    }
  }

  #field(field: FieldDescriptor, siblings: readonly Message[], oneof: string | undefined): Field {
    const { name = '', number = 0, default_value: fallback, json_name: jsonName } = field
    const scalar = [...SCALARS].find(([, { code }]) => code === field.type)?.[0]
    const type = field.type_name || (scalar ?? '')
    const sibling = siblings.find((one) => type === `.${one.fullName}` || type === one.name)
    const isGroup = sibling !== undefined && field.type === TYPE_CODES.group
    const form = sibling?.isMapEntry ? 'map' : isGroup ? 'group' : undefined
    const label = LABELS[field.label ?? 1]
    const isWritten = field.proto3_optional || (this.#syntax === 'proto2' && oneof === undefined)
    const options = this.#options('Field', field)
    const string = (text: string) => quoted(Buffer.from(text))
    if (jsonName && jsonName !== camelCase(name)) {
      options.push({ name: 'json_name', value: string(jsonName) })
    }
    if (fallback !== undefined) {
      const bytes = type === 'bytes' ? quoted(unquoted(`"${fallback}"`)) : fallback
      options.unshift({ name: 'default', value: type === 'string' ? string(fallback) : bytes })
    }
    return {
      name,
      number,
      type,
      form,
      oneof,
      options,
      extendee: field.extendee || undefined,
      label: label === 'optional' && !isWritten ? undefined : label,
    }
  }

  #enum(descriptor: Descriptor): Enum {
    const { name = '' } = descriptor
    return {
      kind: 'enum',
      name,
      fullName: name,
      reservedNames: descriptor.reserved_name,
      values: descriptor.value.map((one) => {
        const { name = '', number = 0 } = one
        return { name, number, options: this.#options('EnumValue', one) }
      }),
      options: this.#options('Enum', descriptor),
      reservedNumbers: descriptor.reserved_range.map(({ start = 0, end = 0 }) => [start, end]),
    }
  }
}
