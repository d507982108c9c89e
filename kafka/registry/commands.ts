/**
 * Decides the changes to the registry. The node that received a request has authorized it, and has
 * parsed and compared its schema, so nothing here parses one.
 */
import {
  INVALID_SCHEMA,
  NOT_PERMITTED,
  REFERENCE_EXISTS,
  RegistryError,
  SUBJECT_NOT_SOFT_DELETED,
  SUBJECT_SOFT_DELETED,
  VERSION_NOT_SOFT_DELETED,
  VERSION_SOFT_DELETED,
} from '../../libraries/schemas/rest-types.ts'
import { spareGuidOf } from './identity.ts'
import { expectWritable, versionIn, versionsIn } from './lookups.ts'
import { type Config, GLOBAL, type Mode, type RegistryRecord, type Schema } from './records.ts'
import { hasMetadata, type RegistryState, sizeOf, type Version } from './state.ts'

export const NUMBER_MAX = 2 ** 31 - 1

export interface Registration {
  readonly type: 'register'
  readonly subject: string
  readonly schema: Schema
  readonly isNormalized: boolean
  /** The result of `basisOf` for the state against which the schema was checked. */
  readonly basis: string
  /** Set only for an import. */
  readonly id: number | undefined
  readonly version: number | undefined
  readonly follows?: number | undefined
}

export type Command =
  | Registration
  | {
      readonly type: 'delete'
      readonly subject: string
      /** Undefined for the whole subject. */
      readonly version: number | undefined
      readonly isPermanent: boolean
    }
  | { readonly type: 'config'; readonly subject: string; readonly config: Config | null }
  | {
      readonly type: 'mode'
      readonly subject: string
      readonly mode: Mode | null
      readonly isForced: boolean
    }

export interface Outcome {
  /** The subject has changed since the schema was checked, so it must be checked again. */
  readonly isStale?: boolean
  /** The versions that were registered, found or deleted. */
  readonly versions: readonly (Version & { readonly guid?: string })[]
}

export interface Decided {
  readonly records: readonly RegistryRecord[]
  readonly outcome: Outcome
}

export interface Limits {
  readonly nowMs: number
  readonly bytesMax: number
}

/** Identifies everything that the check of a new schema depends on. */
export function basisOf(
  state: RegistryState,
  subject: string,
  { references, metadata }: Pick<Schema, 'references' | 'metadata'>,
): string {
  const targets = references.map((one) => state.version(one.subject, one.version))
  return JSON.stringify([
    state.configOf(subject).compatibilityLevel,
    state.modeOf(subject) === 'IMPORT' || state.predecessors(subject, metadata).map(({ id }) => id),
    targets.map((target) => [target?.id, target?.isDeleted]),
  ])
}

/** Throws RegistryError. */
export function decide(state: RegistryState, command: Command, limits: Limits): Decided {
  const { subject } = command
  if (addsSetting(state, command)) expectCapacity(state, state.settingsBytes, limits)
  if (command.type === 'mode') {
    if (command.mode === 'IMPORT' && !command.isForced) expectEmpty(state, subject)
    return { records: [{ key: ['mode', subject], value: command.mode }], outcome: { versions: [] } }
  }
  expectWritable(state, subject)
  if (command.type === 'register') return register(state, command, limits)
  if (command.type === 'delete') return remove(state, command)
  const value = command.config && { ...state.configs.get(subject), ...command.config }
  return { records: [{ key: ['config', subject], value }], outcome: { versions: [] } }
}

export const notPermitted = (message: string) => new RegistryError(NOT_PERMITTED, message)

/** A subject without versions can have a config and a mode too, so nothing else bounds those. */
function addsSetting(state: RegistryState, command: Command): boolean {
  const { subject } = command
  if (subject === GLOBAL || state.versions(subject, true).length > 0) return false
  if (command.type === 'mode') return command.mode !== null && !state.modes.has(subject)
  return command.type === 'config' && command.config !== null && !state.configs.has(subject)
}

function expectCapacity(state: RegistryState, moreBytes: number, { bytesMax }: Limits): void {
  if (state.sizeBytes + moreBytes <= bytesMax) return
  throw notPermitted('The registry is full; delete schemas, or raise schema.registry.max.bytes')
}

function expectEmpty(state: RegistryState, subject: string): void {
  if (state.modeOf(subject) === 'IMPORT') return
  const subjects = subject === GLOBAL ? [...state.subjects()] : [subject]
  if (subjects.every((one) => state.versions(one).length === 0)) return
  throw notPermitted('Cannot import since there are existing subjects; use force=true to do so')
}

export function expectModeFor(state: RegistryState, subject: string, id: number | undefined) {
  expectWritable(state, subject)
  const isImporting = state.modeOf(subject) === 'IMPORT'
  if (isImporting === (id !== undefined)) return
  throw notPermitted(
    isImporting
      ? `Subject ${subject} is in import mode, so a new schema needs an "id"`
      : `Subject ${subject} is not in import mode, so a new schema cannot have an "id"`,
  )
}

