/**
 * odradek schema import: copies another registry. It reads and checks everything before it changes
 * anything, and skips what an earlier run has copied.
 */
import { isDeepStrictEqual } from 'node:util'
import { forEachConcurrently } from '../../../base/concurrency.ts'
import { messageOf, UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import { analyze } from '../../../kafka/registry/analysis.ts'
import { guidOf, hashOf } from '../../../kafka/registry/identity.ts'
import { configIn, subjectIn, submissionIn } from '../../../kafka/registry/rest/input.ts'
import {
  type FetchedVersions,
  type RestClient,
  subjectPath,
} from '../../../libraries/schemas/rest-client.ts'
import {
  RegistryError,
  type SchemaBody,
  type VersionBody,
} from '../../../libraries/schemas/rest-types.ts'
import { InvalidSchemaError, type Reference } from '../../../libraries/schemas/schema.ts'
import { userErrorOf } from '../../client/registry.ts'
import { EXIT } from '../../client/session.ts'
import { printStatus } from '../../output.ts'

const PROBLEMS_SHOWN_MAX = 50
const VERSIONS_PER_PAGE = 500
const CONCURRENT_REQUESTS = 16
const UNSUPPORTED = [404, 405]
const DENIED = [401, 403]
const INVALID = [400, 422]
const ADVICE = 'run the command again to import the rest'
/** A schema that is registered and deleted, so that no new schema gets its ID or a lower one. */
const PLACEHOLDER = {
  subject: '__import_highest_id',
  schema: '{"type":"fixed","name":"Reserved","size":0}',
}

/** A request that changes the target, with the resource to name if it fails. */
interface Step {
  readonly verb?: 'import' | 'restore'
  readonly what: string
  readonly method: string
  readonly path: string
  readonly body?: unknown
  /** Set if the target already behaves as it will after the request. */
  readonly isRedundant?: boolean
}

/**
 * What an import may do to a subject. It `adds` missing versions, `restores` soft-deleted ones, and
 * `overwrites` with the source's deletions and settings. Adding or restoring a version includes its
 * references, whatever their role. A conflict stops the import only if the subject `isRequired`.
 */
const ROLES = {
  skip: { adds: false, isRequired: false, restores: false, overwrites: false },
  offer: { adds: true, isRequired: false, restores: false, overwrites: false },
  add: { adds: true, isRequired: true, restores: false, overwrites: false },
  restore: { adds: true, isRequired: true, restores: true, overwrites: false },
  follow: { adds: true, isRequired: true, restores: true, overwrites: true },
}
export type Role = keyof typeof ROLES

export interface ImportOptions {
  /** Without a subject, returns the role of the global settings. */
  readonly roleOf?: (subject?: string) => Role
  /** Skips a subject's versions if they are the same in both registries. */
  readonly isIncremental?: boolean
  /** When to reserve the source's highest ID. A schema is `unreadable` if deleted or denied. */
  readonly reservesId?: 'never' | 'deleted' | 'unreadable'
  /** Where the target registry is, for messages. */
  readonly where?: 'here' | 'in the source'
}

/** One ID or version number belongs to different schemas, or a reference is deleted. */
class Conflict extends UserError {}

const nameOf = ({ subject, version }: Omit<Reference, 'name'>) =>
  `version ${version} of subject ${subject}`

/** A registry computes the usual GUID itself, and may reject a field that it does not know. */
const unusualGuidOf = (version: VersionBody) =>
  version.guid === guidOf(submissionIn(version)) ? undefined : version.guid

const actionOf = ({ verb = 'import', what }: Step) => `${verb} ${what}`

const hasStatus = (error: unknown, statuses: readonly number[]): error is RegistryError =>
  error instanceof RegistryError && statuses.includes(error.status)

/** Not every registry has modes, or the hashes of deleted schemas. */
function optional<T>(
  client: RestClient,
  path: string,
  statuses = UNSUPPORTED,
): Promise<T | undefined> {
  return client.find<T>(path).catch((error: unknown) => {
    if (hasStatus(error, statuses)) return undefined
    throw error
  })
}

/**
 * Returns a fingerprint of each subject's versions in a few requests. The result is empty if the
 * registry does not list its schemas.
 */
async function fingerprintsOf(client: RestClient) {
  const subjects = new Map<string, Set<string>>()
  let highestId = 0
  for (const deleted of [true, false]) {
    // A registry may limit a page further, or ignore the offset.
    for (let offset = 0, hasNew = true; hasNew;) {
      const path = `/schemas?deleted=${deleted}&offset=${offset}&limit=${VERSIONS_PER_PAGE}`
      const page = await optional<VersionBody[]>(client, path, [
        ...UNSUPPORTED,
        ...DENIED,
        ...INVALID,
      ])
      if (page === undefined) return { subjects: new Map<string, Set<string>>(), highestId: 0 }
      hasNew = false
      offset += page.length
      for (const { subject, version, id, schema, references = [] } of page) {
        const known = subjects.get(subject) ?? new Set()
        const entry = JSON.stringify([deleted, version, id, schema, references])
        hasNew ||= !known.has(entry)
        subjects.set(subject, known.add(entry))
        highestId = Math.max(highestId, id)
      }
    }
  }
  return { subjects, highestId }
}

export const modeOf = async (client: RestClient, subject?: string) =>
  (await optional<{ mode: string }>(client, subject ? subjectPath(subject, 'mode') : '/mode'))?.mode

class Planner {
  readonly problems: string[] = []
  readonly leftOut: string[] = []
  readonly steps: Step[] = []
  /** Each version comes after those that it refers to. */
  readonly versions = new Set<VersionBody>()
  /** The versions that are not soft-deleted, by subject. */
  readonly live = new Map<string, number[]>()
  readonly where: string
  /** The versions without a conflict, in the same order, and whether the target has each one. */
  readonly #accepted = new Map<VersionBody, boolean>()
  readonly #conflicting = new Set<string>()
  readonly #restored = new Set<string>()
  readonly #all: VersionBody[] = []
  readonly #fetched: FetchedVersions = new Map()
  readonly #source: RestClient
  readonly #target: RestClient
  readonly #options: ImportOptions

  constructor(source: RestClient, target: RestClient, options: ImportOptions) {
    this.#source = source
    this.#target = target
    this.#options = options
    this.where = options.where ?? 'here'
  }

  #role(subject?: string) {
    return ROLES[this.#options.roleOf?.(subject) ?? 'follow']
  }

  async plan(): Promise<void> {
    const existing = new Set(await this.#target.subjects(true))
    const kept = new Set([...existing].filter((subject) => !this.#role(subject).overwrites))
    const compared = this.#options.isIncremental ? [this.#source, this.#target] : []
    const [theirs, ours] = await Promise.all(compared.map(fingerprintsOf))
    const allSubjects = (await this.#source.subjects(true)).filter((one) => this.#role(one).adds)
    const subjects = allSubjects.filter((subject) => {
      const versions = theirs?.subjects.get(subject)
      return versions === undefined || !isDeepStrictEqual(versions, ours?.subjects.get(subject))
    })
    for (const subject of subjects) {
      for (const version of await this.#source.versions(subject, true))
        await this.#read({ subject, version })
      if (existing.has(subject) && !kept.has(subject)) await this.#listWithdrawn(subject)
    }
    const known = new Set([...allSubjects, ...kept, PLACEHOLDER.subject])
    for (const subject of (await this.#target.subjects()).filter((one) => !known.has(one)))
      this.leftOut.push(`the deletion of subject ${subject}, which the source lacks`)
    // With the highest ID first, a failed import leaves none that a new schema could get.
    const highest = this.#all.reduce((a, b) => (b.id > a.id ? b : a), this.#all[0]!)
    for (const version of highest ? [highest, ...this.#all] : []) this.#order(version)
    await this.#reserveIds(Math.max(highest?.id ?? 0, theirs?.highestId ?? 0), existing)
    for (const version of this.versions) {
      const what = nameOf(version)
      await this.#checking(what, () =>
        this.#checkVersion(version).catch((error: unknown) => {
          if (!(error instanceof Conflict) || this.#role(version.subject).isRequired) throw error
          this.#conflicting.add(what)
          this.leftOut.push(`${what}, whose topic cannot move, because ${error.message}`)
        }),
      )
    }
    this.#followReferences()
    const deletions: VersionBody[] = []
    for (const [version, exists] of this.#accepted)
      await this.#checking(nameOf(version), () => this.#planVersion(version, exists, deletions))
    await this.#planDeletions(deletions.toReversed(), kept.size > 0)
    const configured = allSubjects.filter((subject) => !kept.has(subject))
    if (kept.size > 0)
      this.leftOut.push(`any changed settings of ${kept.size} of the existing subjects`)
    const planConfig = (subject?: string) => {
      const what = `the settings of ${subject ? `subject ${subject}` : 'the registry'}`
      return this.#checking(what, () => this.#planConfig(what, subject))
    }
    if (this.#role().overwrites) await planConfig()
    else this.leftOut.push("the registry's global settings")
    // No request lists the settings or modes of all subjects.
    await forEachConcurrently(configured, CONCURRENT_REQUESTS, planConfig)
    await this.#planModes(configured)
  }

  /** Finds the versions that must be live in the target, and drops unused skipped ones. */
  #followReferences(): void {
    const used = new Set<string>()
    for (const [one, exists] of [...this.#accepted].toReversed()) {
      const { adds, restores } = this.#role(one.subject)
      if (!adds && !used.has(nameOf(one))) {
        this.#accepted.delete(one)
        continue
      }
      const isWanted = restores || !exists || this.#restored.has(nameOf(one))
      for (const name of [one, ...(one.references ?? [])].map(nameOf)) {
        used.add(name)
        if (isWanted && this.#isLive(one)) this.#restored.add(name)
      }
    }
  }

  /** A version that only the target has was deleted permanently, or was registered there. */
  async #listWithdrawn(subject: string): Promise<void> {
    for (const version of await this.#target.versions(subject)) {
      if (this.#fetched.has(`${version} ${subject}`)) continue
      this.leftOut.push(`the deletion of ${nameOf({ subject, version })}, which the source lacks`)
    }
  }

  async #checking(what: string, check: () => Promise<void>): Promise<void> {
    try {
      await check()
    } catch (error) {
      const isRejection = hasStatus(error, INVALID)
      if (!(isRejection || error instanceof InvalidSchemaError || error instanceof UserError))
        throw error
      this.problems.push(`${what}: ${messageOf(error)}`)
    }
  }

  async #read(place: Omit<Reference, 'name'>): Promise<void> {
    const key = `${place.version} ${place.subject}`
    if (this.#fetched.has(key)) return
    const { subject } = place
    if (!this.live.has(subject)) this.live.set(subject, await this.#source.versions(subject))
    const body = await this.#source.version(place.subject, place.version)
    this.#fetched.set(key, body)
    for (const reference of body?.references ?? []) await this.#read(reference)
    if (body !== undefined) this.#all.push(body)
  }

  #order(body: VersionBody, pending = new Set<VersionBody>()): void {
    if (this.versions.has(body) || pending.has(body)) return
    pending.add(body)
    for (const { subject, version } of body.references ?? []) {
      const target = this.#fetched.get(`${version} ${subject}`)
      if (target !== undefined) this.#order(target, pending)
    }
    this.versions.add(body)
  }

  /** Old records may have the ID of a schema that the source has deleted permanently. */
  async #reserveIds(highest: number, existing: ReadonlySet<string>): Promise<void> {
    if (highest === 0) return
    const found = await this.#source.find<{ maxId?: number }>(
      `/schemas/ids/${highest}?fetchMaxId=true`,
    )
    const id = found?.maxId ?? highest
    const [what, path] = [`the reservation of ID ${id}`, subjectPath(PLACEHOLDER.subject)]
    const { reservesId } = this.#options
    if (reservesId === 'never') {
      if (id > highest) this.leftOut.push(`${what}, whose schema has been deleted permanently`)
      return
    }
    const isDeleted = () =>
      this.#source.schema(id).then(
        (schema) => schema === undefined,
        (error: unknown) =>
          hasStatus(error, DENIED) ? reservesId !== 'deleted' : Promise.reject(error),
      )
    const isAdded =
      id > highest &&
      (await isDeleted()) &&
      (await optional(this.#target, `/schemas/ids/${id}/hash`)) === undefined
    if (!isAdded && !existing.has(PLACEHOLDER.subject)) return
    // An earlier run may have ended between these steps.
    const has = async (withDeleted: boolean) =>
      isAdded || (await this.#target.versions(PLACEHOLDER.subject, withDeleted)).length > 0
    if (isAdded)
      this.steps.push({
        what,
        method: 'POST',
        path: `${path}/versions`,
        body: { id, schema: PLACEHOLDER.schema },
      })
    if (await has(false)) this.steps.push({ what, method: 'DELETE', path })
    if (await has(true)) this.steps.push({ what, method: 'DELETE', path: `${path}?permanent=true` })
  }

  async #hashOf(client: RestClient, body: SchemaBody): Promise<string> {
    const source = await client.sourceOf(body, client === this.#source ? this.#fetched : undefined)
    const result = analyze({ type: 'identify', source })
    if ('invalid' in result) throw new InvalidSchemaError(result.invalid)
    return hashOf(source.format, (result as { text: string }).text, body.references ?? [])
  }

  #isLive({ subject, version }: Omit<Reference, 'name'>): boolean {
    return this.live.get(subject)?.includes(version) === true
  }

  async #checkVersion(given: VersionBody): Promise<void> {
    const { subject, version, id, references } = given
    const target = this.#target
    subjectIn(subject)
    const wanted = submissionIn(given)
    const deleted = this.#isLive(given) && references?.find((one) => !this.#isLive(one))
    if (deleted) throw new Conflict(`it refers to ${nameOf(deleted)}, which is deleted`)
    const missing = references?.map(nameOf).find((one) => this.#conflicting.has(one))
    if (missing) throw new Conflict(`it refers to ${missing}, which has a conflicting ID`)
    const hash = await this.#hashOf(this.#source, given)
    const stored = await target.schema(id)
    const storedHash = stored
      ? await this.#hashOf(target, stored)
      : (await optional<{ hash: string }>(target, `/schemas/ids/${id}/hash`))?.hash
    const hasOtherMetadata =
      stored && JSON.stringify(submissionIn(stored).metadata) !== JSON.stringify(wanted.metadata)
    if ((storedHash ?? hash) !== hash || hasOtherMetadata) {
      throw new Conflict(`its ID ${id} has been given to another schema ${this.where}`)
    }
    const existing = await target.version(subject, version)
    if (existing && existing.id !== id)
      throw new Conflict(`it has ID ${id}, but ID ${existing.id} ${this.where}`)
    const guid = existing ? undefined : unusualGuidOf(given)
    if (guid !== undefined) {
      if ((stored?.guid ?? guid) !== guid)
        throw new Conflict(`its ID ${id} has the GUID ${stored!.guid} ${this.where}, not ${guid}`)
      const holder = await optional<SchemaBody>(target, `/schemas/guids/${guid}`)
      if (holder && (await this.#hashOf(target, holder)) !== hash)
        throw new Conflict(`its GUID ${guid} has been given to another schema ${this.where}`)
    }
    this.#accepted.set(given, existing !== undefined)
  }

  async #planVersion(given: VersionBody, exists: boolean, deletions: VersionBody[]): Promise<void> {
    const { subject, version, id, schema, schemaType, references, metadata, follows } = given
    const target = this.#target
    const isLive = this.#isLive(given)
    const wasLive = exists && (await target.versions(subject)).includes(version)
    const [what, path] = [`${nameOf(given)} (ID ${id})`, `${subjectPath(subject)}/versions`]
    const isAdded = !exists || (isLive && !wasLive)
    if (exists && !this.#role(subject).overwrites && !this.#restored.has(nameOf(given))) {
      if (isAdded) this.leftOut.push(`the restoration of ${what}, which was soft-deleted`)
      else if (wasLive && !isLive) this.leftOut.push(`the deletion of ${what}`)
      return
    }
    if (isAdded) {
      const mode = (await modeOf(target, subject)) ?? 'IMPORT'
      if (mode !== 'IMPORT' && mode !== (await modeOf(target)))
        throw new UserError(`the subject has the mode ${mode} ${this.where}`)
      const guid = unusualGuidOf(given)
      this.steps.push({
        verb: exists ? 'restore' : 'import',
        what,
        method: 'POST',
        path,
        body: { id, guid, version, schema, schemaType, references, metadata, follows },
      })
    }
    if (!isLive && (isAdded || wasLive)) deletions.push(given)
  }

  /** Each version must come before those that it refers to. */
  async #planDeletions(versions: readonly VersionBody[], keepsSubjects: boolean): Promise<void> {
    const deletedIds = new Set<number>()
    for (const one of versions) {
      const what = `the deletion of ${nameOf(one)} (ID ${one.id})`
      const path = `${subjectPath(one.subject)}/versions/${one.version}`
      const referrers = keepsSubjects
        ? await optional<number[]>(this.#target, `${path}/referencedby`)
        : []
      if (referrers?.some((id) => !deletedIds.has(id))) {
        this.leftOut.push(`${what}, because another schema refers to it`)
        continue
      }
      deletedIds.add(one.id)
      this.steps.push({ what, method: 'DELETE', path })
    }
  }

  async #planConfig(what: string, subject: string | undefined): Promise<void> {
    const path = subject === undefined ? '/config' : subjectPath(subject, 'config')
    const given = await this.#source.find<object>(path)
    if (given === undefined) return
    // Accepting invalid schemas is not a promise to any client.
    const config = configIn({ ...given, validateNewSchemas: true })
    const current = (await this.#target.find<Record<string, unknown>>(path)) ?? {}
    const isSet = Object.entries(config).every(([name, value]) => current[name] === value)
    const { compatibilityLevel: compatibility, ...others } = config
    // The target reports a subject's settings together with the global ones, which may change.
    const isFrozen = subject !== undefined && (await modeOf(this.#target, subject)) === 'READONLY'
    if (isFrozen && !isSet) throw new UserError(`the subject has the mode READONLY ${this.where}`)
    if (!isFrozen)
      this.steps.push({
        what,
        method: 'PUT',
        path,
        body: { compatibility, ...others },
        isRedundant: isSet,
      })
  }

  /** The global mode is not copied, because a registry is made read-only in order to be copied. */
  async #planModes(subjects: readonly string[]): Promise<void> {
    // Some registries report the global mode for a subject that has none.
    let inherited = subjects.length > 0 ? await modeOf(this.#source) : undefined
    try {
      if (inherited?.startsWith('READONLY'))
        inherited = await modeOf(this.#source, PLACEHOLDER.subject)
    } catch (error) {
      if (!hasStatus(error, DENIED)) throw error
    }
    await forEachConcurrently(subjects, CONCURRENT_REQUESTS, async (subject) => {
      const mode = await modeOf(this.#source, subject)
      if (!mode?.startsWith('READONLY') || mode === inherited) return
      const [what, path] = [`the mode of subject ${subject}`, subjectPath(subject, 'mode')]
      const isRedundant = (await modeOf(this.#target, subject)) === 'READONLY'
      this.steps.push({ what, method: 'PUT', path, body: { mode: 'READONLY' }, isRedundant })
    })
  }
}

export interface SchemaImport {
  /** These describe the import for a plan. */
  readonly changes: readonly string[]
  readonly leftOut: readonly string[]
  readonly additions: readonly string[]
  /** Resolves with a summary. In import mode, the target gives no ID to a new schema. */
  apply(staysInImportMode: boolean): Promise<string>
}

/** A read-only registry stays read-only. */
export async function setImportMode(registry: RestClient, isImporting: boolean): Promise<void> {
  const [from, mode] = isImporting ? ['READWRITE', 'IMPORT'] : ['IMPORT', 'READWRITE']
  if ((await modeOf(registry)) === from) await setMode(registry, mode)
}

/** Older Confluent registries have no `DELETE /mode`. */
const setMode = (registry: RestClient, mode: string) =>
  registry.call('PUT', '/mode?force=true', { mode })

/** Asks for a mode that does not exist, which a registry rejects only after its other checks. */
export async function expectModeChanges(registry: RestClient, name: string, advice = '') {
  try {
    await setMode(registry, 'NONE')
  } catch (error) {
    if (hasStatus(error, INVALID)) return
    if (!hasStatus(error, [...UNSUPPORTED, ...DENIED])) throw error
    const message = `${name} cannot be put in import mode (${error.message})${advice}`
    throw new UserError(
      `${message}. Nothing was changed`,
      DENIED.includes(error.status) ? EXIT.denied : EXIT.failure,
    )
  }
}

/** Changes nothing. This function and `apply` reject with UserError or RegistryError. */
export async function planImport(
  source: RestClient,
  target: RestClient,
  options: ImportOptions = {},
): Promise<SchemaImport> {
  const planner = new Planner(source, target, options)
  await planner.plan()
  const { problems, steps, versions, live } = planner
  if (problems.length > 0) {
    const count = problems.length === 1 ? 'this problem' : `${problems.length} problems`
    const lines = problems.slice(0, PROBLEMS_SHOWN_MAX).map((one) => `\n  ${one}`)
    throw new UserError(
      `nothing was imported, because of ${count} to resolve first:${lines.join('')}`,
    )
  }
  return {
    changes: [...new Set(steps.filter((step) => !step.isRedundant).map(actionOf))],
    leftOut: planner.leftOut,
    additions: steps.flatMap(({ method, what }) => (method === 'POST' ? what : [])),
    async apply(staysInImportMode) {
      const isUnchanged = options.isIncremental && steps.every((step) => step.isRedundant)
      if (isUnchanged || steps.length === 0) await setImportMode(target, staysInImportMode)
      else await perform(target, planner, staysInImportMode)
      const added = counted(steps.filter(({ verb }) => verb !== undefined).length, 'version')
      return `imported ${added}; checked ${versions.size} in ${counted(live.size, 'subject')}`
    },
  }
}

async function perform(target: RestClient, { steps, where }: Planner, staysInImportMode: boolean) {
  const mode = await modeOf(target)
  await setMode(target, 'IMPORT')
  let isInterrupted = false
  const interrupt = () => {
    isInterrupted = true
  }
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt)
  try {
    for (const step of steps) {
      if (isInterrupted)
        throw new UserError(`interrupted before ${step.what}; ${ADVICE}`, EXIT.interrupted)
      try {
        await target.call(step.method, step.path, step.body)
      } catch (cause) {
        const { message, exitCode } = userErrorOf(cause) as UserError
        throw new UserError(`failed to ${actionOf(step)}: ${message}; ${ADVICE}`, exitCode, {
          cause,
        })
      }
    }
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt)
    const usual = staysInImportMode ? 'IMPORT' : 'READWRITE'
    await setMode(target, mode?.startsWith('READONLY') ? mode : usual).catch((error: unknown) => {
      printStatus(
        `the registry ${where} remains in import mode (${messageOf(error)}); run the command again`,
      )
      process.exitCode = 1
    })
  }
}
