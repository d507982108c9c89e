/** The options of the codecs of `odradek/schemas`. */
import type { Reference } from './schema.ts'

export interface CodecOptions {
  /** A name such as `orders-value`. Without it, `topic` or `strategy` is needed. */
  readonly subject?: string | undefined
  readonly topic?: string | undefined
  /** How the subject is named. The record name comes from `schema`, or from `message`. */
  readonly strategy?:
    | 'TopicNameStrategy'
    | 'RecordNameStrategy'
    | 'TopicRecordNameStrategy'
    | undefined
  /** Whether the codec is for keys. The default is true if the subject ends in `-key`. */
  readonly isKey?: boolean | undefined
  /** The schema of the program's values. Either this or `version` is required. */
  readonly schema?: string | object | undefined
  /** The version of the subject to use as `schema`. */
  readonly version?: number | undefined
  readonly references?: readonly Reference[] | undefined
  /** Whether to register `schema`. A codec with an unregistered schema can only decode. */
  readonly register?: boolean | undefined
}

/** Names the schema for which a program was written. */
export type NamedSchema = { readonly schema: string | object } | { readonly version: number }

export interface ProtobufOptions extends CodecOptions {
  /** The type of the values. The default is the first message of the schema. */
  readonly message?: string | undefined
  /**
   * How the topic's serializers number a nested message that follows a map field. Confluent's
   * Python serializer counts the map's entry type, and its JavaScript serializer skips it. An error
   * asks for this option if a record could otherwise be taken for another message.
   */
  readonly mapEntries?: 'counted' | 'skipped' | undefined
}
