/**
 * The contents of the registry. Records are kept by key, and every index derives from single
 * records, so any compacted history replays to the same state.
 */
import { assert } from '../../base/assert.ts'
import type { Metadata } from '../../libraries/schemas/rest-types.ts'
import type { Reference } from '../../libraries/schemas/schema.ts'
import { guidOf } from './identity.ts'
import {
  type Config,
  GLOBAL,
  type Level,
  type Mode,
  type RegistryRecord,
  type Retired,
  type Schema,
  type VersionValue,
} from './records.ts'

export interface Version extends VersionValue {
  readonly subject: string
  readonly version: number
}

export interface StoredSchema extends Schema {
  readonly id: number
  readonly sizeBytes: number
}

/** Roughly the memory that a schema or a version takes, apart from its text. */
const OVERHEAD_BYTES = 400
const NONE: readonly never[] = []

export const sizeOf = ({ text, references, metadata }: Schema): number =>
  OVERHEAD_BYTES +
  text.length +
  (references.length === 0 && !metadata ? 0 : JSON.stringify([references, metadata]).length)

/** A multimap that needs no array for a key with one value. */
class Index<K, V extends number | Version> {
  readonly #values = new Map<K, V | V[]>()

  get(key: K): readonly V[] {
    const found = this.#values.get(key)
    return found === undefined ? NONE : Array.isArray(found) ? found : [found]
  }

  fill(source: Index<K, V>): void {
    for (const [key, found] of source.#values) {
      this.#values.set(key, Array.isArray(found) ? [...found] : found)
    }
  }

  add(key: K, value: V): void {
    const found = this.#values.get(key)
    if (Array.isArray(found)) found.push(value)
    else this.#values.set(key, found === undefined ? value : [found, value])
  }

  remove(key: K, value: V): void {
    const rest = this.get(key).filter((one) => one !== value)
    if (rest.length === 0) this.#values.delete(key)
    else this.#values.set(key, rest)
  }
}

const targetOf = ({ subject, version }: Omit<Reference, 'name'>) => `${version} ${subject}`

type KeyOf = (schema: Schema) => string

const byHash: KeyOf = ({ hash }) => hash
const byGuid: KeyOf = ({ guid }) => guid
const byUsualGuid: KeyOf = (schema) => (schema.metadata ? guidOf(schema) : schema.guid)

export class RegistryState {
  highestId = 0
  sizeBytes = 0
  schemaCount = 0
  /** Includes the soft-deleted versions. */
  versionCount = 0
  /** Increases with each record. */
  revision = 0
  readonly configs = new Map<string, Config>()
  readonly modes = new Map<string, Mode>()
  #keepsTexts = true
  readonly #schemas = new Map<number, StoredSchema | Retired>()
  /** The versions of each subject in ascending order, including the soft-deleted ones. */
  readonly #subjects = new Map<string, Version[]>()
  /** Each is built on first use. A copy never looks up a hash, and few clients use GUIDs. */
  readonly #ids = new Map<KeyOf, Index<string, number>>()
  readonly #users = new Index<number, Version>()
  readonly #referrers = new Index<string, number>()

  /** The approximate size of the configs and modes, which `sizeBytes` does not include. */
  get settingsBytes(): number {
    return OVERHEAD_BYTES * (this.configs.size + this.modes.size)
  }

  /** Returns an independent state that shares the schemas and versions, which never change. */
  toCopy(): RegistryState {
    assert(this.#keepsTexts, 'a copy needs the texts of all schemas')
    const copy = new RegistryState()
    const { highestId, sizeBytes, schemaCount, versionCount, revision } = this
    Object.assign(copy, { highestId, sizeBytes, schemaCount, versionCount, revision })
    for (const [subject, config] of this.configs) copy.configs.set(subject, config)
    for (const [subject, mode] of this.modes) copy.modes.set(subject, mode)
    for (const [id, schema] of this.#schemas) copy.#schemas.set(id, schema)
    for (const [subject, versions] of this.#subjects) copy.#subjects.set(subject, [...versions])
    copy.#users.fill(this.#users)
    copy.#referrers.fill(this.#referrers)
    return copy
  }

  replay({ key, value }: RegistryRecord): void {
    this.revision++
    if (key[0] === 'schema') this.#setSchema(key[1], value as Schema | Retired)
    else if (key[0] === 'version') this.#setVersion(key[1], key[2], value as VersionValue | null)
    else {
      const values: Map<string, unknown> = key[0] === 'config' ? this.configs : this.modes
      if (value === null) values.delete(key[1])
      else values.set(key[1], value)
    }
  }

  /** The active writer drops the texts of new schemas, which its node's copy reads from the log. */
  activate(): void {
    this.#keepsTexts = false
  }

  deactivate(): void {}

  #setSchema(id: number, value: Schema | Retired): void {
    // Mutation test: registry-forgets-deleted-id
    this.highestId = Math.max(this.highestId, id)
    this.#index(this.schema(id), 'remove')
    if ('text' in value) {
      const { format, hash, guid, metadata } = value
      // A spread here would make each object much larger, and slower to build.
      this.#schemas.set(id, {
        id,
        format,
        hash,
        guid,
        metadata,
        sizeBytes: sizeOf(value),
        text: this.#keepsTexts ? value.text : '',
        references: value.references.length === 0 ? NONE : value.references,
        normalHash: value.normalHash === hash ? hash : value.normalHash,
      })
    } else this.#schemas.set(id, value)
    this.#index(this.schema(id), 'add')
  }

