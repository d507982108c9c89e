/** The requests that submit a schema: to register it, to look it up, or to test it. */
import {
  INCOMPATIBLE,
  INVALID_SCHEMA,
  RegistryError,
  SCHEMA_NOT_FOUND,
  UNAVAILABLE,
  VERSION_NOT_FOUND,
  type VersionBody,
} from '../../../libraries/schemas/rest-types.ts'
import { IMPORTED_BYTES_MAX, type SchemaSource } from '../../../libraries/schemas/schema.ts'
import { basisOf, expectModeFor, notPermitted } from '../commands.ts'
import { guidOf, hashOf } from '../identity.ts'
import { expectWritable, LATEST, versionsIn } from '../lookups.ts'
import { GLOBAL, type Schema } from '../records.ts'
import { hasMetadata, type RegistryState, type Version } from '../state.ts'
import { type Input, type Submission, submissionIn } from './input.ts'
import {
  analyzed,
  authorize,
  change,
  formatted,
  invalidSchema,
  type Session,
  sourceOf,
  versionBody,
} from './session.ts'

/** How long a registration competes with others for the same subject. */
const CONFLICTS_MS = 20_000

/** Checks the references, and replaces `latest` in them by a number. */
function withReferences(
  session: Session,
  state: RegistryState,
  submission: Submission,
): Submission {
  const references = submission.references.map(({ name, subject, version }) => {
    authorize(session, 'describe', subject)
    const found =
      version === LATEST ? state.versions(subject).at(-1) : state.version(subject, version)
    // An import may restore a soft-deleted schema along with its references.
    if (found === undefined || (found.isDeleted && submission.id === undefined)) {
      const target = `version ${version} of subject ${subject}`
      throw invalidSchema(`the reference ${name} points to ${target}, which does not exist`)
    }
    return { name, subject, version: found.version }
  })
  return { ...submission, references }
}

interface Identified {
  readonly schema: Schema
  readonly source: SchemaSource
  /** Whether a version that is equal only after normalization counts as the same schema. */
  readonly isNormalized: boolean
}

async function identify(
  session: Session,
  state: RegistryState,
  input: Input,
  given: Submission,
): Promise<Identified> {
  const submission = withReferences(session, state, given)
  const { format, metadata } = submission
  const source = sourceOf(state, submission)
  const result = await analyzed(session, { type: 'identify', source })
  const { normalText, isBinary } = result
  const isImport = submission.id !== undefined
  const normalizes =
    !isImport && (input.flag('normalize') || state.configOf(input.subject).normalize === true)
  const sorted = submission.references.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const references = normalizes ? sorted : submission.references
  const canonical = normalizes ? normalText : result.text
  const text = isImport && !isBinary ? submission.text : canonical
  const schema = {
    format,
    text,
    references,
    metadata,
    guid: submission.guid ?? guidOf({ text, references, metadata }),
    hash: hashOf(format, canonical, references),
    normalHash: hashOf(format, normalText, sorted),
  }
  // A descriptor does not show how the names in its file were written.
  const isNormalized = normalizes || isBinary
  const mayHaveOldHash = format === 'PROTOBUF' && isNormalized && !isImport
  const isMissing = mayHaveOldHash && !state.find(input.subject, { ...schema, isNormalized })
  const same = isMissing
    ? await sameAfterNormalizing(session, state, input.subject, schema, source)
    : undefined
  return {
    schema: same ? { ...same, metadata, guid: guidOf({ ...same, metadata }) } : schema,
    source,
    isNormalized,
  }
}

/** A stored hash is that of the release which stored it, and normalization improves over time. */
async function sameAfterNormalizing(
  session: Session,
  state: RegistryState,
  subject: string,
  { format, references }: Schema,
  source: SchemaSource,
): Promise<Schema | undefined> {
  const listOf = (all: Schema['references']) => `${all.map((one) => JSON.stringify(one)).sort()}`
  const versions = state.versions(subject).filter(({ id }) => {
    const stored = state.schema(id)!
    return stored.format === format && listOf(stored.references) === listOf(references)
  })
  for (const earlier of batchesOf(state, versions.toReversed())) {
    const { version } = await analyzed(session, { type: 'match', source, earlier })
    const stored = state.schema(versions.find((one) => one.version === version)?.id ?? 0)
    if (stored === undefined) continue
    const { id: _, sizeBytes: __, ...schema } = stored
    return schema
  }
  return undefined
}

/** Gives each job a bounded part of a long history. It yields at least one batch. */
function* batchesOf(state: RegistryState, versions: readonly Version[]) {
  const left = versions.map(({ version, id }) => {
    return { version, source: sourceOf(state, state.schema(id)!) }
  })
  do {
    let sizeBytes = 0
    const count = left.findIndex(({ source: { text, imports } }) => {
      const isFull = sizeBytes > IMPORTED_BYTES_MAX
      sizeBytes += imports.reduce((sum, one) => sum + one.text.length, text.length)
      return isFull
    })
    yield left.splice(0, count < 0 ? left.length : count)
  } while (left.length > 0)
}

/** Returns why a schema is incompatible with earlier versions. Throws if it is invalid. */
async function problemsOf(
  session: Session,
  source: SchemaSource,
  {
    state,
    subject,
    versions,
  }: { state: RegistryState; subject: string; versions: readonly Version[] },
): Promise<string[]> {
  const { compatibilityLevel: level, compatibilityPolicy } = state.configOf(subject)
  const job = {
    type: 'compare',
    source,
    level,
    isLenient: compatibilityPolicy === 'LENIENT',
  } as const
  for (const earlier of batchesOf(state, versions)) {
    const { messages } = await analyzed(session, { ...job, earlier })
    if (messages.length > 0) return messages
  }
  return []
}