function register(state: RegistryState, command: Registration, limits: Limits): Decided {
  const { subject, schema, isNormalized } = command
  const done = (
    version: Version,
    records: RegistryRecord[],
    guid = state.schema(version.id)!.guid,
  ) => {
    return { records, outcome: { versions: [{ ...version, guid }] } }
  }
  expectModeFor(state, subject, command.id)
  const existing =
    command.id === undefined
      ? state.find(subject, { ...schema, isNormalized })
      : importedBefore(state, command)
  if (existing !== undefined && (command.version ?? existing.version) === existing.version) {
    return done(existing, [])
  }
  if (command.basis !== basisOf(state, subject, schema)) {
    return { records: [], outcome: { isStale: true, versions: [] } }
  }
  const isSame = (id: number) =>
    state.hashOf(id) === schema.hash && hasMetadata(state.schema(id)!, schema.metadata)
  const id = command.id ?? state.idsWithHash(schema.hash).find(isSame) ?? state.highestId + 1
  const next = (state.versions(subject, true).at(-1)?.version ?? 0) + 1
  const { version = next } = command
  if (command.id === undefined && version !== next) {
    throw new RegistryError(INVALID_SCHEMA, `The next version is ${next}, not ${version}`)
  }
  if (Math.max(id, version) > NUMBER_MAX) throw notPermitted('There is no higher ID or version')
  const stored = state.schema(id)
  expectCapacity(state, stored === undefined ? sizeOf(schema) : 0, limits)
  const follows =
    command.id === undefined ? state.versions(subject).at(-1)?.version : command.follows
  const value = { id, isDeleted: false, timeMs: limits.nowMs, follows }
  const guid =
    stored?.guid ??
    (state.idsWithGuid(schema.guid).every(isSame) ? schema.guid : spareGuidOf(schema))
  const records: RegistryRecord[] = [{ key: ['version', subject, version], value }]
  if (stored === undefined) records.unshift({ key: ['schema', id], value: { ...schema, guid } })
  // As in Confluent's registry, a schema that returns replaces its soft-deleted versions. Those
  // from which codecs take their forms and their keys must stay.
  for (const old of command.id === undefined ? state.usersOf(id) : []) {
    if (old.subject !== subject || !old.isDeleted || state.referrersOf(old).length > 0) continue
    if (!isFollowed(state, old, follows))
      records.push({ key: ['version', subject, old.version], value: null })
  }
  return done({ subject, version, ...value }, records, guid)
}

/** Whether a version is in the chain of `follows` that starts at the version `last`. */
function isFollowed(state: RegistryState, { subject, version }: Version, last = 0): boolean {
  let wanted = last
  for (const one of state.versions(subject, true).toReversed()) {
    // A chain continues with the next older version if one was deleted permanently.
    if (one.version > wanted) continue
    if (one.version === version) return true
    wanted = one.follows ?? 0
  }
  return false
}

/** Returns the live version that an import repeats. Throws if its ID or version is taken. */
function importedBefore(state: RegistryState, command: Registration): Version | undefined {
  const { subject, schema, version } = command
  const id = command.id!
  const stored = state.schema(id)
  const isOther =
    stored === undefined
      ? (state.hashOf(id) ?? schema.hash) !== schema.hash
      : stored.hash !== schema.hash || !hasMetadata(stored, schema.metadata)
  if (isOther) throw notPermitted(`ID ${id} has been given to another schema, and is never reused`)
  if (version === undefined) return state.versions(subject).findLast((one) => one.id === id)
  const taken = state.version(subject, version)
  if (taken === undefined || taken.id === id) return taken?.isDeleted ? undefined : taken
  throw notPermitted(`Version ${version} of subject ${subject} already has ID ${taken.id}`)
}

function remove(state: RegistryState, command: Command & { type: 'delete' }): Decided {
  const { subject, isPermanent } = command
  const isWhole = command.version === undefined
  const named = isWhole
    ? versionsIn(state, subject, true)
    : [versionIn(state, subject, command.version, true)]
  const live = named.filter(({ isDeleted }) => !isDeleted)
  const what = `Subject '${subject}'${isWhole ? '' : ` Version ${named[0]!.version}`}`
  if (isPermanent && live.length > 0) {
    const code = isWhole ? SUBJECT_NOT_SOFT_DELETED : VERSION_NOT_SOFT_DELETED
    throw new RegistryError(code, `${what} must be deleted before it is deleted permanently`)
  }
  if (!isPermanent && live.length === 0) {
    const code = isWhole ? SUBJECT_SOFT_DELETED : VERSION_SOFT_DELETED
    throw new RegistryError(code, `${what} was soft deleted. Set permanent=true to delete it.`)
  }
  const versions = new Set(isPermanent ? named : live)
  const staying = (id: number) => state.usersOf(id).filter((user) => !versions.has(user))
  for (const version of versions) {
    // A soft-deleted schema can still be read by its ID, which needs its references.
    const isNeededBy = (id: number) => staying(id).some((user) => isPermanent || !user.isDeleted)
    const ids = state.referrersOf(version).filter(isNeededBy)
    if (ids.length === 0) continue
    const target = `version ${version.version} of subject ${subject}`
    const message = `Schema IDs ${ids.slice(0, 20).join(', ')} have a reference to ${target}`
    throw new RegistryError(REFERENCE_EXISTS, `${message}; delete them first`)
  }
  const records = [...versions].map(({ version, id, timeMs, follows }): RegistryRecord => {
    const value = isPermanent ? null : { id, timeMs, follows, isDeleted: true }
    return { key: ['version', subject, version], value }
  })
  for (const id of new Set(isPermanent ? named.map((one) => one.id) : [])) {
    if (staying(id).length > 0) continue
    records.push({ key: ['schema', id], value: { hash: state.hashOf(id)! } })
  }
  if (isWhole && isPermanent) {
    if (state.configs.has(subject)) records.push({ key: ['config', subject], value: null })
    if (state.modes.has(subject)) records.push({ key: ['mode', subject], value: null })
  }
  return { records, outcome: { versions: [...versions] } }
}
