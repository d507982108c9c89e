/**
 * The client of the REST API, for the codecs, the command line and the console. Every method
 * rejects with RegistryError.
 */
import type { SchemaKey } from './framing.ts'
import {
  CONFIG_NOT_FOUND,
  MODE_NOT_FOUND,
  RegistryError,
  SCHEMA_NOT_FOUND,
  type SchemaBody,
  SUBJECT_NOT_FOUND,
  type Transport,
  VERSION_NOT_FOUND,
  type VersionBody,
} from './rest-types.ts'
import { IMPORTS_MAX, type Import, InvalidSchemaError, type SchemaSource } from './schema.ts'

/** A plain 404 is not among these, because it comes from a wrong URL or from a proxy. */
const NOT_FOUND = [
  SUBJECT_NOT_FOUND,
  VERSION_NOT_FOUND,
  SCHEMA_NOT_FOUND,
  CONFIG_NOT_FOUND,
  MODE_NOT_FOUND,
]

export const subjectPath = (subject: string, root = 'subjects'): string =>
  `/${root}/${encodeURIComponent(subject)}`

export interface Verdict {
  readonly is_compatible: boolean
  readonly messages?: readonly string[]
}

/** Versions by their number, a space and their subject. */
export type FetchedVersions = Map<string, VersionBody | undefined>

export class RestClient {
  readonly #transport: Transport

  constructor(transport: Transport) {
    this.#transport = transport
  }

  call<T>(method: string, path: string, body?: unknown): Promise<T> {
    return this.#transport({ method, path, body }) as Promise<T>
  }

  /** Resolves to undefined if the registry reports that the resource does not exist. */
  async find<T>(path: string, body?: unknown): Promise<T | undefined> {
    try {
      return await this.call<T>(body === undefined ? 'GET' : 'POST', path, body)
    } catch (error) {
      if (error instanceof RegistryError && NOT_FOUND.includes(error.code)) return undefined
      throw error
    }
  }

  schema(key: SchemaKey): Promise<SchemaBody | undefined> {
    return this.find(`/schemas/${typeof key === 'number' ? 'ids' : 'guids'}/${key}`)
  }

  async idOf(key: SchemaKey): Promise<number | undefined> {
    if (typeof key === 'number') return key
    return (await this.find<{ id: number }[]>(`/schemas/guids/${key}/ids`))?.[0]?.id
  }

  /** The versions that have a schema, as far as the user may see them. */
  async usersOf(id: number): Promise<Pick<VersionBody, 'subject' | 'version'>[]> {
    return (await this.find<VersionBody[]>(`/schemas/ids/${id}/versions?deleted=true`)) ?? []
  }

  subjects(withDeleted = false): Promise<string[]> {
    return this.call('GET', withDeleted ? '/subjects?deleted=true' : '/subjects')
  }

  async versions(subject: string, withDeleted = false): Promise<number[]> {
    const path = `${subjectPath(subject)}/versions${withDeleted ? '?deleted=true' : ''}`
    return (await this.find<number[]>(path)) ?? []
  }

  /** A version that is given by its number may be soft-deleted. */
  version(subject: string, version: number | 'latest'): Promise<VersionBody | undefined> {
    const last = version === 'latest' ? version : `${Number(version)}?deleted=true`
    return this.find(`${subjectPath(subject)}/versions/${last}`)
  }

  /** The compatibility level that applies to a subject, or else the default. */
  async level(subject: string | undefined): Promise<string> {
    type Config = { compatibilityLevel: string }
    const path = subject && `${subjectPath(subject, 'config')}?defaultToGlobal=true`
    const own = path ? await this.find<Config>(path) : undefined
    return (own ?? (await this.call<Config>('GET', '/config'))).compatibilityLevel
  }

  register(subject: string, schema: SchemaBody, isNormalized = false): Promise<{ id: number }> {
    return this.call('POST', `${subjectPath(subject)}/versions?normalize=${isNormalized}`, schema)
  }

  lookUp(subject: string, schema: SchemaBody, isNormalized = false) {
    return this.find<VersionBody>(`${subjectPath(subject)}?normalize=${isNormalized}`, schema)
  }

  async check(subject: string, schema: SchemaBody, isNormalized = false): Promise<Verdict> {
    const query = `verbose=true&normalize=${isNormalized}`
    const path = `/compatibility${subjectPath(subject)}/versions?${query}`
    return (await this.find<Verdict>(path, schema)) ?? { is_compatible: true }
  }

  /**
   * Fetches a schema's references, unless `fetched` has them from an earlier call. Also rejects
   * with InvalidSchemaError.
   */
  async sourceOf(root: SchemaBody, fetched: FetchedVersions = new Map()): Promise<SchemaSource> {
    const imports: Import[] = []
    const seen = new Set<string>()
    const addReferences = async ({ references }: SchemaBody): Promise<void> => {
      for (const { name, subject, version } of references ?? []) {
        if (seen.has(name)) continue
        if (seen.add(name).size > IMPORTS_MAX)
          throw new InvalidSchemaError('it has too many references')
        const key = `${version} ${subject}`
        const found =
          fetched.get(key) ?? (await this.version(subject, version === -1 ? 'latest' : version))
        fetched.set(key, found)
        if (found === undefined) {
          throw new InvalidSchemaError(
            `it refers to version ${version} of ${subject}, which is missing`,
          )
        }
        await addReferences(found)
        imports.push({ name, text: found.schema })
      }
    }
    await addReferences(root)
    return { format: root.schemaType ?? 'AVRO', text: root.schema, imports }
  }
}
