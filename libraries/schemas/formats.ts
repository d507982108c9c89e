/** One interface for the three formats. Nothing here performs I/O. */

import { hasDigits, withDigits } from '../client/topics/decimals.ts'
import { printExactJson, VALUE } from '../client/topics/exact-json.ts'
import { avroProblems } from './avro/compatibility.ts'
import { type AvroDecoder, avroDecoderOf } from './avro/decode.ts'
import { avroEncoderOf } from './avro/encode.ts'
import { avroInFormOf } from './avro/history.ts'
import { type AvroSchema, checkDefaults, parseAvro } from './avro/parse.ts'
import { printAvro } from './avro/print.ts'
import { avroTemplate } from './avro/template.ts'
import type { AvroEncoder } from './avro/trials.ts'
import type { AvroType } from './avro/types.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { jsonProblems } from './json/compatibility.ts'
import { JsonSchema, withNumbers } from './json/load.ts'
import { jsonTemplate } from './json/template.ts'
import {
  expectJson,
  type JsonObject,
  parseJson,
  parseNative,
  printJson,
  printNative,
} from './json-text.ts'
import { protobufProblems } from './protobuf/compatibility.ts'
import { MessageDecoder } from './protobuf/decode.ts'
import { descriptorOf } from './protobuf/descriptor.ts'
import { type Encode, encoderOf } from './protobuf/encode.ts'
import { MessageMerger } from './protobuf/history.ts'
import { scopesOf } from './protobuf/link.ts'
import { loadProtobuf, type ProtobufSchema, withOptionTypes } from './protobuf/load.ts'
import {
  isEntry,
  messageAt,
  messageNamed,
  readIndexes,
  writeIndexes,
} from './protobuf/message-indexes.ts'
import { printProto } from './protobuf/print.ts'
import { protobufTemplate } from './protobuf/template.ts'
import type { Message } from './protobuf/types.ts'
import {
  Differences,
  type Format,
  type Incompatibility,
  InvalidSchemaError,
  InvalidValueError,
  type MapEntries,
  type Roles,
  SCHEMA_BYTES_MAX,
  type SchemaSource,
  type Style,
} from './schema.ts'
import { avroValueType, jsonValueType, protobufValueType, type ValueType } from './value-type.ts'

export interface ValueOptions {
  readonly style: Style
  /**
   * The name of a Protobuf message. The default is the first in the file. Only the `json` style
   * reads any message, because a program could not tell it from the one that it expects.
   */
  readonly message?: string | undefined
  readonly mapEntries?: MapEntries | undefined
  /** The data does not come from one of Confluent's serializers. */
  readonly isUnframed?: boolean
}

export interface ParsedSchema {
  readonly format: Format
  /**
   * The record names of Confluent's subject name strategies: the full name of an Avro type, the
   * title of a JSON Schema, or the full names of the Protobuf messages, starting with the first.
   */
  readonly types: readonly string[]
  /** Returns the record name of what follows the schema ID. Throws InvalidSchemaError. */
  typeIn(payload: Buffer, mapEntries?: MapEntries): string | undefined
  /** Returns a value in the `json` style for a person to fill in. */
  template(type: string | undefined): unknown
  /** Describes the values of this version in the `json` style, and what `inFormOf` adds to them. */
  valueType(type: string | undefined): ValueType
  /**
   * Returns a schema that writes the bytes of this one, and whose values have the names and forms
   * of `earlier` wherever that has them. Use it only for `valueType` and `encode`.
   */
  inFormOf(earlier: ParsedSchema, differences?: Differences): ParsedSchema
  /** Returns the canonical text, which is the same for schemas that differ only in layout. */
  print(isNormalized: boolean): string
  /** Returns a Protobuf descriptor in base64, or an Avro schema with its references inlined. */
  serialize(): string
  /** Throws InvalidSchemaError for mistakes that are tolerated in a stored schema. */
  checkStrictly(): void
  /** Throws InvalidSchemaError if values cannot be encoded or decoded with these options. */
  checkUsable(options: ValueOptions): void
  /** `writer` must have the same format. */
  problemsReading(writer: ParsedSchema, roles: Roles): Incompatibility[]
  /** Writes what follows the schema ID in a record. Throws InvalidValueError. */
  encode(output: ByteWriter, value: unknown, options: ValueOptions): void
  /**
   * Reads what follows the ID of `writer` as a value of this schema, which has its format. The
   * bytes before `start` are ignored.
   */
  decode(payload: Buffer, writer: ParsedSchema, options: ValueOptions, start?: number): unknown
}

