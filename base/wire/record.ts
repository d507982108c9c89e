/**
 * Records of Kafka's internal topics, and embedded messages such as subscriptions and assignments.
 * Each is a schema preceded by one of these prefixes:
 *
 * - `version`: an int16 version (coordinator values, embedded messages, control records).
 * - `type`: an int16 type ID instead of a version (coordinator keys).
 * - `metadata`: uvarints for frame version 1, the type ID and the version (__cluster_metadata).
 */
import { assert } from '../assert.ts'
import { type Codec, compile } from './compile.ts'
import { Reader, WireError } from './reader.ts'
import type { Field, Infer, Struct, Written } from './schema.ts'
import { Writer } from './writer.ts'

export type RecordPrefix = 'version' | 'type' | 'metadata'

const METADATA_FRAME_VERSION = 1
const INT16_BYTES = 2

export interface RecordDefinition<S extends Struct> {
  readonly name: string
  /** The type ID. Required for the prefixes `type` and `metadata`. */
  readonly id?: number
  readonly prefix: RecordPrefix
  readonly versions: readonly [first: number, last: number]
  readonly flexibleSince?: number
  readonly schema: S & Field
}

export interface RecordType<S extends Struct = Struct> extends RecordDefinition<S> {
  /** The type ID, or -1 if the record has none. */
  readonly id: number
  /** Encodes a record with its prefix. `version` defaults to the latest. */
  encode(value: Written<S>, version?: number): Buffer
  /** Decodes a record with its prefix. Throws `WireError`, including for an unknown version. */
  decode(buffer: Buffer): Infer<S>
  /** Like `decode`, but returns undefined if the version is unknown or its prefix is truncated. */
  decodeKnown(buffer: Buffer): Infer<S> | undefined
}

/** Creates a record type from its definition. */
export function defineRecord<S extends Struct>(definition: RecordDefinition<S>): RecordType<S> {
  const { name, id = -1, prefix, versions, flexibleSince = Number.POSITIVE_INFINITY } = definition
  const codecs = new Map<number, Codec<Infer<S>, Written<S>>>()
  const codec = (version: number) => {
    let found = codecs.get(version)
    if (found === undefined) {
      found = compile(definition.schema, { version, isFlexible: version >= flexibleSince })
      codecs.set(version, found)
    }
    return found
  }
  const knows = (version: number) => version >= versions[0] && version <= versions[1]
  return {
    ...definition,
    id,
    encode(value, version = versions[1]) {
      const writer = new Writer()
      writePrefix(writer, prefix, id, version)
      codec(version).write(writer, value)
      return writer.finish()
    },
    decode(buffer) {
      const found = readPrefix(buffer, prefix)
      const version = prefix === 'type' ? versions[0] : found.version
      if (prefix !== 'version' && found.id !== id) {
        throw new WireError(`${name}: unexpected record type ${found.id}`)
      }
      if (!knows(version)) throw new WireError(`${name}: unsupported version ${version}`)
      return codec(version).decode(buffer, found.position)
    },
    decodeKnown(buffer) {
      assert(prefix === 'version', 'the prefix contains only a version')
      if (buffer.length < INT16_BYTES) return undefined
      const version = buffer.readInt16BE(0)
      return knows(version) ? codec(version).decode(buffer, INT16_BYTES) : undefined
    },
  }
}

function writePrefix(writer: Writer, prefix: RecordPrefix, id: number, version: number): void {
  if (prefix === 'metadata') {
    writer.uvarint(METADATA_FRAME_VERSION)
    writer.uvarint(id)
    writer.uvarint(version)
  } else writer.int16(prefix === 'type' ? id : version)
}

export interface ReadPrefix {
  /** The type ID. It is -1 for the prefix `version` and for an unknown frame version. */
  readonly id: number
  /** The record version, or -1 for the prefix `type`. */
  readonly version: number
  /** The position of the record after the prefix. */
  readonly position: number
}

/** Reads a record's prefix, so that the caller can select its type. Throws `WireError`. */
export function readPrefix(buffer: Buffer, prefix: RecordPrefix): ReadPrefix {
  if (prefix !== 'metadata') {
    if (buffer.length < INT16_BYTES)
      throw new WireError(`record of ${buffer.length} bytes is too short`)
    const first = buffer.readInt16BE(0)
    const isType = prefix === 'type'
    return { id: isType ? first : -1, version: isType ? -1 : first, position: INT16_BYTES }
  }
  const reader = new Reader(buffer, 0, buffer.length)
  const isKnown = reader.uvarint() === METADATA_FRAME_VERSION
  const id = isKnown ? reader.uvarint() : -1
  const version = reader.uvarint()
  return { id, version, position: reader.position }
}
