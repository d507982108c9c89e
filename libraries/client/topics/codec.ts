/** Codecs (serdes) for keys and values, and types that reject what JSON cannot represent. */

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { UserError } from '../../../base/errors.ts'
import { utf8At } from '../../../base/utf8.ts'
import {
  JOB,
  type JsonForm,
  KEPT,
  KEY,
  parseExactJson,
  printExactJson,
  STORED,
  sortedJson,
  VALUE,
} from './exact-json.ts'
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
  for (let isReported = false; isWanted();) {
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
  : T extends string | number | bigint | boolean | null
    ? T
    : T extends NotInJson
      ? never
      : { [P in keyof T]: Jsonable<Exclude<T[P], undefined>> | Extract<T[P], undefined> }

type NotInJson =
  | undefined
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
  : [error: 'JSON cannot represent this type (such as a Date, Map or Set); use a custom codec']

/** Makes the codec argument mandatory if JSON does not preserve all of T. */
export type NeedsCodec<T> = [T] extends [Jsonable<T>] ? [codec?: Codec<T>] : [codec: Codec<T>]

/**
 * Decodes the value in bytes[start, end), and throws like `decode`. Codecs that use the built-in
 * JSON or string decoder take a fast path that does not allocate a Buffer.
 */
export function decodeAt<T>(codec: Codec<T>, bytes: Buffer, start: number, end: number): T {
  const decode: unknown = codec.decode
  const form = readFormOf(decode)
  if (form !== undefined || decode === decodeString) {
    const text = utf8At(bytes, start, end)
    // U+FFFD may mean invalid UTF-8, so leave that case to the codec.
    if (!text.includes('\ufffd')) return (form ? parseExactJson(text, form) : text) as T
  }
  return codec.decode(bytes.subarray(start, end))
}

/** Like `decodeAt`, but the result shares no memory with `bytes`. */
export function decodeCopyAt<T>(codec: Codec<T>, bytes: Buffer, start: number, end: number): T {
  if (codec.decode === decodeString || codec.decode === decodeJson)
    return decodeAt(codec, bytes, start, end)
  return codec.decode(
    validators.has(codec) ? bytes.subarray(start, end) : copyOf(bytes, start, end),
  )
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

/** Returns the text whose UTF-8 `encode` would return, if the codec is plain string or JSON. */
export function textToEncode<T>(codec: Codec<T>, value: T): string | undefined {
  if ((codec.encode as unknown) === encodeString) return checkedString(value)
  const form = writtenFormOf(codec.encode)
  return form && printExactJson(value, form)
}

/** Encodes a value in the stores' format, one character per byte. ASCII JSON needs no Buffer. */
export function encodeText<T>(codec: Codec<T>, value: T): string {
  const text = textToEncode(codec, value)
  if (text === undefined) return textOf(codec.encode(value))
  return isAscii(text) ? text : textOf(Buffer.from(text))
}

/** The inverse of `encodeText`. Throws like `decode`. */
export function decodeText<T>(codec: Codec<T>, text: string): T {
  const form = readFormOf(codec.decode)
  if ((form !== undefined || codec.decode === decodeString) && isAscii(text))
    return (form ? parseExactJson(text, form) : text) as T
  return codec.decode(bytesOf(text))
}

const NOT_ASCII = /[\u0080-\uffff]/
/** Above this length, a call into Node.js is faster than the pattern. */
const MATCHED_LENGTH_MAX = 64
const isAscii = (text: string): boolean =>
  text.length > MATCHED_LENGTH_MAX ? Buffer.byteLength(text) === text.length : !NOT_ASCII.test(text)
const decodeString = (bytes: Buffer): string => UTF8.decode(bytes)
const encodeString = (text: string): Buffer => Buffer.from(checkedString(text))
const encodeJson = (value: unknown): Buffer => Buffer.from(printExactJson(value, VALUE))
const encodeJob = (value: unknown): Buffer => Buffer.from(printExactJson(value, JOB))
const encodeKey = (value: unknown): Buffer => Buffer.from(printExactJson(value, KEY))
const encodeKept = (value: unknown): Buffer => Buffer.from(printExactJson(value, KEPT))
const encodeStored = (value: unknown): Buffer => Buffer.from(printExactJson(value, STORED))
// A row that a store has accepted stays readable, whatever its bytes are.
const decodeKept = (bytes: Buffer): unknown => parseExactJson(bytes.toString(), KEPT)
const decodeStored = (bytes: Buffer): unknown => parseExactJson(bytes.toString(), STORED)

function decodeJson(bytes: Buffer): unknown {
  const text = bytes.toString()
  return parseExactJson(text.includes('\ufffd') ? decodeString(bytes) : text, VALUE)
}

function readFormOf(decode: unknown): JsonForm | undefined {
  if (decode === decodeJson) return VALUE
  return decode === decodeStored ? STORED : decode === decodeKept ? KEPT : undefined
}

function writtenFormOf(encode: unknown): JsonForm | undefined {
  if (encode === encodeStored) return STORED
  if (encode === encodeKept) return KEPT
  return encode === encodeJson ? VALUE : encode === encodeKey ? KEY : undefined
}

/** The codec for UTF-8 strings. */
export const string: Codec<string> = {
  name: 'string',
  encode: encodeString,
  decode: decodeString,
}

/** Buffer.from would accept an array, and replace half of a surrogate pair. */
function checkedString(text: unknown): string {
  if (typeof text !== 'string')
    throw new TypeError(`the string codec needs a string, not ${typeof text}`)
  if (text.isWellFormed()) return text
  throw new TypeError('the string has a lone surrogate, which UTF-8 lacks; use toWellFormed()')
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

/**
 * Returns a JSON codec. Decoded values are assumed to be of type T and are not validated. An
 * integer beyond 2^53 is a bigint.
 */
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
  const decode = (bytes: Buffer) => validate(decodeJson(bytes))
  const codec: Codec<T> = { name: 'json', encode: checkedEncoder(VALUE, validate), decode }
  validators.set(codec, validate)
  return codec
}

const validators = new WeakMap<object, (value: unknown) => unknown>()

function checkedEncoder(form: JsonForm, validate: (value: unknown) => unknown) {
  return (value: unknown): Buffer => {
    const text = printExactJson(value, form)
    validate(parseExactJson(text, form))
    return Buffer.from(text)
  }
}

/** The codec of computed JSON in stores and repartition topics. It keeps every number's type. */
export const storedJson: Codec<unknown> = {
  name: 'json',
  encode: encodeStored,
  decode: decodeStored,
}

/** Like `storedJson`, but it reads the bytes of a topic as `json()` does. */
export const keptJson: Codec<unknown> = { name: 'json', encode: encodeKept, decode: decodeKept }

/** Whether a codec is JSON without a schema, so that decoding changes no value. */
export const isPlainJson = ({ decode }: Codec<unknown>): boolean => readFormOf(decode) !== undefined

const isBareJson = ({ encode, decode }: Codec<unknown>): boolean =>
  (encode === encodeJson || encode === encodeKey) && decode === decodeJson

/** Returns the variant of a codec for keys. */
export function keyCodecOf<T>(codec: Codec<T>): Codec<T> {
  if (codec.encode === encodeJson) return { ...codec, encode: encodeKey }
  const validate = validators.get(codec)
  return validate === undefined ? codec : { ...codec, encode: checkedEncoder(KEY, validate) }
}

/** Returns the variant of a codec for jobs, which keeps a large number from becoming a bigint. */
export function jobCodecOf<T>(codec: Codec<T>): Codec<T> {
  if (codec.encode === encodeJson) return { ...codec, encode: encodeJob }
  const validate = validators.get(codec)
  return validate === undefined ? codec : { ...codec, encode: checkedEncoder(JOB, validate) }
}

/** Returns the variant of a codec for the values in stores and repartition topics. */
export function storedCodecOf<T>(codec: Codec<T>): Codec<T> {
  if (isBareJson(codec)) return storedJson as Codec<T>
  const validate = validators.get(codec)
  if (validate === undefined) return codec
  const decode = (bytes: Buffer) => validate(decodeStored(bytes)) as T
  return { ...codec, encode: checkedEncoder(STORED, validate), decode }
}

/**
 * Returns the codec with which a topic's values are kept in stores and repartition topics. Reading
 * them back applies a schema again, so `encode` throws UserError if that would change a value.
 */
export function keptValueOf<T>(topic: { name: string; value: Codec<T> }): Codec<T> {
  if (isBareJson(topic.value)) return keptJson as Codec<T>
  const validate = validators.get(topic.value)
  if (validate === undefined) return topic.value
  return {
    name: 'json',
    decode: (bytes) => validate(decodeKept(bytes)) as T,
    encode: (value) => {
      const text = printExactJson(value, KEPT)
      const again = printExactJson(validate(parseExactJson(text, KEPT)), KEPT)
      if (again === text || sortedJson(again, KEPT) === sortedJson(text, KEPT))
        return Buffer.from(text)
      throw new UserError(
        `the schema of ${topic.name} changes a value that it has already returned, so the value ` +
          'cannot be stored or repartitioned; transform it with map instead of in the schema',
      )
    },
  }
}
