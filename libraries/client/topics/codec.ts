/** Codecs (serdes) for keys and values, and types that reject what JSON cannot represent. */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { exactJsonOf, parseExactJson } from './exact-json.ts'
import { type StandardSchema, validatorOf } from './standard-schema.ts'

/** Serializes and deserializes keys or values, like a Kafka Streams Serde. */
export interface Codec<T> {
  /** The name used in error messages, such as 'json'. */
  readonly name: string
  encode(value: T): Uint8Array
  /** Throws if the bytes are not a valid encoding. */
  decode(bytes: Buffer): T
  /** Replaces `decode` in the codecs of `odradek/schemas`, and may throw NotReadyError. */
  decodeWithHeaders?(bytes: Buffer, headers: readonly CodecHeader[]): T
  /** Set in the codecs of `odradek/schemas`. */
  readonly framing?: {
    /** The schema ID that `encode` writes. */
    readonly id: number | undefined
    /** The name of the header that can name a record's schema instead. */
    readonly header: string
    /** Throws NotReadyError if decoding would, and is much faster. */
    prepare(bytes: Buffer, headers: readonly CodecHeader[]): void
  }
}

type CodecHeader = { readonly key: string; readonly value: Buffer | null }

/** A codec must load something first. The record is not at fault, and must be decoded again. */
export class NotReadyError extends Error {
  override readonly name = 'NotReadyError'
  /**
   * Resolves when it is time to try again, with the reason if the loading failed. Rejects if trying
   * again cannot help, which stops the consumer.
   */
  readonly attempt: Promise<string | undefined>
  /** Throws again unless the loading has finished. */
  readonly retry: () => void

  constructor(message: string, attempt: Promise<string | undefined>, retry = () => {}) {
    super(message)
    this.retry = retry
    this.attempt = attempt
  }
}

/**
 * Runs `decode` until its codec is ready. Resolves with undefined once `isWanted` returns false.
 * `report` is called for the first failure to load.
 */
export async function whenReady<T>(
  decode: () => T,
  isWanted: () => boolean,
  report: (reason: string) => void,
): Promise<{ readonly value: T } | undefined> {
  for (let isReported = false; isWanted(); ) {
    try {
      return { value: decode() }
    } catch (error) {
      if (!(error instanceof NotReadyError)) throw error
      const reason = await error.attempt
      if (reason !== undefined && !isReported) report(`waiting for the schema registry: ${reason}`)
      isReported ||= reason !== undefined
    }
  }
  return undefined
}

/** T after a JSON round trip, with `never` in place of the parts that JSON does not preserve. */
export type Jsonable<T> = unknown extends T
  ? T
  : T extends string | number | boolean | null
    ? T
    : T extends NotInJson
      ? never
      : { [P in keyof T]: Jsonable<Exclude<T[P], undefined>> | Extract<T[P], undefined> }

type NotInJson =
  | undefined
  | bigint
  | symbol
  | ((...args: never) => unknown)
  | Date
  | RegExp
  | ArrayBufferView
  | ReadonlyMap<unknown, unknown>
  | ReadonlySet<unknown>

/** Requires an impossible argument if T is not JSON-safe. Its type is the compiler's message. */
type OnlyJson<T> = [T] extends [Jsonable<T>]
  ? []
  : [error: 'JSON cannot represent this type (such as a Date, Map or bigint); use a custom codec']

/** Makes the codec argument mandatory if JSON does not preserve all of T. */
export type NeedsCodec<T> = [T] extends [Jsonable<T>] ? [codec?: Codec<T>] : [codec: Codec<T>]

/**
 * Decodes the value in bytes[start, end), and throws like `decode`. Codecs that use the built-in
 * JSON or string decoder take a fast path that does not allocate a Buffer.
 */
export function decodeAt<T>(codec: Codec<T>, bytes: Buffer, start: number, end: number): T {
  const decode: unknown = codec.decode
  if (decode === decodeJson) return JSON.parse(bytes.toString('utf8', start, end)) as T
  if (decode === decodeStored) return parseExactJson(bytes.toString('utf8', start, end)) as T
  if (decode === decodeString) {
    const text = bytes.toString('utf8', start, end)
    // U+FFFD may mean invalid UTF-8, so leave that case to the strict decoder.
    if (!text.includes('\ufffd')) return text as T
  }
  return codec.decode(bytes.subarray(start, end))
}

/**
 * Like `decodeAt`, but also throws for JSON that is not valid UTF-8. Streams and queues accept such
 * records with replacement characters, and their programs may depend on that. The result shares no
 * memory with `bytes`.
 */
export function decodeStrictlyAt<T>(codec: Codec<T>, bytes: Buffer, start: number, end: number): T {
  if (codec.decode === decodeString) return decodeAt(codec, bytes, start, end)
  const validate = codec.decode === decodeJson ? undefined : validators.get(codec)
  if (codec.decode !== decodeJson && validate === undefined)
    return codec.decode(copyOf(bytes, start, end))
  const value: unknown = JSON.parse(decodeAt(string, bytes, start, end))
  return (validate === undefined ? value : validate(value)) as T
}

/** Up to this size, a loop is faster than a call of `Buffer.copy`. */
const LOOP_BYTES_MAX = 64

export function copyOf(bytes: Buffer, start: number, end: number): Buffer {
  const copy = Buffer.allocUnsafe(end - start)
  if (end - start > LOOP_BYTES_MAX) bytes.copy(copy, 0, start, end)
  else for (let at = start; at < end; at++) copy[at - start] = bytes[at]!
  return copy
}

