/** A parsed `.proto` file. Linking fills in the full names and the types that fields refer to. */

/** A single value is kept as its token, so a string has its quotes and escapes. */
export type Constant = string | readonly Constant[] | { readonly fields: readonly Option[] }

export interface Option {
  /** For example `packed` or `(my.extension).part`. */
  readonly name: string
  readonly value: Constant
}

/** Both ends are inclusive. */
export type Range = readonly [first: number, last: number]

export interface Field {
  readonly name: string
  readonly number: number
  readonly label: 'optional' | 'required' | 'repeated' | undefined
  /** A scalar type or a name, as it was written. A map has the name of its entry. */
  readonly type: string
  /** A map or a group, which also declares the message `type` next to the field. */
  form?: 'map' | 'group' | undefined
  readonly oneof?: string | undefined
  /** The message that this field extends. */
  readonly extendee?: string | undefined
  readonly options: readonly Option[]
  target?: Message | Enum | undefined
  /** Set in the result of `inFormOf`, where the name, label and type are those of the values. */
  readonly history?: {
    /** The field as this version declares it, or undefined if only other versions have it. */
    readonly declared: Field | undefined
    readonly laterNames: readonly string[]
    readonly hasPresence: boolean
  }
}

interface Reserving {
  readonly reservedNumbers: Range[]
  readonly reservedNames: string[]
}

export interface Scope {
  /** In the order of declaration, which includes the entries of maps. */
  readonly messages: Message[]
  readonly enums: Enum[]
  readonly extensions: Field[]
  readonly options: Option[]
}

export interface Message extends Scope, Reserving {
  readonly kind: 'message'
  readonly name: string
  fullName: string
  /** An entry that the file spells out, as Java's serializer does, also has `map_entry`. */
  isMapEntry: boolean
  readonly fields: Field[]
  readonly oneofs: Map<string, Option[]>
  readonly extensionRanges: Range[]
  /** The fields that extensions add, each named `.FULL.NAME`. */
  added?: Field[]
  /** The file that declares it. */
  file?: ProtoFile
}

export interface Enum extends Reserving {
  readonly kind: 'enum'
  readonly name: string
  fullName: string
  readonly values: { name: string; number: number; options: readonly Option[] }[]
  readonly options: Option[]
}

export interface Method {
  readonly name: string
  /** The types of the request and the response. */
  readonly sides: readonly { readonly type: string; readonly isStream: boolean }[]
  readonly options: readonly Option[]
}

export interface ProtoFile extends Scope {
  /** `proto2`, `proto3`, or an edition such as `2023`. Undefined means `proto2`. */
  syntax: string | undefined
  package: string
  readonly imports: { readonly path: string; readonly kind: string | undefined }[]
  readonly services: { name: string; methods: Method[]; options: Option[] }[]
  /** The types of all the files that were loaded with this one. */
  types?: ReadonlyMap<string, Message | Enum>
}

export const FIELD_NUMBER_MAX = 2 ** 29 - 1
export const ENUM_NUMBER_MAX = 2 ** 31 - 1

/** The wire types. */
export const VARINT = 0
export const FIXED_64 = 1
export const SIZED = 2
export const GROUP_START = 3
export const GROUP_END = 4
export const FIXED_32 = 5

export interface Scalar {
  /** The value of FieldDescriptorProto.Type. */
  readonly code: number
  readonly wireType: number
  /** Types of one family can read each other's values. */
  readonly family: string
}

export const SCALARS: ReadonlyMap<string, Scalar> = new Map(
  (
    [
      ['double', 1, FIXED_64, 'double'],
      ['float', 2, FIXED_32, 'float'],
      ['int64', 3, VARINT, 'varint'],
      ['uint64', 4, VARINT, 'varint'],
      ['int32', 5, VARINT, 'varint'],
      ['fixed64', 6, FIXED_64, 'fixed64'],
      ['fixed32', 7, FIXED_32, 'fixed32'],
      ['bool', 8, VARINT, 'varint'],
      ['string', 9, SIZED, 'sized'],
      ['bytes', 12, SIZED, 'sized'],
      ['uint32', 13, VARINT, 'varint'],
      ['sfixed32', 15, FIXED_32, 'fixed32'],
      ['sfixed64', 16, FIXED_64, 'fixed64'],
      ['sint32', 17, VARINT, 'zigzag'],
      ['sint64', 18, VARINT, 'zigzag'],
    ] as const
  ).map(([name, code, wireType, family]) => [name, { code, wireType, family }]),
)

export const newScope = (): Scope => ({ messages: [], enums: [], extensions: [], options: [] })

