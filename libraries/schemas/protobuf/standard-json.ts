/**
 * The special forms that Protobuf's JSON mapping gives to well-known types. Each also has a plain
 * form, as an object of its fields, which the `stored` notation uses and the encoder accepts too.
 * An object is a plain Struct or Value only if it has the kinds of Value in snake case, because
 * `stringValue` is common in data such as OpenTelemetry's.
 *
 * Invariant: a value is shown in its special form only if that form is read back as the same value.
 */
import { isRecord, type JsonObject, numberOf } from '../json-text.ts'
import { InvalidValueError, mismatch, type Style, shown } from '../schema.ts'
import { durationNanos, isDate, isoTime, timeCount } from '../times.ts'
import { Typed } from '../typed.ts'
import { camelCase, type Field, type Message } from './types.ts'

const NANOS = 10n ** 9n
const STRUCT_PART = /^google\.protobuf\.(Struct(\.FieldsEntry)?|Value|ListValue)$/
const SPECIAL = /^google\.protobuf\.(Any|Timestamp|Duration|FieldMask|Struct|(?!Enum)\w*Value)$/
const VALUE_KIND = /^(null|number|string|bool|struct|list)_value$/

/** The messages within a Struct are converted together with the outermost one. */
export const isStructPart = ({ fullName }: Message): boolean => STRUCT_PART.test(fullName)

const specialName = ({ fullName }: Message) => SPECIAL.exec(fullName)?.[1]

export const hasSpecialForm = (message: Message): boolean => specialName(message) !== undefined

export const takesNull = ({ target, label }: Field): boolean =>
  label !== 'repeated' && /^google\.protobuf\.(Null)?Value$/.test(target?.fullName ?? '')

const hasOnly = (value: unknown, ...names: string[]): value is JsonObject =>
  isRecord(value) && Object.keys(value).every((name) => names.includes(name))

const mapValues = (object: unknown, convert: (value: never) => unknown) =>
  Object.fromEntries(
    Object.entries(object as object).map(([name, one]) => [name, convert(one as never)]),
  )

const snakeCase = (path: string) => path.replace(/[A-Z]/g, (one) => `_${one.toLowerCase()}`)