  #index(schema: StoredSchema | undefined, change: 'add' | 'remove'): void {
    if (schema === undefined) return
    const { id } = schema
    this.sizeBytes += change === 'add' ? schema.sizeBytes : -schema.sizeBytes
    this.schemaCount += change === 'add' ? 1 : -1
    for (const [keyOf, index] of this.#ids) index[change](keyOf(schema), id)
    if (schema.references.length === 0) return
    for (const target of new Set(schema.references.map(targetOf)))
      this.#referrers[change](target, id)
  }

  #setVersion(name: string, version: number, value: VersionValue | null): void {
    const versions = this.#subjects.get(name) ?? []
    // All versions share one copy of the name.
    const subject = versions[0]?.subject ?? name
    const at = versions.findLastIndex((one) => one.version < version) + 1
    if (versions[at]?.version === version) {
      const [old] = versions.splice(at, 1)
      this.#users.remove(old!.id, old!)
      this.sizeBytes -= OVERHEAD_BYTES
      this.versionCount--
    }
    if (value !== null) {
      const { id, isDeleted, timeMs, follows } = value
      const added = { subject, version, id, isDeleted, timeMs, follows }
      versions.splice(at, 0, added)
      this.#users.add(id, added)
      this.sizeBytes += OVERHEAD_BYTES
      this.versionCount++
    }
    if (versions.length === 0) this.#subjects.delete(subject)
    else this.#subjects.set(subject, versions)
  }

  schema(id: number): StoredSchema | undefined {
    const found = this.#schemas.get(id)
    return found !== undefined && 'id' in found ? found : undefined
  }

  /** Also knows the schemas that were deleted permanently. */
  hashOf(id: number): string | undefined {
    return this.#schemas.get(id)?.hash
  }

  idsWithHash(hash: string): readonly number[] {
    return this.#idsBy(byHash).get(hash)
  }

  idsWithGuid(guid: string): readonly number[] {
    return this.#idsBy(byGuid).get(guid)
  }

  /**
   * Resolves the GUID of a record. A schema with metadata may be stored under another GUID than the
   * one that Confluent's registry computes, and is found by both. This needs the texts.
   */
  resolveGuid(guid: string): readonly number[] {
    const ids = this.idsWithGuid(guid)
    return ids.length > 0 ? ids : this.#idsBy(byUsualGuid).get(guid)
  }

  #idsBy(keyOf: KeyOf): Index<string, number> {
    let index = this.#ids.get(keyOf)
    if (index !== undefined) return index
    index = new Index()
    for (const schema of this.#schemas.values()) {
      if ('id' in schema) index.add(keyOf(schema), schema.id)
    }
    this.#ids.set(keyOf, index)
    return index
  }

  /** The versions that have this schema. */
  usersOf(id: number): readonly Version[] {
    return this.#users.get(id)
  }

  /** The IDs of the schemas that refer to a version. */
  referrersOf(version: Version): readonly number[] {
    return this.#referrers.get(targetOf(version))
  }

  get subjectCount(): number {
    return this.#subjects.size
  }

  subjects(): IterableIterator<string> {
    return this.#subjects.keys()
  }

  versions(subject: string, withDeleted = false): readonly Version[] {
    const all = this.#subjects.get(subject) ?? NONE
    return withDeleted ? all : all.filter(({ isDeleted }) => !isDeleted)
  }

  /** Also returns a soft-deleted version. */
  version(subject: string, version: number): Version | undefined {
    return this.#subjects.get(subject)?.findLast((one) => one.version === version)
  }

  /** The subject's configuration, completed by the global one. */
  configOf(subject: string): Config & { readonly compatibilityLevel: Level } {
    const { configs } = this
    return { compatibilityLevel: 'BACKWARD', ...configs.get(GLOBAL), ...configs.get(subject) }
  }

  modeOf(subject: string): Mode {
    const global = this.modes.get(GLOBAL) ?? 'READWRITE'
    return global === 'READONLY_OVERRIDE' ? global : (this.modes.get(subject) ?? global)
  }

  /** The versions that a new schema with this metadata must be compatible with, newest first. */
  predecessors(subject: string, metadata: Metadata | undefined): Version[] {
    const { compatibilityLevel: level, compatibilityGroup: group } = this.configOf(subject)
    // As in Confluent's registry, a version without metadata is in the group of the one before it.
    let current: string | undefined
    const groupOf = (one: Metadata | undefined) => {
      if (group && one !== undefined) current = one.properties?.[group]
      return current
    }
    const all = this.versions(subject)
    const groups = all.map(({ id }) => groupOf(this.schema(id)?.metadata))
    const wanted = groupOf(metadata)
    const versions = all.filter((_, at) => groups[at] === wanted).reverse()
    return level.endsWith('_TRANSITIVE') ? versions : versions.slice(0, level === 'NONE' ? 0 : 1)
  }

  /**
   * Returns the newest version that has the schema. A schema without metadata matches any, because
   * serializers do not send it.
   */
  find(subject: string, wanted: Wanted, withDeleted = false): Version | undefined {
    const versions = this.versions(subject, withDeleted)
    const having = (hash: 'hash' | 'normalHash') =>
      versions.findLast(({ id }) => {
        const schema = this.schema(id)
        if (schema?.[hash] !== wanted[hash]) return false
        return wanted.metadata === undefined || hasMetadata(schema, wanted.metadata)
      })
    return having('hash') ?? (wanted.isNormalized ? having('normalHash') : undefined)
  }
}

export interface Wanted extends Pick<Schema, 'hash' | 'normalHash' | 'metadata'> {
  readonly isNormalized: boolean
}

/** Metadata is stored with its names sorted. */
export const hasMetadata = (schema: Schema, metadata: Metadata | undefined): boolean =>
  JSON.stringify(schema.metadata) === JSON.stringify(metadata)
