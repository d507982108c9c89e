/** Decodes Protobuf, with a schema or by field numbers. */
import { isUtf8 } from 'node:buffer'
import protobuf, { type Field, type Type } from 'protobufjs'
import { ByteReader, finite, narrowed, shortestFloat } from './byte-reader.ts'

/** The wire types. */
const VARINT = 0
const FIXED_64 = 1
const SIZED = 2
const FIXED_32 = 5
const FIELD_NUMBER_MAX = 2 ** 29 - 1
const NESTING_MAX = 32

/** `path` selects a message by its position in the file, and then within each enclosing message. */
export type ProtobufDecoder = (bytes: Buffer, path: readonly number[]) => unknown

/** `readImport` returns the text of an imported file. Rejects if the schema is invalid. */
export async function protobufDecoder(
  text: string,
  readImport: (name: string) => Promise<string>,
): Promise<ProtobufDecoder> {
  const root = new protobuf.Root()
  const imported = new Set<string>()
  const add = async (source: string): Promise<void> => {
    for (const name of protobuf.parse(source, root, { keepCase: true }).imports ?? []) {
      if (imported.has(name)) continue
      imported.add(name)
      const wellKnown = protobuf.common.get(name)?.nested
      if (wellKnown === undefined) await add(await readImport(name))
      else root.addJSON(wellKnown)
    }
  }
  // The file's own messages are the first that are added to its package.
  const { package: packageName } = protobuf.parse(text)
  await add(text)
  root.resolveAll()
  const scope = packageName === undefined ? root : root.define(packageName)
  return (bytes, path) => {
    let found: protobuf.NamespaceBase | undefined = scope
    for (const index of path) {
      found = found?.nestedArray.filter((one): one is Type => one instanceof protobuf.Type)[index]
    }
    if (!(found instanceof protobuf.Type)) throw new Error(`the schema has no message ${path}`)
    return dataOf(found, found.decode(bytes))
  }
}

/** Includes the default of each absent scalar that has no presence, so that filters can find it. */
function dataOf(type: Type, message: object): object {
  const entries = type.fieldsArray.flatMap((field): [string, unknown][] => {
    const value = (message as Record<string, unknown>)[field.name]
    const convert = (one: unknown) => fieldValue(field, one)
    if (field.map) {
      const pairs = Object.entries(value ?? {}).map(([key, one]) => {
        return [mapKeyOf(field, key), convert(one)]
      })
      return [[field.name, Object.fromEntries(pairs)]]
    }
    if (field.repeated) return [[field.name, (value as unknown[]).map(convert)]]
    const hasPresence = field.partOf !== null || field.resolvedType instanceof protobuf.Type
    if (hasPresence && !Object.hasOwn(message, field.name)) return []
    return [[field.name, convert(value)]]
  })
  return Object.fromEntries(entries)
}

/** The library stores a 64-bit map key as eight characters, one for each byte. */
function mapKeyOf(field: Field, key: string): string {
  const { keyType } = field as unknown as protobuf.MapField
  if (!keyType.endsWith('64') || key.length !== 8) return key
  return String(protobuf.util.longFromHash(key, /^(uint|fixed)/.test(keyType)))
}

function fieldValue({ resolvedType, type }: Field, value: unknown): unknown {
  if (resolvedType instanceof protobuf.Type) return value && dataOf(resolvedType, value as object)
  if (resolvedType instanceof protobuf.Enum) return resolvedType.valuesById[Number(value)] ?? value
  if (type.endsWith('64')) return narrowed(BigInt(String(value)))
  if (type === 'float') return finite(shortestFloat(value as number))
  if (type === 'bytes') return Buffer.from(value as Uint8Array).toString('base64')
  return typeof value === 'number' ? finite(value) : value
}

/** Decodes a message without its schema. A repeated field number becomes a list. */
export function fieldsOf(bytes: Buffer, depth = 0): Record<string, unknown> {
  const reader = new ByteReader(bytes)
  const fields = new Map<number, unknown[]>()
  while (reader.leftBytes > 0) {
    const tag = reader.varint()
    const number = Number(tag >> 3n)
    if (number < 1 || number > FIELD_NUMBER_MAX) throw new Error(`${number} is not a field number`)
    if (!fields.has(number)) fields.set(number, [])
    fields.get(number)!.push(unknownValue(reader, Number(tag & 7n), depth))
  }
  return Object.fromEntries(
    [...fields].map(([number, values]) => [number, values.length === 1 ? values[0] : values]),
  )
}

function unknownValue(reader: ByteReader, wireType: number, depth: number): unknown {
  if (wireType === VARINT) return narrowed(BigInt.asIntN(64, reader.varint()))
  if (wireType === FIXED_64) return narrowed(reader.take(8).readBigUInt64LE())
  if (wireType === FIXED_32) return reader.take(4).readUInt32LE()
  if (wireType !== SIZED) throw new Error(`wire type ${wireType} is not supported`)
  const bytes = reader.take(Number(reader.varint()))
  if (isUtf8(bytes) && !bytes.some((byte) => byte < 0x20)) return bytes.toString()
  try {
    if (depth < NESTING_MAX) return fieldsOf(bytes, depth + 1)
  } catch {
    // The bytes are not a nested message.
  }
  return bytes.toString(isUtf8(bytes) ? 'utf8' : 'base64')
}