/** Returns the memory that a typed array or a DataView covers, without copying it. */
export function bytesOfView(view: ArrayBufferView): Uint8Array {
  return view instanceof Uint8Array
    ? view
    : Buffer.from(view.buffer, view.byteOffset, view.byteLength)
}

/** Encodes a value in the stores' format, one character per byte. ASCII JSON needs no Buffer. */
export function encodeText<T>(codec: Codec<T>, value: T): string {
  const isStored = codec.encode === encodeStored
  if (!isStored && codec.encode !== encodeJson) return textOf(codec.encode(value))
  const text = isStored ? storedJsonOf(value) : jsonOf(value)
  return NOT_ASCII.test(text) ? textOf(Buffer.from(text)) : text
}

/** The inverse of `encodeText`. Throws like `decode`. */
export function decodeText<T>(codec: Codec<T>, text: string): T {
  if (codec.decode === decodeJson && !NOT_ASCII.test(text)) return JSON.parse(text) as T
  if (codec.decode === decodeStored && !NOT_ASCII.test(text)) return parseExactJson(text) as T
  return codec.decode(bytesOf(text))
}

function jsonOf(value: unknown): string {
  // Fast path for counts and sums: String() gives the same text as JSON.stringify().
  if (Number.isFinite(value)) return String(value)
  const text: string | undefined = JSON.stringify(value)
  if (text === undefined) throw new TypeError(`cannot encode ${String(value)} as JSON`)
  return text
}

const NOT_ASCII = /[\u0080-\uffff]/
const encodeJson = (value: unknown): Buffer => Buffer.from(jsonOf(value))
const decodeString = (bytes: Buffer): string => UTF8.decode(bytes)
const decodeJson = (bytes: Buffer): unknown => JSON.parse(bytes.toString())
const storedJsonOf = (value: unknown): string => exactJsonOf(value, jsonOf(value))
const encodeStored = (value: unknown): Buffer => Buffer.from(storedJsonOf(value))
const decodeStored = (bytes: Buffer): unknown => parseExactJson(bytes.toString())

/** The codec for UTF-8 strings. */
export const string: Codec<string> = {
  name: 'string',
  encode: (text) => Buffer.from(text),
  decode: decodeString,
}

/** The codec for raw bytes. In streams and queues, a value shares memory with other records. */
export const bytes: Codec<Buffer> = {
  name: 'bytes',
  encode: (value) => {
    if (ArrayBuffer.isView(value)) return bytesOfView(value)
    throw new TypeError(`the bytes codec needs a Buffer, not ${typeof value}`)
  },
  decode: (value) => value,
}

/** Throws on invalid UTF-8, where `toString` would insert a replacement character. */
const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Returns a JSON codec. Decoded values are assumed to be of type T and are not validated. */
export function json<T>(..._: OnlyJson<T>): Codec<T>
/**
 * Returns a JSON codec that validates with a Standard Schema, such as one of zod, valibot or
 * ArkType. It decodes to the schema's output, and encodes only values that it could decode.
 */
export function json<T>(schema: StandardSchema<T>): Codec<T>
export function json<T>(...[schema]: readonly unknown[]): Codec<T> {
  if (schema === undefined) {
    return { name: 'json', encode: encodeJson, decode: decodeJson as (bytes: Buffer) => T }
  }
  const validate = validatorOf<T>(schema)
  const codec: Codec<T> = {
    name: 'json',
    encode: (value) => {
      const text = jsonOf(value)
      validate(JSON.parse(text))
      return Buffer.from(text)
    },
    decode: (bytes) => validate(decodeJson(bytes)),
  }
  validators.set(codec, validate)
  return codec
}

const validators = new WeakMap<object, (value: unknown) => unknown>()

/** The codec of JSON in stores and repartition topics, which preserves Infinity and NaN. */
export const storedJson: Codec<unknown> = {
  name: 'json',
  encode: encodeStored,
  decode: decodeStored,
}

/** Whether a codec is JSON without a schema, so that decoding changes no value. */
export const isPlainJson = ({ decode }: Codec<unknown>): boolean =>
  decode === decodeJson || decode === decodeStored

/** Returns the variant of a codec for the values in stores and repartition topics. */
export function storedCodecOf<T>(codec: Codec<T>): Codec<T> {
  if (codec.encode === encodeJson && codec.decode === decodeJson) return storedJson as Codec<T>
  const validate = validators.get(codec)
  if (validate === undefined) return codec
  const decode = (bytes: Buffer) => validate(decodeStored(bytes)) as T
  const encode = (value: T) => {
    const bytes = encodeStored(value)
    decode(bytes)
    return bytes
  }
  return { ...codec, encode, decode }
}

/**
 * Returns the codec with which a topic's values are kept in stores and repartition topics. Reading
 * them back applies a schema again, so `encode` throws UserError if that would change a value.
 */
export function keptValueOf<T>(topic: { name: string; value: Codec<T> }): Codec<T> {
  const validate = validators.get(topic.value)
  const kept = storedCodecOf(topic.value)
  if (validate === undefined) return kept
  return {
    ...kept,
    encode: (value) => {
      const text = storedJsonOf(value)
      const again = validate(parseExactJson(text))
      const isSame = storedJsonOf(again) === text || sortedJsonOf(again) === sortedJsonOf(value)
      if (isSame) return Buffer.from(text)
      throw new UserError(
        `the schema of ${topic.name} changes a value that it has already returned, so the value ` +
          'cannot be stored or repartitioned; transform it with map instead of in the schema',
      )
    },
  }
}

function sortedJsonOf(value: unknown): string {
  return JSON.stringify(value, (_, one: unknown) => {
    if (typeof one !== 'object' || one === null || Array.isArray(one)) return one
    return Object.fromEntries(Object.entries(one).sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}
