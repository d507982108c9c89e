/** Validates the parameters and bodies of requests. Each function throws RegistryError. */
import {
  BAD_REQUEST,
  hasRules,
  INVALID_LEVEL,
  INVALID_MODE,
  INVALID_RULE_SET,
  INVALID_SUBJECT,
  INVALID_VERSION,
  type Metadata,
  RegistryError,
  UNPROCESSABLE,
} from '../../../libraries/schemas/rest-types.ts'
import { FORMATS, SCHEMA_BYTES_MAX, shown } from '../../../libraries/schemas/schema.ts'
import { NUMBER_MAX } from '../commands.ts'
import { LATEST } from '../lookups.ts'
import { type Config, LEVELS, MODES, type Mode, POLICIES, type Schema } from '../records.ts'
import { invalidSchema } from './session.ts'

const NAME_LENGTH_MAX = 600
const METADATA_BYTES_MAX = 64 * 1024
export const NO_CONTEXTS = 'Contexts are not supported; use the default context'

type Fields = Readonly<Record<string, unknown>>

const isFields = (json: unknown): json is Fields =>
  typeof json === 'object' && json !== null && !Array.isArray(json)

const isNames = (json: unknown): json is string[] =>
  Array.isArray(json) && json.every((one) => typeof one === 'string')

const GUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i

const isNumber = (json: unknown): json is number =>
  Number.isInteger(json) && (json as number) > 0 && (json as number) <= NUMBER_MAX

/** Clients send null for the fields that they do not use. */
function fieldsOf(body: unknown): Fields {
  if (!isFields(body)) throw new RegistryError(BAD_REQUEST, 'The body must be a JSON object')
  return Object.fromEntries(Object.entries(body).filter(([, value]) => value !== null))
}

export function subjectIn(text: string): string {
  const subject = text.replace(/^:\.:/, '')
  if (subject.startsWith(':.')) throw new RegistryError(INVALID_SUBJECT, NO_CONTEXTS)
  const isReserved = ['', '__GLOBAL', '__EMPTY'].includes(subject)
  if (!isReserved && subject.length <= NAME_LENGTH_MAX && !/\p{Cc}/u.test(subject)) return subject
  const rule = `it needs 1 to ${NAME_LENGTH_MAX} characters, and no control characters`
  throw new RegistryError(INVALID_SUBJECT, `The subject ${shown(subject)} is not valid: ${rule}`)
}

export function versionNumberIn(text: string): number {
  if (text.toLowerCase() === 'latest' || text === '-1') return LATEST
  if (/^\d+$/.test(text) && isNumber(Number(text))) return Number(text)
  const rule = `use a number from 1 to ${NUMBER_MAX}, or "latest"`
  throw new RegistryError(INVALID_VERSION, `The version ${shown(text)} is not valid: ${rule}`)
}

export interface Submission extends Pick<Schema, 'format' | 'text' | 'references' | 'metadata'> {
  readonly id: number | undefined
  readonly version: number | undefined
  /** The GUID that an imported schema has in its source. */
  readonly guid: string | undefined
}

function expectNoRules(fields: Fields, ...names: string[]): void {
  if (!names.some((name) => hasRules(fields[name]))) return
  // Ignoring an encryption rule would expose the data.
  throw new RegistryError(INVALID_RULE_SET, 'Rule sets are not supported')
}

export function submissionIn(body: unknown): Submission {
  const fields = fieldsOf(body)
  const { schema: text, schemaType, references = [] } = fields
  expectNoRules(fields, 'ruleSet')
  if (typeof text !== 'string') throw invalidSchema('"schema" must be a string')
  if (Buffer.byteLength(text) > SCHEMA_BYTES_MAX) {
    throw invalidSchema(`it is larger than ${SCHEMA_BYTES_MAX} bytes`)
  }
  if (['schemaTagsToAdd', 'schemaTagsToRemove'].some((name) => (fields[name] as [])?.length > 0)) {
    throw invalidSchema('changing the tags inside a schema is not supported')
  }
  const format = FORMATS.find((one) => one === (schemaType || 'AVRO'))
  if (format === undefined) throw invalidSchema(`"schemaType" must be one of ${FORMATS.join(', ')}`)
  if (!Array.isArray(references)) throw invalidSchema('"references" must be an array')
  // Some clients send 0 or -1 for an ID or a version that they leave to the registry.
  const [id, version] = ['id', 'version'].map((name) => {
    const value = fields[name]
    if (value === undefined || value === 0 || value === -1) return undefined
    if (isNumber(value)) return value
    throw invalidSchema(`"${name}" must be a number from 1 to ${NUMBER_MAX}`)
  })
  const metadata = metadataIn(fields['metadata'])
  const guid = id === undefined ? undefined : guidIn(fields['guid'])
  return { format, text, references: references.map(referenceIn), metadata, id, version, guid }
}

function guidIn(json: unknown): string | undefined {
  if (json === undefined || json === '') return undefined
  if (typeof json === 'string' && GUID.test(json)) return json.toLowerCase()
  throw invalidSchema('"guid" must be a UUID')
}

function referenceIn(json: unknown): Schema['references'][number] {
  const { name, subject, version } = isFields(json) ? json : ({} as Fields)
  const isNamed = typeof name === 'string' && name !== '' && name.length <= NAME_LENGTH_MAX
  if (isNamed && typeof subject === 'string' && (isNumber(version) || version === LATEST)) {
    return { name, subject: subjectIn(subject), version }
  }
  throw invalidSchema('a reference needs a "name", a "subject" and a "version"')
}