/** Throws InvalidSchemaError. */
export function parseSchema(source: SchemaSource): ParsedSchema {
  if (Buffer.byteLength(source.text) > SCHEMA_BYTES_MAX) {
    throw new InvalidSchemaError(`it is larger than ${SCHEMA_BYTES_MAX} bytes`)
  }
  if (source.text.trim() === '') throw new InvalidSchemaError('it is empty')
  const { format, text, imports, shadowed = [] } = source
  if (format === 'AVRO') return new Avro(parseAvro(text, imports), shadowed)
  if (format === 'JSON') return new Json(new JsonSchema(text, imports))
  return new Protobuf(loadProtobuf(text, (path) => imports.find(({ name }) => name === path)?.text))
}

/** Parses a file whose Protobuf imports are other files. Throws InvalidSchemaError. */
export function parseFile(
  format: Format,
  text: string,
  readImport: (path: string) => string | undefined,
): ParsedSchema {
  return format === 'PROTOBUF'
    ? new Protobuf(loadProtobuf(text, readImport))
    : parseSchema({ format, text, imports: [] })
}

/** Keeps a decoder for each writer and style, for as long as the writer is in use. */
class ByWriter<W extends object, T> {
  readonly #all = { native: new WeakMap<W, T>(), json: new WeakMap<W, T>() }
  /** Most programs meet only one writer. */
  #last: { readonly writer: W; readonly style: Style; readonly decoder: T } | undefined

  get(writer: W, style: Style): T | undefined {
    const last = this.#last
    return last?.writer === writer && last.style === style
      ? last.decoder
      : this.#all[style].get(writer)
  }

  set(writer: W, style: Style, decoder: T): T {
    this.#all[style].set(writer, decoder)
    this.#last = { writer, style, decoder }
    return decoder
  }
}

class Avro implements ParsedSchema {
  readonly format = 'AVRO'
  readonly types: readonly string[]
  readonly #schema: AvroSchema
  readonly #shadowed: readonly string[]
  /** The type of the values. */
  readonly #form: AvroType
  readonly #encoders: Partial<Record<Style, AvroEncoder>> = {}
  readonly #decoders = new ByWriter<Avro, AvroDecoder>()

  constructor(schema: AvroSchema, shadowed: readonly string[], form = schema.type) {
    this.#schema = schema
    this.#shadowed = shadowed
    this.#form = form
    this.types = 'name' in schema.type ? [schema.type.name] : []
  }

  typeIn(): string | undefined {
    return this.types[0]
  }