/** Records may name a schema by the GUID that it has in its source. */
function expectGuidKept(state: RegistryState, id: number, schema: Schema): void {
  const { guid, hash, metadata } = schema
  const stored = state.schema(id)
  if (stored !== undefined) {
    if (state.resolveGuid(guid).includes(id)) return
    throw notPermitted(`ID ${id} already has the GUID ${stored.guid}, so it cannot have ${guid}`)
  }
  const isSame = (one: number) =>
    state.hashOf(one) === hash && hasMetadata(state.schema(one)!, metadata)
  if (state.idsWithGuid(guid).every(isSame)) return
  throw notPermitted(`The GUID ${guid} has been given to another schema`)
}

export async function register(session: Session, input: Input): Promise<VersionBody> {
  const { registry } = session
  const { subject } = input
  authorize(session, 'write', subject)
  const submission = submissionIn(input.body)
  const { id, version } = submission
  // IDs belong to the whole cluster.
  if (id !== undefined) authorize(session, 'alterConfigs', GLOBAL)
  const given = (input.body as VersionBody).follows
  const follows = Number.isSafeInteger(given) ? given : undefined
  const untilMs = registry.clock.monotonicMs() + CONFLICTS_MS
  do {
    const state = await registry.current()
    const targets = () => basisOf(state, GLOBAL, withReferences(session, state, submission))
    const before = targets()
    const { schema, source, isNormalized } = await identify(session, state, input, submission)
    if (state !== registry.state || targets() !== before) continue
    if (submission.guid !== undefined) expectGuidKept(state, id!, schema)
    const existing = state.find(subject, { ...schema, isNormalized })
    const isRepeated = (id ?? existing?.id) === existing?.id && version === undefined
    if (existing !== undefined && isRepeated)
      return versionBody(state.schema(existing.id)!, existing)
    expectWritable(state, subject)
    expectModeFor(state, subject, id)
    const basis = basisOf(state, subject, schema)
    if (id === undefined) await expectCompatible(session, state, subject, { schema, source })
    const command = { type: 'register', subject, schema, isNormalized, basis, id, version } as const
    const [added] = (await change(session, 'RegisterSchema', { ...command, follows })).versions
    if (added === undefined) continue
    return versionBody(registry.state.schema(added.id) ?? { ...schema, guid: added.guid! }, added)
  } while (registry.clock.monotonicMs() < untilMs)
  throw new RegistryError(UNAVAILABLE, `Subject ${subject} keeps changing; try again`)
}

async function expectCompatible(
  session: Session,
  state: RegistryState,
  subject: string,
  { schema, source }: Pick<Identified, 'schema' | 'source'>,
): Promise<void> {
  const level = state.configOf(subject).compatibilityLevel
  const versions = state.predecessors(subject, schema.metadata)
  const messages = await problemsOf(session, source, { state, subject, versions })
  if (messages.length === 0) return
  const start = 'Schema being registered is incompatible with an earlier schema for subject'
  throw new RegistryError(INCOMPATIBLE, `${start} "${subject}" (${level}): ${messages.join(' ')}`)
}

export async function lookUp(session: Session, input: Input): Promise<VersionBody> {
  const { subject } = input
  authorize(session, 'describe', subject)
  const submission = { ...submissionIn(input.body), id: undefined }
  const state = await session.registry.current()
  const withDeleted = input.flag('deleted')
  versionsIn(state, subject, withDeleted)
  const { schema, isNormalized } = await identify(session, state, input, submission)
  const found = state.find(subject, { ...schema, isNormalized }, withDeleted)
  if (found === undefined) throw new RegistryError(SCHEMA_NOT_FOUND, 'Schema not found')
  return formatted(session, versionBody(state.schema(found.id)!, found), input.text('format'))
}

/** Without a version, this gives the verdict that a registration would get. */
export function testCompatibility(session: Session, input: Input): Promise<object> {
  return verdictFor(session, input).catch((error: unknown) => {
    // As in Confluent's registry, only a verbose verdict has room for the reason.
    const isInvalid = error instanceof RegistryError && error.code === INVALID_SCHEMA
    if (isInvalid && input.flag('verbose')) return verdictOf(input, [error.message])
    throw error
  })
}

async function verdictFor(session: Session, input: Input): Promise<object> {
  const { subject, version } = input
  authorize(session, 'describe', subject)
  const submission = { ...submissionIn(input.body), id: undefined }
  const state = await session.registry.current()
  const { schema, source, isNormalized } = await identify(session, state, input, submission)
  const isRegistered = state.find(subject, { ...schema, isNormalized }) !== undefined
  if (version === undefined && isRegistered) return verdictOf(input, [])
  const live = state.versions(subject)
  const named = version === LATEST ? live.slice(-1) : live.filter((one) => one.version === version)
  if (version !== undefined && version !== LATEST && named.length === 0) {
    throw new RegistryError(VERSION_NOT_FOUND, `Version ${version} not found.`)
  }
  const versions = version === undefined ? state.predecessors(subject, schema.metadata) : named
  return verdictOf(input, await problemsOf(session, source, { state, subject, versions }))
}

const verdictOf = (input: Input, messages: readonly string[]) => ({
  is_compatible: messages.length === 0,
  messages: input.flag('verbose') ? messages : undefined,
})