/** Returns metadata with its names sorted, or undefined if it is empty. */
function metadataIn(json: unknown): Metadata | undefined {
  if (json === undefined) return undefined
  const { tags = {}, properties = {}, sensitive = [] } = fieldsOf(json)
  const isValid =
    isFields(tags) &&
    Object.values(tags).every(isNames) &&
    isFields(properties) &&
    Object.values(properties).every((one) => typeof one !== 'object') &&
    isNames(sensitive)
  if (!isValid) throw invalidSchema('"metadata" has invalid tags, properties or sensitive names')
  const sorted = <T>(map: Fields, convert: (value: never) => T) => {
    const names = Object.keys(map).sort()
    return Object.fromEntries(names.map((name) => [name, convert(map[name] as never)]))
  }
  const distinct = (names: string[]) => [...new Set(names)].sort()
  const all = {
    tags: sorted(tags, distinct),
    properties: sorted(properties, String),
    sensitive: distinct(sensitive),
  }
  if (JSON.stringify(all).length > METADATA_BYTES_MAX) {
    throw invalidSchema(`its metadata is larger than ${METADATA_BYTES_MAX} bytes`)
  }
  const filled = Object.entries(all).filter(([, part]) => Object.keys(part).length > 0)
  return filled.length === 0 ? undefined : Object.fromEntries(filled)
}

export function configIn(body: unknown): Config {
  const fields = fieldsOf(body)
  const { compatibility, compatibilityLevel, normalize, compatibilityGroup, ...rest } = fields
  const { compatibilityPolicy, validateNewSchemas = true, ...others } = rest
  expectNoRules(fields, 'defaultRuleSet', 'overrideRuleSet')
  const isUnset = (value: unknown): boolean =>
    !value || (typeof value === 'object' && Object.values(value).every(isUnset))
  // Each of the other settings is accepted with the value that describes this registry.
  const unsupported =
    validateNewSchemas === true
      ? Object.keys(others).find((name) => !isUnset(others[name]))
      : 'validateNewSchemas'
  if (unsupported !== undefined) {
    throw new RegistryError(UNPROCESSABLE, `The setting ${shown(unsupported)} is not supported`)
  }
  const given = compatibility ?? compatibilityLevel
  const level = LEVELS.find((one) => one === String(given).toUpperCase())
  if (given !== undefined && level === undefined) {
    throw new RegistryError(INVALID_LEVEL, `Invalid compatibility level; use ${LEVELS.join(', ')}`)
  }
  const policy = POLICIES.find((one) => one === String(compatibilityPolicy).toUpperCase())
  if (compatibilityPolicy !== undefined && policy === undefined) {
    throw new RegistryError(
      INVALID_LEVEL,
      `Invalid compatibility policy; use ${POLICIES.join(' or ')}`,
    )
  }
  const group = compatibilityGroup ?? ''
  const isGroup = typeof group === 'string' && group.length <= NAME_LENGTH_MAX
  if (typeof (normalize ?? false) !== 'boolean' || !isGroup) {
    const message = '"normalize" must be a boolean, and "compatibilityGroup" a name'
    throw new RegistryError(UNPROCESSABLE, message)
  }
  return {
    ...(level !== undefined && { compatibilityLevel: level }),
    ...(policy !== undefined && { compatibilityPolicy: policy }),
    ...(normalize !== undefined && { normalize: normalize as boolean }),
    ...(compatibilityGroup !== undefined && { compatibilityGroup: group }),
  }
}

/** Returns null, which removes the mode, if the body names none. */
export function modeIn(body: unknown): Mode | null {
  const { mode: given } = fieldsOf(body)
  if (given === undefined) return null
  const mode = MODES.find((one) => one === String(given).toUpperCase())
  if (mode !== undefined) return mode
  throw new RegistryError(INVALID_MODE, `Invalid mode; use one of ${MODES.join(', ')}`)
}

/** The parts of a request that a handler reads. */
export class Input {
  readonly body: unknown
  readonly #fields: Readonly<Record<string, string>>
  readonly #query: URLSearchParams

  constructor(fields: Readonly<Record<string, string>>, query: string, body: unknown) {
    this.#fields = fields
    this.#query = new URLSearchParams(query)
    this.body = body
  }

  /** Returns a part of the path, or undefined if the route has no such part. */
  field(name: string): string | undefined {
    try {
      return this.#fields[name] && decodeURIComponent(this.#fields[name])
    } catch {
      throw new RegistryError(BAD_REQUEST, 'The path has invalid percent-encoding')
    }
  }

  /** The empty name stands for the global settings. */
  get subject(): string {
    const text = this.field('subject')
    return text === undefined ? '' : subjectIn(text)
  }

  get version(): number | undefined {
    const text = this.field('version')
    return text === undefined ? undefined : versionNumberIn(text)
  }

  text(name: string): string | undefined {
    return this.#query.get(name) ?? undefined
  }

  all(name: string): string[] {
    return this.#query.getAll(name)
  }

  flag(name: string): boolean {
    return this.text(name)?.toLowerCase() === 'true'
  }

  /** Applies the parameters `offset` and `limit`. */
  page<T>(items: readonly T[], defaultLimit = items.length): T[] {
    const [offset, limit] = ['offset', 'limit'].map((name) => Number(this.text(name) ?? -1))
    const start = Math.max(0, offset || 0)
    return items.slice(start, start + (limit! > 0 ? limit! : defaultLimit))
  }
}
