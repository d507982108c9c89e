/** The schemas in `http.schemas.directory`, with which records are read and written unframed. */

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { decodeText } from '../../base/text.ts'
import { ByteWriter } from '../../libraries/schemas/bytes.ts'
import { type ParsedSchema, parseFile } from '../../libraries/schemas/formats.ts'
import type { Framed } from '../../libraries/schemas/framing.ts'
import { fullNameIn } from '../../libraries/schemas/history.ts'
import { InvalidValueError } from '../../libraries/schemas/schema.ts'
import {
  type Decoded,
  isOnlyType,
  splitType,
  withType,
} from '../../libraries/schemas/topic-json.ts'

/** The message indexes that Protobuf without framing is taken to have. */
const FIRST_MESSAGE = Buffer.of(0)

export class SchemaFile {
  readonly name: string
  readonly format: 'avro' | 'protobuf'
  readonly #directory: string
  #parsed: { readonly schema: ParsedSchema } | { readonly error: unknown } | undefined

  static of(directory: string | null, subject: string): SchemaFile | undefined {
    const names = directory === null ? [] : [`${subject}.avsc`, `${subject}.proto`]
    const name = names.find((one) => existsSync(join(directory!, one)))
    return name === undefined ? undefined : new SchemaFile(directory!, name)
  }

  private constructor(directory: string, name: string) {
    this.name = name
    this.format = name.endsWith('.avsc') ? 'avro' : 'protobuf'
    this.#directory = directory
  }

  /** Throws if the file cannot be read or is not valid. */
  get schema(): ParsedSchema {
    const read = (name: string) => {
      const path = join(this.#directory, name)
      return existsSync(path) ? decodeText(readFileSync(path), name) : undefined
    }
    try {
      const format = this.format === 'avro' ? 'AVRO' : 'PROTOBUF'
      this.#parsed ??= { schema: parseFile(format, read(this.name) ?? '', read) }
    } catch (error) {
      this.#parsed = { error }
    }
    if ('error' in this.#parsed) throw this.#parsed.error
    return this.#parsed.schema
  }

  /** Skips the frame if one is given. Throws if the data does not fit the schema. */
  decode(bytes: Buffer, framed?: Framed): Decoded {
    const { schema } = this
    const payload =
      framed?.payload ?? (this.format === 'avro' ? bytes : Buffer.concat([FIRST_MESSAGE, bytes]))
    const type = schema.typeIn(payload)
    const data = schema.decode(payload, schema, { style: 'json', isUnframed: framed === undefined })
    return {
      data: framed === undefined || isOnlyType(schema, type) ? data : withType(type, data),
      type,
    }
  }

  /** Throws InvalidValueError. */
  encode(json: unknown): Buffer {
    const { schema } = this
    const { type, data } = splitType(json)
    if (type !== undefined && fullNameIn([{ schema }], type) !== schema.types[0]) {
      throw new InvalidValueError(
        `has the type ${type}, but a record without a schema ID is read as ${schema.types[0]}`,
      )
    }
    const output = new ByteWriter()
    schema.encode(output, data, { style: 'json', isUnframed: true })
    return output.finish().subarray(this.format === 'avro' ? 0 : FIRST_MESSAGE.length)
  }
}
