/** Decodes one key, value or header value, as far as a filter or the display needs it. */
import { isUtf8 } from 'node:buffer'
import { parse } from 'lossless-json'
import type { JsonProjection } from '../../base/json-projection.ts'
import { unframe } from '../../libraries/schemas/framing.ts'
import { printJson } from '../../libraries/schemas/json-text.ts'
import { fieldsOf } from '../../libraries/schemas/protobuf/wire.ts'
import type { Decoded } from '../../libraries/schemas/topic-json.ts'
import type { Notation } from '../../libraries/schemas/typed.ts'
import type { Decoder, Payload, Reading } from '../api/records.ts'
import { exactNumber } from './filter-syntax.ts'
import type { View } from './jobs.ts'
import { type Schema, unframed } from './schemas.ts'

/** Larger payloads are shown as text or hex, because parsing them could exhaust the heap. */
const PARSED_BYTES_MAX = 4 * 1024 * 1024
export const LISTED_CHARACTERS_MAX = 2048
/**
 * JSON.parse is several times faster, and exact unless a number has this many digits. V8 searches
 * five times faster for repeated classes than for one with a quantifier.
 */
const LONG_NUMBER = new RegExp('\\d'.repeat(16))
const BINARY = 'The data is binary, and has no schema'
const JSON_ESCAPE = /\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt])/g

/** Many JSON writers escape letters such as `é`, which users still search for as letters. */
export const unescaped = (text: string): string =>
  text.includes('\\') ? text.replace(JSON_ESCAPE, (one) => JSON.parse(`"${one}"`)) : text

const parseExactly = (text: string): unknown =>
  LONG_NUMBER.test(text) ? parse(text) : JSON.parse(text)

/** Reads bytes as Kafka's Java serializers write a short, an integer or a long, or as a UUID. */
function readingOf(bytes: Buffer): Reading | undefined {
  switch (bytes.length) {
    case 2:
      return { type: 'int16', text: String(bytes.readInt16BE()) }
    case 4:
      return { type: 'int32', text: String(bytes.readInt32BE()) }
    case 8:
      return { type: 'int64', text: String(bytes.readBigInt64BE()) }
    case 16: {
      const text = bytes.toString('hex').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-')
      return { type: 'uuid', text }
    }
    default:
      return undefined
  }
}

const isControl = (byte: number) => byte < 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d

interface Structured extends Partial<Decoded> {
  readonly format: 'json' | 'avro' | 'protobuf' | 'integer' | 'uuid'
  readonly data: unknown
  readonly schema?: string
}

export class Content {
  readonly #bytes: Buffer
  readonly #decoder: Decoder
  readonly #schema: Schema | undefined
  readonly #projection: JsonProjection | undefined
  readonly notation: Notation
  /** Null if no schema applies or decoding failed. */
  #structured: Structured | null | undefined
  #json: { readonly data: unknown } | undefined
  #isKnownText = false
  #text: string | undefined
  #failure: string | undefined
  #parseFailure: string | undefined
  #error: string | undefined

  /** With a `projection`, `data` may lack the members of a JSON object that it does not need. */
  constructor(
    bytes: Buffer,
    decoder: Decoder,
    schema?: Schema,
    times?: View['times'],
    projection?: JsonProjection,
  ) {
    this.#projection = projection
    this.#bytes = bytes
    this.#decoder = decoder
    this.#schema = schema
    this.notation = times === 'iso' ? 'json' : 'stored'
  }

  /** The decoded data, or undefined if the bytes have no structure. */
  get data(): unknown {
    const structured = this.#decode()
    if (structured !== null) return structured.data
    this.#json ??= { data: this.#project() ?? this.#parseJson(false) }
    return this.#json.data
  }

  /** Whether a schema or a chosen decoder has produced `data`. */
  get isStructured(): boolean {
    return this.#decode() !== null
  }

  /** Whether a schema says which fields are numbers. */
  get hasTypes(): boolean {
    const structured = this.#decode()
    return structured?.schema !== undefined && structured.format !== 'json'
  }