export const newMessage = (name: string, isMapEntry = false): Message => ({
  kind: 'message',
  name,
  fullName: name,
  isMapEntry,
  fields: [],
  oneofs: new Map(),
  reservedNumbers: [],
  reservedNames: [],
  extensionRanges: [],
  ...newScope(),
})

export const optionOf = (options: readonly Option[], name: string): Constant | undefined =>
  options.find((option) => option.name === name)?.value

export const camelCase = (name: string): string =>
  name.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase())

export function jsonNameOf({ name, options }: Field): string {
  const token = optionOf(options, 'json_name')
  return typeof token === 'string' ? unquoted(token).toString() : camelCase(name)
}

export const isEdition = ({ syntax }: ProtoFile): boolean => /^\d/.test(syntax ?? '')

/** Returns a feature of editions, such as `field_presence`, for a field of `message`. */
export function featureOf(name: string, field: Field, { file }: Message): Constant | undefined {
  const of = (options: readonly Option[]) => {
    const all = optionOf(options, 'features')
    const inner = typeof all === 'object' && 'fields' in all ? all.fields : []
    return optionOf(options, `features.${name}`) ?? optionOf(inner, name)
  }
  return isEdition(file!) ? (of(field.options) ?? of(file!.options)) : undefined
}

export const isRequired = (field: Field, message: Message): boolean =>
  field.label === 'required' || featureOf('field_presence', field, message) === 'LEGACY_REQUIRED'

/** Whether a message is written between two tags instead of after its size. */
export const isDelimited = (field: Field, message: Message): boolean =>
  field.form === 'group' ||
  (field.target?.kind === 'message' &&
    field.form !== 'map' &&
    !message.isMapEntry &&
    featureOf('message_encoding', field, message) === 'DELIMITED')

/** Whether an absent value differs from the default. */
export function hasPresence(field: Field, message: Message): boolean {
  if (field.history !== undefined) return field.history.hasPresence
  if (field.target?.kind === 'message' || field.oneof !== undefined) return true
  if (message.file!.syntax === 'proto3') return field.label === 'optional'
  return featureOf('field_presence', field, message) !== 'IMPLICIT'
}

const ESCAPES: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
}
const ESCAPE = /\\(?:x([\da-f]{1,2})|([0-7]{1,3})|u(0{4}[\da-f]{4}|[\da-f]{4})|([\s\S]))/gi

/** Returns the bytes of a string token. */
export function unquoted(token: string): Buffer {
  const binary = (text: string) => Buffer.from(text).toString('latin1')
  const text = binary(token.slice(1, -1)).replace(ESCAPE, (_, hex, octal, unicode, letter) => {
    if (letter !== undefined) return ESCAPES[letter] ?? letter
    if (unicode !== undefined) return binary(String.fromCharCode(Number.parseInt(unicode, 16)))
    return String.fromCharCode(Number.parseInt(hex ?? octal, hex === undefined ? 8 : 16))
  })
  return Buffer.from(text, 'latin1')
}

/** The inverse of `unquoted`. With `isAscii`, it escapes letters such as `é` too. */
export function quoted(bytes: Buffer, isAscii = false): string {
  const isText = !isAscii && Buffer.from(bytes.toString()).equals(bytes)
  const text = bytes.toString(isText ? 'utf8' : 'latin1').replace(/[^ !#-[\]-~]/g, (one) => {
    if (one === '"' || one === '\\') return `\\${one}`
    const code = one.charCodeAt(0)
    return isText && code > 0x7f ? one : `\\${code.toString(8).padStart(3, '0')}`
  })
  return `"${text}"`
}

/** Returns the value of an integer token, which may be hexadecimal or octal. */
export function integerToken(token: string): bigint | undefined {
  const [, sign, digits] = /^(-?)(0x[\da-f]{1,16}|0[0-7]{0,22}|[1-9]\d{0,19})$/i.exec(token) ?? []
  if (digits === undefined) return undefined
  return BigInt(digits.replace(/^0(?=\d)/, '0o')) * (sign === '' ? 1n : -1n)
}

export const isInteger = ({ type, target }: Field): boolean =>
  target === undefined && /int|fixed/.test(type)

const fieldsByNumber = new WeakMap<Message, ReadonlyMap<number, Field>>()

export function fieldOf(message: Message, number: number): Field | undefined {
  let fields = fieldsByNumber.get(message)
  if (fields === undefined) {
    fields = new Map(message.fields.map((field) => [field.number, field]))
    fieldsByNumber.set(message, fields)
  }
  return fields.get(number)
}
