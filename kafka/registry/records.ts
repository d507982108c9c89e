/**
 * The records of `__schema_registry`. A key is a JSON array, which has only one encoding, so that
 * compaction recognizes equal keys. A value is JSON too, and may gain fields.
 */

import { WireError } from '../../base/wire/reader.ts'
import { SCHEMA_REGISTRY_TOPIC } from '../../base/wire/topic-names.ts'
import type { Metadata } from '../../libraries/schemas/rest-types.ts'
import type { Format, Reference } from '../../libraries/schemas/schema.ts'
import type { InternalTopic } from '../coordinator/coordinator.ts'
import type { RecordCodec } from '../coordinator/shard.ts'

export const REGISTRY_TOPIC: InternalTopic = {
  name: SCHEMA_REGISTRY_TOPIC,
  settings: {
    replicas: 'schema.registry.topic.replication.factor',
    segmentBytes: 'schema.registry.topic.segment.bytes',
  },
  maxMessageBytes: 4 * 1024 * 1024,
  hasNoTable: true,
  // A controller that does not know the registry would create the topic without checking that all
  // nodes support it. Such a controller does not know this setting either, and rejects the request.
  configs: [{ name: 'confluent.value.schema.validation', value: 'false' }],
  keyOf: (key) => key,
}

/** The subject of the global configuration and mode. */
export const GLOBAL = ''

export const LEVELS = [
  'NONE',
  'BACKWARD',
  'BACKWARD_TRANSITIVE',
  'FORWARD',
  'FORWARD_TRANSITIVE',
  'FULL',
  'FULL_TRANSITIVE',
] as const
export type Level = (typeof LEVELS)[number]

export const MODES = ['READWRITE', 'READONLY', 'READONLY_OVERRIDE', 'IMPORT'] as const
export type Mode = (typeof MODES)[number]

export const POLICIES = ['STRICT', 'LENIENT'] as const

export interface Config {
  readonly compatibilityPolicy?: (typeof POLICIES)[number]
  readonly compatibilityLevel?: Level
  readonly normalize?: boolean
  /** A metadata property. Only versions with the same value for it must be compatible. */
  readonly compatibilityGroup?: string
}

export interface Schema {
  readonly format: Format
  readonly text: string
  readonly references: readonly Reference[]
  readonly metadata: Metadata | undefined
  /** Covers the format, the canonical text and the references, so that replay parses nothing. */
  readonly hash: string
  /** The hash of the normalized schema. */
  readonly normalHash: string
  readonly guid: string
}

/** The record of a permanently deleted schema, which keeps its ID from being reused. */
export type Retired = Pick<Schema, 'hash'>

export interface VersionValue {
  readonly id: number
  readonly isDeleted: boolean
  readonly timeMs: number
  /** As in `VersionBody`. It is missing in the records of earlier releases. */
  readonly follows?: number | undefined
}

export type RegistryRecord =
  | { readonly key: readonly ['schema', id: number]; readonly value: Schema | Retired }
  | {
      readonly key: readonly ['version', subject: string, version: number]
      readonly value: VersionValue | null
    }
  | { readonly key: readonly ['config', subject: string]; readonly value: Config | null }
  | { readonly key: readonly ['mode', subject: string]; readonly value: Mode | null }

const TYPES: readonly unknown[] = ['schema', 'version', 'config', 'mode']

export const registryRecords: RecordCodec<RegistryRecord> = {
  encode: ({ key, value }) => ({
    key: Buffer.from(JSON.stringify(key)),
    value: value === null ? null : Buffer.from(JSON.stringify(value)),
  }),
  decode(keyBytes, valueBytes) {
    try {
      const key = JSON.parse(keyBytes.toString())
      if (!TYPES.includes(key[0])) return undefined
      const value = valueBytes && JSON.parse(valueBytes.toString())
      return key[0] === 'schema' && value === null ? undefined : { key, value }
    } catch {
      throw new WireError('the record is not JSON')
    }
  },
}