  template(): unknown {
    return avroTemplate(this.#schema.type)
  }

  valueType(): ValueType {
    return avroValueType(this.#form)
  }

  inFormOf(earlier: Avro, differences = new Differences()): Avro {
    return new Avro(
      this.#schema,
      this.#shadowed,
      avroInFormOf(this.#schema.type, earlier.#form, differences),
    )
  }

  print(isNormalized: boolean): string {
    return printAvro(this.#schema, isNormalized)
  }

  serialize(): string {
    return printAvro({ ...this.#schema, imported: new Set() }, false)
  }

  checkStrictly(): void {
    checkDefaults(this.#schema)
    const [name] = [...this.#shadowed, ...this.#schema.redefined]
    if (name === undefined) return
    const advice = 'make the schema and all of its references use the same version of that type'
    throw new InvalidSchemaError(`${name} has two different definitions; ${advice}`)
  }

  checkUsable(): void {}

  problemsReading(writer: Avro, roles: Roles): Incompatibility[] {
    return avroProblems(this.#schema.type, writer.#schema.type, roles)
  }

  encode(output: ByteWriter, value: unknown, { style, isUnframed }: ValueOptions): void {
    const start = output.length
    this.#encoders[style] ??= avroEncoderOf(this.#form, style)
    this.#encoders[style](output, value, 0)
    if (this.#schema.type.kind !== 'bytes' || isUnframed) return
    const sized = new ByteReader(Buffer.from(output.finish().subarray(start)))
    output.length = start
    output.raw(sized.take(Number(sized.zigzag())))
  }

  decode(payload: Buffer, writer: Avro, { style, isUnframed }: ValueOptions, start = 0): unknown {
    const { type } = writer.#schema
    const decode =
      this.#decoders.get(writer, style) ??
      this.#decoders.set(writer, style, avroDecoderOf(type, this.#schema.type, style))
    if (type.kind !== 'bytes' || isUnframed) return decode(payload, start)
    return decode(withSize(payload.subarray(start)), 0)
  }
}

/** Confluent's serializers write a value of the schema "bytes" without its size. */
function withSize(payload: Buffer): Buffer {
  const output = new ByteWriter()
  output.zigzag(payload.length)
  output.raw(payload)
  return output.finish()
}

class Json implements ParsedSchema {
  readonly format = 'JSON'
  readonly types: readonly string[]
  readonly #schema: JsonSchema

  constructor(schema: JsonSchema) {
    const { title } = schema.root as JsonObject
    this.types = typeof title === 'string' ? [title] : []
    this.#schema = schema
  }

  typeIn(): string | undefined {
    return this.types[0]
  }

  template(): unknown {
    return jsonTemplate(this.#schema, this.#schema.root) ?? {}
  }

  valueType(): ValueType {
    return jsonValueType(this.#schema)
  }

  /** A document has the same form in all versions. */
  inFormOf(): Json {
    return this
  }

  print(isNormalized: boolean): string {
    return printJson(this.#schema.exact, isNormalized)
  }

  serialize(): string {
    return this.print(false)
  }

  checkStrictly(): void {}

  checkUsable(): void {
    this.#schema.checkUsable()
  }

  problemsReading(writer: Json, roles: Roles): Incompatibility[] {
    return jsonProblems(this.#schema, writer.#schema, roles)
  }

  encode(output: ByteWriter, value: unknown, { style }: ValueOptions): void {
    const text = style === 'json' ? printJson(value) : printNative(value)
    if (text === undefined) throw new InvalidValueError('cannot be written as JSON')
    if (!this.#schema.acceptsPlain(value)) {
      if (style !== 'json') expectJson(value)
      const document = parseNative(text)
      if (!this.#schema.acceptsPlain(document)) this.#schema.check(document)
    }
    output.text(hasDigits(value) && style === 'native' ? printExactJson(value, VALUE) : text)
  }

  /** A value for display is not validated, because it should be visible even if it is wrong. */
  decode(payload: Buffer, _writer: Json, { style }: ValueOptions, start = 0): unknown {
    let text = new ByteReader(payload, start).text(payload.length - start)
    // The slower decoder rejects invalid UTF-8, and skips a byte order mark.
    if (text.includes('\ufffd') || text.charCodeAt(0) === 0xfeff) {
      text = UTF8.decode(payload.subarray(start))
    }
    if (style !== 'native') return parseJson(text)
    const plain: unknown = JSON.parse(text)
    if (this.#schema.acceptsPlain(plain)) return withDigits(plain, text)
    const document = parseNative(text, plain)
    this.#schema.check(document)
    return withDigits(document === plain ? document : withNumbers(document, this.#schema), text)
  }
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })

/** What a choice of options and a message lead to, which is mostly the same for each record. */
interface Prepared<T> {
  readonly options: ValueOptions
  /** The message indexes as they are written. */
  readonly indexes: Buffer
  readonly coder: T
}

const areAlike = (a: ValueOptions, b: ValueOptions): boolean =>
  a.style === b.style && a.message === b.message && a.mapEntries === b.mapEntries

function hasAt(bytes: Buffer, start: number, part: Buffer): boolean {
  let at = 0
  while (at < part.length && bytes[start + at] === part[at]) at++
  return at === part.length
}

class Protobuf implements ParsedSchema {
  readonly format = 'PROTOBUF'
  readonly types: readonly string[]
  readonly #schema: ProtobufSchema
  /** The type of the values of each message, by its full name. */
  readonly #forms: ReadonlyMap<string, Message>
  #lastEncoder: Prepared<Encode> | undefined
  readonly #lastDecoders = new ByWriter<Protobuf, Prepared<MessageDecoder>>()

  constructor(schema: ProtobufSchema, forms?: ReadonlyMap<string, Message>) {
    const [, ...scopes] = scopesOf(schema.file, '')
    const messages = scopes.map(([one]) => one as Message).filter((one) => !isEntry(one))
    this.types = messages.map(({ fullName }) => fullName)
    this.#schema = schema
    this.#forms = forms ?? new Map(messages.map((one) => [one.fullName, one]))
  }

  typeIn(payload: Buffer, mapEntries?: MapEntries): string {
    return messageAt(this.#schema.file, readIndexes(new ByteReader(payload)), mapEntries).fullName
  }

  template(type: string | undefined): unknown {
    return protobufTemplate(messageNamed(this.#schema.file, type))
  }

  valueType(type: string | undefined): ValueType {
    return protobufValueType(this.#forms.get(messageNamed(this.#schema.file, type).fullName)!)
  }

  inFormOf(earlier: Protobuf, differences = new Differences()): Protobuf {
    const merger = new MessageMerger(differences)
    const forms = new Map(earlier.#forms)
    for (const name of this.types) {
      const [own, old] = [this.#schema.symbols.types.get(name) as Message, forms.get(name)]
      forms.set(name, old === undefined ? own : merger.merge(own, old))
    }
    return new Protobuf(this.#schema, forms)
  }

  print(isNormalized: boolean): string {
    return printProto(this.#schema.file, isNormalized ? withOptionTypes(this.#schema) : undefined)
  }

  serialize(): string {
    const schema = this.#schema
    return descriptorOf(schema.file, withOptionTypes(schema), 'default').toString('base64')
  }

  checkStrictly(): void {}

  checkUsable({ message, mapEntries }: ValueOptions): void {
    writeIndexes(new ByteWriter(), this.#schema.file, message, mapEntries)
  }

  problemsReading(writer: Protobuf, roles: Roles): Incompatibility[] {
    return protobufProblems(this.#schema.file, writer.#schema.file, roles)
  }

  encode(output: ByteWriter, value: unknown, options: ValueOptions): void {
    if (this.#lastEncoder === undefined || !areAlike(this.#lastEncoder.options, options)) {
      this.#lastEncoder = this.#prepareEncoder({ ...options })
    }
    const { indexes, coder } = this.#lastEncoder
    for (let at = 0; at < indexes.length; at++) output.byte(indexes[at]!)
    coder(output, value, 0)
  }

  decode(payload: Buffer, writer: Protobuf, options: ValueOptions, start = 0): unknown {
    let last = this.#lastDecoders.get(writer, options.style)
    if (
      last === undefined ||
      !areAlike(last.options, options) ||
      !hasAt(payload, start, last.indexes)
    ) {
      last = this.#prepareDecoder(payload.subarray(start), writer, { ...options })
      this.#lastDecoders.set(writer, options.style, last)
    }
    return last.coder.decode(payload, start + last.indexes.length, 0)
  }

  #prepareEncoder(options: ValueOptions): Prepared<Encode> {
    const { file } = this.#schema
    const output = new ByteWriter()
    writeIndexes(output, file, options.message, options.mapEntries)
    const type = this.#forms.get(messageNamed(file, options.message).fullName)!
    return { options, indexes: output.finish(), coder: encoderOf(type, options.style) }
  }

  #prepareDecoder(
    payload: Buffer,
    writer: Protobuf,
    options: ValueOptions,
  ): Prepared<MessageDecoder> {
    const { style, message, mapEntries } = options
    const input = new ByteReader(payload)
    const written = messageAt(writer.#schema.file, readIndexes(input), mapEntries)
    const { fullName } = written
    const type = this.#forms.get(fullName)
    const isAny = message === undefined && style !== 'native'
    const isWanted =
      isAny ||
      fullName === message ||
      fullName === messageNamed(this.#schema.file, message).fullName
    if (type === undefined || !isWanted) {
      throw new Error(
        `it is a message ${fullName}, which the codec reads only if its schema has that message ` +
          'and the option "message" names it',
      )
    }
    const indexes = Buffer.from(payload.subarray(0, input.offset))
    return { options, indexes, coder: MessageDecoder.of(type, style, written) }
  }
}