  /** The text in which filters search. It includes any text that is embedded in binary data. */
  get searchText(): string {
    if (this.#text === undefined) {
      const structured = this.#decode()
      const encoding = this.#decoder === 'hex' ? 'hex' : 'utf8'
      if (structured === null) this.#text = this.#bytes.toString(encoding)
      else if (structured.format === 'uuid') this.#text = String(structured.data)
      else this.#text = printJson(structured.data, false, this.notation)
    }
    return this.#text
  }

  /** The bytes, if `searchText` is just their reading as UTF-8. */
  get plainBytes(): Buffer | undefined {
    return this.#decoder !== 'hex' && this.failure === undefined && this.#structured === null
      ? this.#bytes
      : undefined
  }

  /** Whether the bytes are displayed in hex. */
  get isBinary(): boolean {
    if (this.#isKnownText || this.#decode() !== null) return false
    return !isUtf8(this.#bytes) || this.#bytes.includes(0)
  }

  get hex(): string {
    return this.#bytes.toString('hex')
  }

  /** The probable meaning of bytes that have no schema and are not printable. */
  get reading(): Reading | undefined {
    const bytes = this.#bytes
    if (bytes.length > 16 || this.#decoder !== 'auto' || this.#decode() !== null) return undefined
    return bytes.some(isControl) || !isUtf8(bytes) ? readingOf(bytes) : undefined
  }

  /** The integer that the bytes would be, unless a schema or a chosen decoder rules that out. */
  get integer(): number | bigint | undefined {
    if (this.#decoder !== 'auto' || this.#bytes.length > 8 || this.#decode() !== null)
      return undefined
    const reading = readingOf(this.#bytes)
    return reading && exactNumber(reading.text)
  }

  /** Why the schema or the chosen decoder could not be applied, so that its text is unknown. */
  get failure(): string | undefined {
    this.#decode()
    return this.#failure
  }

  /** Why the data may hold text that a search cannot see, as in gzip, UTF-16 or Latin-1. */
  get whyNoText(): string | undefined {
    const isChosen = this.#decoder === 'hex' || this.#decoder === 'text'
    return this.failure ?? (!isChosen && this.isBinary ? BINARY : undefined)
  }

  /** Why the fields are unknown. Undefined if they are known, or if plain text has none. */
  get whyNoFields(): string | undefined {
    if (this.data !== undefined) return undefined
    if (this.failure !== undefined) return this.failure
    if (this.isBinary || this.reading !== undefined || this.#decoder === 'hex') return BINARY
    if (!/^\s*[{[]/.test(this.searchText)) return undefined
    return this.#parseFailure ?? 'The data is read as text'
  }

  /** A payload of more than `fullBytesMax` is truncated. Lists pass a negative number. */
  payload(fullBytesMax: number): Payload {
    const bytes = this.#bytes
    const isFull = bytes.length <= fullBytesMax
    const structured = this.#decode()
    const format = structured?.format ?? this.#plainFormat()
    const shownBytes = isFull ? bytes.length : LISTED_CHARACTERS_MAX
    const whole = format === 'hex' ? bytes.toString('hex', 0, shownBytes) : this.searchText
    const unknownSchema = format === 'hex' ? this.#unknownSchema() : undefined
    const isTruncated = !isFull && whole.length > LISTED_CHARACTERS_MAX
    return {
      format,
      // Do not cut a surrogate pair in half.
      text: isTruncated ? whole.slice(0, LISTED_CHARACTERS_MAX).replace(/\p{Cs}$/u, '') : whole,
      sizeBytes: bytes.length,
      isTruncated,
      reading: this.reading,
      schema: structured?.schema,
      type: structured?.type,
      subject: structured?.place?.subject,
      version: structured?.place?.version,
      unknownSchema,
      error: this.#failure ?? this.#error,
      bytes: isFull ? bytes.toString('base64') : undefined,
    }
  }

  /** Other binary data can start like a frame too, so searches still read these bytes. */
  #unknownSchema(): string | undefined {
    if (this.#decoder !== 'auto' || this.#schema !== undefined || this.reading) return undefined
    const key = unframe(this.#bytes, 'value', [])?.key
    if (key === undefined || Number(key) <= 0) return undefined
    this.#error ??= `The data starts with the schema ID ${key}, but no such schema was found`
    return String(key)
  }

  #plainFormat(): 'json' | 'text' | 'hex' {
    const decoder = this.#decoder
    if (decoder === 'hex') return 'hex'
    if (!isUtf8(this.#bytes)) {
      if (decoder === 'text' || decoder === 'json') this.#error ??= 'The bytes are not valid UTF-8'
      return 'hex'
    }
    if (this.#parseJson(true) !== undefined) return 'json'
    // Small binary integers are valid UTF-8, but text has no NUL.
    return decoder !== 'text' && this.#bytes.includes(0) ? 'hex' : 'text'
  }

  /** Returns undefined if only `#parseJson` can tell what the bytes are. */
  #project(): object | undefined {
    const bytes = this.#bytes
    const isParsed = this.#decoder !== 'hex' && this.#decoder !== 'text'
    if (!isParsed || bytes.length > PARSED_BYTES_MAX || !this.#projection?.read(bytes))
      return undefined
    this.#isKnownText = true
    try {
      return this.#projection.toObject(parseExactly)
    } catch {
      return undefined
    }
  }

  /** The strict parser also rejects duplicate keys, which a JSON viewer would hide. */
  #parseJson(isStrict: boolean): unknown {
    const decoder = this.#decoder
    if (decoder === 'hex' || decoder === 'text') return undefined
    try {
      this.#expectSmall()
      // .NET writes a byte order mark. Filters skip it, but the display shows it.
      const text = this.searchText.slice(!isStrict && this.searchText[0] === '\ufeff' ? 1 : 0)
      return isStrict ? parse(text) : parseExactly(text)
    } catch (error) {
      this.#parseFailure ??= `Not parsed as JSON: ${messageOf(error)}`
      if (decoder === 'json') this.#error ??= `Not valid JSON: ${messageOf(error)}`
      return undefined
    }
  }

  #decode(): Structured | null {
    if (this.#structured !== undefined) return this.#structured
    this.#structured = null
    const decoder = this.#decoder
    const schema = this.#schema
    const fits = schema !== undefined && (decoder === 'auto' || decoder === schema.format)
    try {
      if (fits) {
        this.#expectSmall()
        this.#structured = { format: schema.format, schema: schema.name, ...schema.decode() }
      } else if (decoder === 'protobuf') {
        this.#expectSmall()
        this.#structured = { format: 'protobuf', data: fieldsOf(unframed(this.#bytes)) }
      } else if (decoder === 'integer' || decoder === 'uuid') {
        this.#structured = { format: decoder, data: this.#readAs(decoder) }
      } else if (decoder === 'avro') this.#failure = 'No Avro schema is configured for this record'
    } catch (error) {
      this.#failure = `Failed to decode with ${fits ? schema.name : decoder}: ${messageOf(error)}`
    }
    return this.#structured
  }

  #readAs(decoder: 'integer' | 'uuid'): unknown {
    const reading = readingOf(this.#bytes)
    if (reading === undefined || (reading.type === 'uuid') !== (decoder === 'uuid')) {
      throw new Error(`it needs ${decoder === 'uuid' ? '16' : '2, 4 or 8'} bytes`)
    }
    return decoder === 'uuid' ? reading.text : exactNumber(reading.text)
  }

  #expectSmall(): void {
    if (this.#bytes.length > PARSED_BYTES_MAX) {
      throw new Error(`only up to ${PARSED_BYTES_MAX} bytes are parsed`)
    }
  }
}

const messageOf = (error: unknown): string =>
  (error instanceof Error ? error.message : String(error)).slice(0, 300)
