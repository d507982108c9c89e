/** Converts between the options in a `.proto` file and the option messages of a descriptor. */
import { ByteWriter } from '../bytes.ts'
import { InvalidValueError } from '../schema.ts'
import { DEPTH_MAX, fieldOf, scalarOf, valuesIn, wireFieldsOf, wireTypeOf } from './decode.ts'
import { writeScalar, writeSized } from './encode.ts'
import { lookUp, type Symbols } from './link.ts'
import {
  type Constant,
  type Field,
  integerToken,
  type Message,
  type Option,
  quoted,
  unquoted,
} from './types.ts'

/** The first part of the name of an option message, such as `Field` for FieldOptions. */
export type OptionsOf = string

const messageOf = (symbols: Symbols, of: OptionsOf) =>
  symbols.message(`.google.protobuf.${of}Options`, '', 'options')

/** An option without a declaration has no field number, and is left out. */
export function encodeOptions(
  symbols: Symbols,
  of: OptionsOf,
  options: readonly Option[],
  scope: string,
): Buffer | undefined {
  const encode = (message: Message, all: readonly Option[]): Buffer => {
    const output = new ByteWriter()
    for (const { name, value } of all) {
      const [, extension, plain, rest] = /^(?:[([](.+?)[)\]]|(\w+))\.?(.*)$/.exec(name)!
      const field =
        extension === undefined
          ? message.fields.find((one) => one.name === plain)
          : lookUp(symbols.extensions, extension, scope)?.field
      if (field === undefined) continue
      const whole = rest === '' ? value : { fields: [{ name: rest!, value }] }
      for (const one of [whole].flat() as Constant[]) {
        if (typeof one === 'string') writeToken(output, field, one)
        else if ('fields' in one && field.target?.kind === 'message') {
          writeSized(output, field.number, encode(field.target, one.fields))
        }
      }
    }
    return output.finish()
  }
  return options.length === 0 ? undefined : encode(messageOf(symbols, of), options)
}

/** Returns a token as the value that `writeScalar` takes. */
export function tokenValue({ type }: Field, token: string): unknown {
  if (token.startsWith('"')) return type === 'bytes' ? unquoted(token) : unquoted(token).toString()
  if (type === 'bool') return { true: true, false: false }[token]
  if (type !== 'float' && type !== 'double') return integerToken(token) ?? token
  return Number(token.replace('inf', 'Infinity'))
}

function writeToken(output: ByteWriter, field: Field, token: string): void {
  if (field.target?.kind === 'message') return
  const start = output.length
  try {
    output.varint(field.number * 8 + wireTypeOf(field))
    writeScalar(output, field, tokenValue(field, token), 'native')
  } catch (error) {
    if (!(error instanceof InvalidValueError)) throw error
    output.length = start
  }
}

/** A field that no imported file declares has no name, and is left out. */
export function decodeOptions(
  symbols: Symbols,
  of: OptionsOf,
  bytes: Buffer | undefined,
): Option[] {
  const decode = (message: Message, contents: Buffer, depth: number): Option[] => {
    if (depth > DEPTH_MAX) throw new Error(`an option has more than ${DEPTH_MAX} levels`)
    return wireFieldsOf(contents).flatMap((wire) => {
      const own = fieldOf(message, wire.number)
      const extension = own
        ? undefined
        : [...symbols.extensions.values()].find(({ field, extended }) => {
            return extended.fullName === message.fullName && field.number === wire.number
          })
      const field = own ?? extension?.field
      if (field === undefined) return []
      const { target } = field
      const inBrackets = depth === 0 ? `(${extension?.fullName})` : `[${extension?.fullName}]`
      return valuesIn(field, wire).map((one): Option => {
        const name = own?.name ?? inBrackets
        if (target?.kind === 'message') {
          return { name, value: { fields: decode(target, one as Buffer, depth + 1) } }
        }
        if (field.type === 'string' || field.type === 'bytes') {
          return { name, value: quoted(one as Buffer) }
        }
        const token = String(scalarOf(field, one, 'native'))
        return { name, value: target ? token : token.replace('Infinity', 'inf').toLowerCase() }
      })
    })
  }
  return bytes === undefined ? [] : decode(messageOf(symbols, of), bytes, 0)
}