const typeNameIn = (url: unknown) => String(url).replace(/^.*\//, '')

function packedType({ file }: Message, url: unknown): Message | undefined {
  const type = file!.types!.get(typeNameIn(url))
  return type?.kind === 'message' ? type : undefined
}

/** `data` is the plain form. `unpack` decodes the contents of an Any. */
export function toStandardJson(
  message: Message,
  data: JsonObject,
  unpack: (type: Message, bytes: Buffer) => unknown,
): unknown {
  const name = specialName(message)
  switch (name) {
    case undefined:
      return data
    case 'Timestamp':
    case 'Duration': {
      const nanos = BigInt(data['seconds'] as number) * NANOS + BigInt(data['nanos'] as number)
      const size = nanos < 0n ? -nanos : nanos
      const fraction = String(size % NANOS).padStart(9, '0')
      const duration = `${nanos < 0n ? '-' : ''}${size / NANOS}.${fraction}s`
      const text =
        name === 'Duration'
          ? duration.replace(/\.?(000)+s$/, 's')
          : isoTime(nanos, 9)?.replace(/(000){1,2}Z$/, 'Z')
      return new Typed(text ?? data, data, {
        kind: name === 'Duration' ? 'duration' : 'instant',
        nanos,
      })
    }
    case 'FieldMask': {
      const paths = data['paths'] as string[]
      const isReversible = paths.every(
        (path) => /^[\w.]+$/.test(path) && snakeCase(camelCase(path)) === path,
      )
      return isReversible ? new Typed(paths.map(camelCase).join(), data) : data
    }
    case 'Any': {
      const type = packedType(message, data['type_url'])
      if (type === undefined) return data
      try {
        const inner = unpack(type, Buffer.from(data['value'] as string, 'base64')) as object
        return new Typed(
          { '@type': data['type_url'], ...(specialName(type) ? { value: inner } : inner) },
          data,
        )
      } catch {
        // The contents do not fit their type, but the message around them is valid.
        return data
      }
    }
    case 'Struct':
    case 'Value':
    case 'ListValue': {
      const faults: unknown[] = []
      const json = jsonOfValue(
        name === 'Value' ? data : { [name === 'Struct' ? 'structValue' : 'listValue']: data },
        faults,
      )
      return new Typed(faults.length > 0 || isPlainForm(name, json) ? plainOf(data) : json, data)
    }
    default:
      return new Typed(data['value'], data)
  }
}

/** Adds the values that JSON cannot represent, such as NaN, to `faults`. */
function jsonOfValue(value: JsonObject, faults: unknown[]): unknown {
  const inner = (one: JsonObject | Typed) => jsonOfValue(one instanceof Typed ? {} : one, faults)
  const [kind, content] = Object.entries(value)[0] ?? []
  if (kind === 'nullValue') return null
  if (kind === 'structValue') return mapValues((content as JsonObject)['fields'], inner)
  if (kind === 'listValue') return ((content as JsonObject)['values'] as JsonObject[]).map(inner)
  if (kind === undefined || content instanceof Typed) faults.push(value)
  return content
}

/** Spells the kinds of Value in snake case, which the `stored` notation does not. */
function plainOf(data: JsonObject | Typed): unknown {
  const [key, content] = (data instanceof Typed ? undefined : Object.entries(data)[0]) ?? []
  if (key === undefined) return {}
  if (key === 'fields') return { fields: mapValues(content, plainOf) }
  if (key === 'values') return { values: (content as JsonObject[]).map(plainOf) }
  return { [snakeCase(key)]: /^(struct|list)/.test(key) ? plainOf(content as JsonObject) : content }
}

function isPlainForm(name: string, value: unknown): boolean {
  const [key, content] =
    (isRecord(value) && Object.keys(value).length === 1 && Object.entries(value)[0]) || []
  if (name === 'Value') return VALUE_KIND.test(key ?? '')
  if (name === 'ListValue') return key === 'values'
  return (
    key === 'fields' &&
    isRecord(content) &&
    Object.values(content).every((one) => isPlainForm('Value', one))
  )
}

function valueOfJson(json: unknown): JsonObject {
  if (json === null) return { null_value: 0 }
  if (Array.isArray(json)) return { list_value: { values: json.map(valueOfJson) } }
  if (isRecord(json)) return { struct_value: { fields: mapValues(json, valueOfJson) } }
  if (numberOf(json) !== undefined) return { number_value: json }
  return typeof json === 'boolean' ? { bool_value: json } : { string_value: json }
}

/** Returns the plain form. `pack` encodes the contents of an Any. Throws InvalidValueError. */
export function fromStandardJson(
  message: Message,
  value: unknown,
  style: Style,
  pack: (type: Message, value: unknown) => Buffer,
): unknown {
  const name = specialName(message)
  if (name === 'Timestamp' && (typeof value === 'string' || isDate(value))) {
    const count = timeCount(value, 9)
    if (count === undefined) throw mismatch('a time such as 2026-01-31T12:00:00Z', value)
    const nanos = ((count % NANOS) + NANOS) % NANOS
    return { seconds: (count - nanos) / NANOS, nanos }
  }
  if (style === 'native' || name === undefined || name === 'Timestamp') return value
  switch (name) {
    case 'Duration': {
      if (typeof value !== 'string') return value
      const nanos = durationNanos(value)
      if (nanos === undefined) throw mismatch('a duration such as "1.5s"', value)
      return { seconds: nanos / NANOS, nanos: nanos % NANOS }
    }
    case 'FieldMask':
      return typeof value === 'string'
        ? { paths: value.split(',').filter(Boolean).map(snakeCase) }
        : value
    case 'Any': {
      if (!isRecord(value) || value['@type'] === undefined) return value
      const { '@type': url, ...inner } = value
      const type = packedType(message, url)
      if (type !== undefined)
        return { type_url: url, value: pack(type, specialName(type) ? inner['value'] : inner) }
      const advice = 'import its file, or give "type_url" and "value" in base64'
      throw new InvalidValueError(
        `has the type ${shown(typeNameIn(url))}, which the schema does not define; ${advice}`,
      )
    }
    case 'Struct':
      return isRecord(value) && !isPlainForm(name, value)
        ? { fields: mapValues(value, valueOfJson) }
        : value
    case 'ListValue':
      return Array.isArray(value) ? { values: value.map(valueOfJson) } : value
    case 'Value':
      return isPlainForm(name, value) ? value : valueOfJson(value)
    default:
      return hasOnly(value, 'value') ? value : { value }
  }
}
