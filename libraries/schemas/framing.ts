/**
 * How a record names its schema, in Confluent's wire format. A zero byte is followed by an ID of
 * four bytes, and the byte 1 by a GUID. This is in front of the key or value, or else in a header.
 */
export const PARTS = ['key', 'value'] as const
export type Part = (typeof PARTS)[number]

/** An ID or a GUID. */
export type SchemaKey = number | string

export const ID_MAGIC = 0
export const ID_FRAME_BYTES = 5
const GUID_MAGIC = 1
const GUID_FRAME_BYTES = 17

export const HEADER_NAMES = { key: '__key_schema_id', value: '__value_schema_id' } as const

export interface Header {
  readonly key: string
  readonly value: Buffer | null
}

export interface Framed {
  readonly key: SchemaKey
  /** For Protobuf, this starts with the indexes of the message. */
  readonly payload: Buffer
  readonly isInHeader: boolean
}

export const guidText = (bytes: Buffer): string =>
  bytes.toString('hex', 0, 16).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')

/** Returns the schema that bytes[start, start + length) begins with, or undefined. */
export function schemaKeyAt(bytes: Buffer, start: number, length: number): SchemaKey | undefined {
  if (length >= ID_FRAME_BYTES && bytes[start] === ID_MAGIC) return bytes.readInt32BE(start + 1)
  const isGuid = length >= GUID_FRAME_BYTES && bytes[start] === GUID_MAGIC
  return isGuid ? guidText(bytes.subarray(start + 1)) : undefined
}

export const frameBytesOf = (key: SchemaKey): number =>
  typeof key === 'number' ? ID_FRAME_BYTES : GUID_FRAME_BYTES

/** Returns the header that names the schema. The last one takes precedence. */
export function schemaHeaderIn(part: Part, headers: readonly Header[]): Buffer | undefined {
  // This runs for every record, and V8 does not inline `findLast`.
  for (let at = headers.length - 1; at >= 0; at--) {
    if (headers[at]!.key === HEADER_NAMES[part]) return headers[at]!.value ?? undefined
  }
  return undefined
}

/** Returns undefined if the data names no schema. */
export function unframe(bytes: Buffer, part: Part, headers: readonly Header[]): Framed | undefined {
  const header = schemaHeaderIn(part, headers)
  const source = header ?? bytes
  const key = schemaKeyAt(source, 0, source.length)
  if (key === undefined) return undefined
  const rest = source.subarray(frameBytesOf(key))
  if (header === undefined) return { key, payload: rest, isInHeader: false }
  return {
    key,
    payload: rest.length === 0 ? bytes : Buffer.concat([rest, bytes]),
    isInHeader: true,
  }
}
