/** The requests that read schemas, subjects and versions. */
import {
  FORBIDDEN,
  RegistryError,
  SCHEMA_NOT_FOUND,
  UNPROCESSABLE,
  type VersionBody,
} from '../../../libraries/schemas/rest-types.ts'
import { LATEST, versionIn, versionsIn } from '../lookups.ts'
import { GLOBAL } from '../records.ts'
import type { RegistryState, StoredSchema, Version } from '../state.ts'
import { type Input, subjectIn } from './input.ts'
import { authorize, formatted, maySee, type Session, schemaBody, versionBody } from './session.ts'

/** The default of Confluent's registry. */
const LISTED_SCHEMAS = 1000
const LISTED_BYTES_MAX = 32 * 1024 * 1024

/** Returns the schemas that the path names by ID or by GUID, if the user may see one of them. */
async function schemasOf(session: Session, input: Input): Promise<StoredSchema[]> {
  const { registry, permissions } = session
  const guid = input.field('guid')?.toLowerCase()
  const text = guid ?? input.field('id')!
  const find = (state: RegistryState) => {
    const ids =
      guid === undefined ? [/^\d+$/.test(text) ? Number(text) : 0] : state.resolveGuid(guid)
    return ids.flatMap((id) => (state.usersOf(id).length > 0 && state.schema(id)) || [])
  }
  const visible = (state: RegistryState) =>
    find(state).filter(({ id }) => state.usersOf(id).some((one) => maySee(session, one.subject)))
  // An ID never changes its meaning, so only a miss needs the leader.
  const known = visible(registry.state)
  if (known.length > 0) return known
  const state = await registry.current()
  const [first] = find(state)
  if (first === undefined)
    throw new RegistryError(SCHEMA_NOT_FOUND, `Schema ${text.slice(0, 40)} not found`)
  if (visible(state).length > 0) return visible(state)
  permissions.check('describe', 'topic', registry.topicOf(state.usersOf(first.id)[0]!.subject))
  const needed = 'the Describe permission on the topic of one of its subjects'
  throw new RegistryError(FORBIDDEN, `Schema ${text} needs ${needed}`)
}

export async function schemaById(session: Session, input: Input) {
  const [schema] = await schemasOf(session, input)
  const body = await formatted(session, schemaBody(schema!), input.text('format'))
  if (!input.flag('fetchMaxId')) return body
  return { ...body, maxId: (await session.registry.current()).highestId }
}

/** Lets an import check that it would give a permanently deleted ID to the same schema. */
export async function hashOfId(session: Session, input: Input) {
  authorize(session, 'alterConfigs', GLOBAL)
  const hash = (await session.registry.current()).hashOf(Number(input.field('id')))
  if (hash === undefined) throw new RegistryError(SCHEMA_NOT_FOUND, 'Schema not found')
  return { hash }
}

export async function idsOfGuid(session: Session, input: Input) {
  await session.registry.current()
  return (await schemasOf(session, input)).map(({ id }) => ({ context: '.', id }))
}

export async function usersOfSchema(session: Session, input: Input): Promise<Version[]> {
  const state = await session.registry.current()
  const [schema] = await schemasOf(session, input)
  return state
    .usersOf(schema!.id)
    .filter((one) => (input.flag('deleted') || !one.isDeleted) && maySee(session, one.subject))
    .sort((a, b) =>
      a.subject === b.subject ? a.version - b.version : a.subject < b.subject ? -1 : 1,
    )
}

/** Applies the parameters `deleted` and `deletedOnly`. */
function selected(versions: readonly Version[], input: Input): readonly Version[] {
  const isOnly = input.flag('deletedOnly')
  if (input.flag('deleted') && !isOnly) return versions
  return versions.filter(({ isDeleted }) => isDeleted === isOnly)
}

function subjectsIn(session: Session, state: RegistryState, input: Input): string[] {
  const given = input.text('subjectPrefix')?.replace(/^:[*.]:/, '') ?? ''
  const prefix = given.startsWith(':.') ? subjectIn(given) : given
  const isListed = (subject: string) => subject.startsWith(prefix) && maySee(session, subject)
  return [...state.subjects()].filter(isListed).sort()
}

export async function listSubjects(session: Session, input: Input): Promise<string[]> {
  const state = await session.registry.current()
  const isOnly = input.flag('deletedOnly')
  const isAny = input.flag('deleted') && !isOnly
  const isListed = (subject: string) => isAny || (state.versions(subject).length === 0) === isOnly
  return input.page(subjectsIn(session, state, input).filter(isListed))
}

export async function listSchemas(session: Session, input: Input): Promise<VersionBody[]> {
  const state = await session.registry.current()
  const all = subjectsIn(session, state, input).flatMap((subject) => {
    return selected(state.versions(subject, true), input).slice(input.flag('latestOnly') ? -1 : 0)
  })
  const bodies = input
    .page(all, LISTED_SCHEMAS)
    .map((one) => versionBody(state.schema(one.id)!, one))
  const sizeBytes = bodies.reduce((sum, { id }) => sum + state.schema(id)!.sizeBytes, 0)
  if (sizeBytes <= LISTED_BYTES_MAX) return bodies
  throw new RegistryError(UNPROCESSABLE, 'The list is too large; read it with offset and limit')
}

export async function listVersions(session: Session, input: Input): Promise<number[]> {
  const { subject } = input
  authorize(session, 'describe', subject)
  const state = await session.registry.current()
  const versions = versionsIn(state, subject, input.flag('deleted') || input.flag('deletedOnly'))
  return input.page(selected(versions, input)).map(({ version }) => version)
}

export async function getVersion(session: Session, input: Input): Promise<VersionBody> {
  const { registry } = session
  const { subject, version = LATEST } = input
  authorize(session, 'describe', subject)
  // Deserializers fetch references by their version, so that must work during an election too.
  const isKnown = registry.state.version(subject, version) !== undefined
  if (isKnown) await registry.catchUp()
  const state = isKnown ? registry.state : await registry.current()
  const found = versionIn(state, subject, version, input.flag('deleted'))
  return formatted(session, versionBody(state.schema(found.id)!, found), input.text('format'))
}

export async function referrers(session: Session, input: Input): Promise<number[]> {
  const { subject, version = LATEST } = input
  authorize(session, 'describe', subject)
  const state = await session.registry.current()
  const ids = state.referrersOf(versionIn(state, subject, version, true))
  const isLive = (id: number) => state.usersOf(id).some(({ isDeleted }) => !isDeleted)
  return input.page(ids.filter(isLive).sort((a, b) => a - b))
}

/** Returns the latest version whose metadata has the properties in `key` and `value`. */
export async function latestWithMetadata(session: Session, input: Input): Promise<VersionBody> {
  const { subject } = input
  authorize(session, 'describe', subject)
  const state = await session.registry.current()
  const values = input.all('value')
  const found = versionsIn(state, subject, input.flag('deleted')).findLast(({ id }) => {
    const properties = state.schema(id)!.metadata?.properties
    return input.all('key').every((key, at) => properties?.[key] === values[at])
  })
  if (found === undefined) throw new RegistryError(SCHEMA_NOT_FOUND, 'Schema not found')
  return formatted(session, versionBody(state.schema(found.id)!, found), input.text('format'))
}
