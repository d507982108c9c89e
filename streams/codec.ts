/** How keys and values are written in a topic, and what JSON can't keep. */
import { bytesOf, textOf } from './partition.ts'

export interface Codec<T> {
  /** For messages: 'json'. */
  readonly name: string
  encode(value: T): Uint8Array
  /** Throws when the bytes are something else. */
  decode(bytes: Buffer): T
}

/** T as JSON gives it back, with `never` in place of what it does not keep. */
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

/** No argument, or one that nobody can give: its type is the message. */
type OnlyJson<T> = [T] extends [Jsonable<T>]
  ? []
  : [error: 'JSON does not keep all of this type (a Date, a Map, a bigint): give a codec of yours']

/** A codec has to be given where JSON would not keep all of T. */
export type NeedsCodec<T> = [T] extends [Jsonable<T>] ? [codec?: Codec<T>] : [codec: Codec<T>]

/**
 * The value in bytes[start, end). Throws as `decode` does. Most values need no buffer of their own:
 * those of the codecs here, unless somebody has made another one of them.
 */
export function decodeAt<T>(codec: Codec<T>, bytes: Buffer, start: number, end: number): T {
  const decode: unknown = codec.decode
  if (decode === decodeJson) return JSON.parse(bytes.toString('utf8', start, end)) as T
  if (decode === decodeString) {
    const text = bytes.toString('utf8', start, end)
    // It stands for what is no text, or is a part of it.
    if (!text.includes('\ufffd')) return text as T
  }
  return codec.decode(bytes.subarray(start, end))
}

/** A value as stores keep it, a character a byte. ASCII is that already, and needs no buffer. */
export function encodeText<T>(codec: Codec<T>, value: T): string {
  if (codec.encode !== encodeJson) return textOf(codec.encode(value))
  const text = jsonOf(value)
  return NOT_ASCII.test(text) ? textOf(Buffer.from(text)) : text
}

/** The way back. Throws as `decode` does. */
export function decodeText<T>(codec: Codec<T>, text: string): T {
  if (codec.decode === decodeJson && !NOT_ASCII.test(text)) return JSON.parse(text) as T
  return codec.decode(bytesOf(text))
}

function jsonOf(value: unknown): string {
  // Counts and sums: the same text, in a fraction of the time.
  if (Number.isFinite(value)) return String(value)
  const text: string | undefined = JSON.stringify(value)
  if (text === undefined) throw new TypeError(`JSON has no word for ${String(value)}`)
  return text
}

const NOT_ASCII = /[\u0080-\uffff]/
const encodeJson = (value: unknown): Buffer => Buffer.from(jsonOf(value))
const decodeString = (bytes: Buffer): string => UTF8.decode(bytes)
const decodeJson = (bytes: Buffer): unknown => JSON.parse(bytes.toString())

export const string: Codec<string> = {
  name: 'string',
  encode: (text) => Buffer.from(text),
  decode: decodeString,
}

/** Refuses what is no text, where `toString` would put a replacement character. */
const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Text in JSON. What is in a topic is believed to be a T: nothing checks it. */
export function json<T>(..._: OnlyJson<T>): Codec<T> {
  return {
    name: 'json',
    encode: encodeJson,
    decode: decodeJson as (bytes: Buffer) => T,
  }
}
