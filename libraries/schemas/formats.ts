/** One interface for the three formats. Nothing here generates code or performs I/O. */
import { avroProblems } from './avro/compatibility.ts'
import { decodeAvro } from './avro/decode.ts'
import { encodeAvro } from './avro/encode.ts'
import { type AvroSchema, checkDefaults, parseAvro } from './avro/parse.ts'
import { printAvro } from './avro/print.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { jsonProblems } from './json/compatibility.ts'
import { JsonSchema } from './json/load.ts'
import { expectJson, parseJson, parseNative, printJson, printNative } from './json-text.ts'
import { protobufProblems } from './protobuf/compatibility.ts'
import { decodeProtobuf } from './protobuf/decode.ts'
import { descriptorOf } from './protobuf/descriptor.ts'
import { encodeProtobuf } from './protobuf/encode.ts'
import { loadProtobuf, type ProtobufSchema, withOptionTypes } from './protobuf/load.ts'
import { messageAt, messageNamed, splitIndexes, writeIndexes } from './protobuf/message-indexes.ts'
import { printProto } from './protobuf/print.ts'
import type { Message } from './protobuf/types.ts'
import {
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

export interface ValueOptions {
  readonly style: Style
  /**
   * The name of a Protobuf message. The default is the first in the file. Only the styles for
   * display read any message, because a program could not tell it from the one that it expects.
   */
  readonly message?: string | undefined
  readonly mapEntries?: MapEntries | undefined
}

export interface ParsedSchema {
  readonly format: Format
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
  /** Reads what follows the ID of `writer` as a value of this schema, which has its format. */
  decode(payload: Buffer, writer: ParsedSchema, options: ValueOptions): unknown
}

/** Throws InvalidSchemaError. */
export function parseSchema(source: SchemaSource): ParsedSchema {
  if (Buffer.byteLength(source.text) > SCHEMA_BYTES_MAX) {
    throw new InvalidSchemaError(`it is larger than ${SCHEMA_BYTES_MAX} bytes`)
  }
  if (source.text.trim() === '') throw new InvalidSchemaError('it is empty')
  if (source.format === 'AVRO') return new Avro(source)
  return source.format === 'JSON' ? new Json(source) : new Protobuf(source)
}

class Avro implements ParsedSchema {
  readonly format = 'AVRO'
  readonly #schema: AvroSchema
  readonly #shadowed: readonly string[]

  constructor({ text, imports, shadowed = [] }: SchemaSource) {
    this.#schema = parseAvro(text, imports)
    this.#shadowed = shadowed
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

  encode(output: ByteWriter, value: unknown, { style }: ValueOptions): void {
    const start = output.length
    encodeAvro(output, this.#schema.type, value, style)
    if (this.#schema.type.kind !== 'bytes') return
    const sized = new ByteReader(Buffer.from(output.finish().subarray(start)))
    output.length = start
    output.raw(sized.take(Number(sized.zigzag())))
  }

  decode(payload: Buffer, writer: Avro, { style }: ValueOptions): unknown {
    const { type } = writer.#schema
    return decodeAvro(
      type.kind === 'bytes' ? withSize(payload) : payload,
      type,
      this.#schema.type,
      style,
    )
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
  readonly #schema: JsonSchema

  constructor({ text, imports }: SchemaSource) {
    this.#schema = new JsonSchema(text, imports)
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
    if (style !== 'json') expectJson(value)
    this.#schema.check(JSON.parse(text))
    output.text(text, Buffer.byteLength(text))
  }

  /** A value for display is not validated, because it should be visible even if it is wrong. */
  decode(payload: Buffer, _writer: ParsedSchema, { style }: ValueOptions): unknown {
    const text = UTF8.decode(payload)
    if (style !== 'native') return parseJson(text)
    this.#schema.check(JSON.parse(text))
    return parseNative(text)
  }
}

const UTF8 = new TextDecoder('utf-8', { fatal: true })

class Protobuf implements ParsedSchema {
  readonly format = 'PROTOBUF'
  readonly #schema: ProtobufSchema

  constructor({ text, imports }: SchemaSource) {
    this.#schema = loadProtobuf(text, (path) => imports.find(({ name }) => name === path)?.text)
  }

  print(isNormalized: boolean): string {
    return printProto(this.#schema.file, isNormalized ? this.#schema.symbols : undefined)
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

  encode(output: ByteWriter, value: unknown, { style, message, mapEntries }: ValueOptions): void {
    const { file } = this.#schema
    writeIndexes(output, file, message, mapEntries)
    encodeProtobuf(output, messageNamed(file, message), value, style)
  }

  decode(payload: Buffer, writer: Protobuf, { style, message, mapEntries }: ValueOptions): unknown {
    const { indexes, bytes } = splitIndexes(payload)
    const { file, symbols } = this.#schema
    const written = messageAt(writer.#schema.file, indexes, mapEntries)
    const { fullName } = written
    const type = symbols.types.get(fullName) as Message | undefined
    const isAny = message === undefined && style !== 'native'
    const wanted = isAny ? type : messageNamed(file, message)
    if (type?.kind !== 'message' || type !== wanted) {
      throw new Error(
        `it is a message ${fullName}, which the codec reads only if its schema has that message ` +
          'and the option "message" names it',
      )
    }
    return decodeProtobuf(bytes, type, style, written)
  }
}
