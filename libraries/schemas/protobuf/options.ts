/** Converts between the options in a `.proto` file and the option messages of a descriptor. */
import { ByteWriter, shortestFloat } from '../bytes.ts'
import { InvalidValueError } from '../schema.ts'
import { scalarWriterOf, writeSized } from './encode.ts'
import { type Extension, lookUp, type Symbols } from './link.ts'
import {
  type Constant,
  type Field,
  fieldOf,
  hasPresence,
  integerToken,
  type Message,
  type Option,
  quoted,
  unquoted,
} from './types.ts'
import { DEPTH_MAX, scalarOf, valuesIn, wireFieldsOf, wireTypeOf } from './wire.ts'

/** The first part of the name of an option message, such as `Field` for FieldOptions. */
export type OptionsOf = string

const messageOf = (symbols: Symbols, of: OptionsOf) =>
  symbols.message(`.google.protobuf.${of}Options`, '', 'options')

const extensionOf = ({ fullName }: Message, found: Extension | undefined) =>
  found?.extended.fullName === fullName ? found.field : undefined

/** An option that does not match a declaration has no encoding. It is reported, and left out. */
export function encodeOptions(
  symbols: Symbols,
  of: OptionsOf,
  options: readonly Option[],
  scope: string,
  onUnknown = () => {},
): Buffer | undefined {
  const encode = (message: Message, all: readonly Option[]): Buffer => {
    const output = new ByteWriter()
    for (const { name, value } of all) {
      const [, extension, plain, rest] = /^(?:[([](.+?)[)\]]|(\w+))\.?(.*)$/.exec(name)!
      const field =
        extension === undefined
          ? message.fields.find((one) => one.name === plain)
          : extensionOf(message, lookUp(symbols.extensions, extension, scope))
      const whole = rest === '' ? value : { fields: [{ name: rest!, value }] }
      for (const one of [whole].flat() as Constant[]) {
        if (typeof one === 'string' && field && writeToken(output, field, one)) continue
        if (typeof one === 'object' && 'fields' in one && field?.target?.kind === 'message') {
          writeSized(output, field.number, encode(field.target, one.fields))
        } else onUnknown()
      }
    }
    return output.finish()
  }
  return options.length === 0 ? undefined : encode(messageOf(symbols, of), options)
}

/** Spells options as they come out of a descriptor. Those that it would lose stay as they are. */
export function normalOptions(
  symbols: Symbols,
  of: OptionsOf,
  options: readonly Option[],
  scope: string,
): Option[] {
  const unknown = new Set<Option>()
  for (const one of options) encodeOptions(symbols, of, [one], scope, () => unknown.add(one))
  const known = options.filter((one) => !unknown.has(one))
  return [...decodeOptions(symbols, of, encodeOptions(symbols, of, known, scope)), ...unknown]
}

/** Spells the value of a field's default in one way. */
export function normalToken(field: Field, token: string): string {
  if (field.target !== undefined || /^(string|bytes|bool)$/.test(field.type)) return token
  const value = tokenValue(field, token)
  return numberToken(field.type === 'float' ? shortestFloat(Math.fround(value as number)) : value)
}

const numberToken = (value: unknown) => String(value).replace('Infinity', 'inf').toLowerCase()

/** Returns a token as the value that `writeScalar` takes. */
export function tokenValue({ type, target }: Field, token: string): unknown {
  if (token.startsWith('"')) return type === 'bytes' ? unquoted(token) : unquoted(token).toString()
  if (type === 'bool')
    return /^(t|true|1)$/i.test(token) || (/^(f|false|0)$/i.test(token) ? false : token)
  if (type !== 'float' && type !== 'double') {
    const integer = integerToken(token)
    return target === undefined || integer === undefined ? (integer ?? token) : Number(integer)
  }
  return Number(
    integerToken(token) ?? token.replace(/inf(inity)?$/i, 'Infinity').replace(/f$/i, ''),
  )
}

/** Returns false if the token is not a value of the field. */
function writeToken(output: ByteWriter, field: Field, token: string): boolean {
  if (field.target?.kind === 'message') return false
  const start = output.length
  try {
    output.varint(field.number * 8 + wireTypeOf(field))
    scalarWriterOf(field, 'native')(output, tokenValue(field, token))
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error
    output.length = start
  }
  return output.length > start
}

/** A field that no imported file declares has no name, and is left out. */
export function decodeOptions(
  symbols: Symbols,
  of: OptionsOf,
  bytes: Buffer | undefined,
): Option[] {
  const decode = (message: Message, contents: Buffer, depth: number): Option[] => {
    if (depth > DEPTH_MAX) throw new Error(`an option has more than ${DEPTH_MAX} levels`)
    const sorted = wireFieldsOf(contents).sort((a, b) => a.number - b.number)
    const byNumber = Map.groupBy(sorted, ({ number }) => number)
    return [...byNumber].flatMap(([number, wires]) => {
      const own = fieldOf(message, number)
      const extension = own
        ? undefined
        : symbols.extensions.values().find(({ field, extended }) => {
            return extended.fullName === message.fullName && field.number === number
          })
      const field = own ?? extension?.field
      if (field === undefined) return []
      const { target } = field
      const inBrackets = depth === 0 ? `(${extension?.fullName})` : `[${extension?.fullName}]`
      let values = wires.flatMap((wire) => valuesIn(field, wire))
      if (field.label !== 'repeated') {
        // `(a).b = 1` and `(a).c = 2` are the parts of one message.
        const one = target?.kind === 'message' ? Buffer.concat(values as Buffer[]) : values.at(-1)!
        const isZero = typeof one === 'object' ? one.length === 0 : one === 0
        values = isZero && own && !hasPresence(own, message) && !message.isMapEntry ? [] : [one]
      }
      return values.map((one): Option => {
        const name = own?.name ?? inBrackets
        if (target?.kind === 'message') {
          return { name, value: { fields: decode(target, one as Buffer, depth + 1) } }
        }
        if (field.type === 'string' || field.type === 'bytes') {
          return { name, value: quoted(one as Buffer) }
        }
        const token = String(scalarOf(field, one, 'native'))
        return { name, value: target ? token : numberToken(token) }
      })
    })
  }
  return bytes === undefined ? [] : decode(messageOf(symbols, of), bytes, 0)
}
