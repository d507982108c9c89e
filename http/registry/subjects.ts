/** Lists and describes subjects for the console, from the built-in or an external registry. */

import type { Part } from '../../libraries/schemas/framing.ts'
import { RestClient } from '../../libraries/schemas/rest-client.ts'
import { RegistryError, type VersionBody } from '../../libraries/schemas/rest-types.ts'
import { topicOf } from '../../libraries/schemas/subjects.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import type { SchemaVersion } from '../api/subjects.ts'
import { pageOf, searchFor } from '../cluster/lists.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import type { DecoderPool } from '../decoder/decoder-pool.ts'
import { expectPermission, HttpError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { registryFor } from './access.ts'

export const subjectHandlers = (decoder: DecoderPool) => ({
  subjects: listSubjects,
  subject: describeSubject,
  templates: (request: RequestOf<'templates'>, context: ApiContext) =>
    listTemplates(request, context, decoder),
})

async function listSubjects(
  request: RequestOf<'subjects'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'subjects'>> {
  const transport = registryFor(cluster.node, cluster.permissions)
  if (transport === undefined) return { items: [], total: 0 }
  const client = new RestClient(transport)
  const matches = searchFor(request)
  // An external registry does not know the user, so the ACLs are applied here.
  const names = (await client.subjects().catch(rethrow)).filter(
    (name) =>
      matches(name) &&
      cluster.permissions.allows('describe', 'topic', cluster.node.schemas.topicOf(name)),
  )
  const { items: page, total } = pageOf(names, request, (name) => name)
  const latest = await Promise.all(page.map((one) => client.version(one, 'latest'))).catch(rethrow)
  const items = page.flatMap((subject, at) => {
    if (latest[at] === undefined) return []
    const { schemaType: format = 'AVRO', version: latestVersion, id: latestId } = latest[at]
    return { subject, topic: existingTopic(cluster, subject), format, latestVersion, latestId }
  })
  return { items, total }
}

async function describeSubject(
  request: RequestOf<'subject'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'subject'>> {
  const { subject } = request
  expectPermission(cluster.permissions, 'describe', 'topic', cluster.node.schemas.topicOf(subject))
  const missing = (what: string) => new HttpError(404, 'SCHEMA_NOT_FOUND', `${what} does not exist`)
  const transport = registryFor(cluster.node, cluster.permissions)
  const client = transport && new RestClient(transport)
  const versions = (await client?.versions(subject).catch(rethrow)) ?? []
  const { version = versions.at(-1) } = request
  if (client === undefined || version === undefined) throw missing(`Subject ${subject}`)
  const { base = versions.findLast((one) => one < version) } = request
  const read = async (number: number) => {
    const body = await client.version(subject, number)
    if (body === undefined) throw missing(`Version ${number} of subject ${subject}`)
    return versionOf(body)
  }
  const [compatibility, selected, compared] = await Promise.all([
    client.level(subject),
    read(version),
    base === undefined ? null : read(base),
  ]).catch(rethrow)
  const topic = existingTopic(cluster, subject)
  return { subject, topic, compatibility, versions, selected, base: compared }
}

async function listTemplates(
  { topic }: RequestOf<'templates'>,
  { cluster, account, signal }: ApiContext,
  decoder: DecoderPool,
): Promise<ResponseOf<'templates'>> {
  cluster.topic(topic, 'describe')
  const { node, permissions } = cluster
  const registry = registryFor(node, permissions)
  const all = registry ? await new RestClient(registry).subjects().catch(rethrow) : []
  const subjectsOf = (part: Part) => {
    const isShared = node.schemas.strategyOf(topic, part) === 'RecordNameStrategy'
    // Subjects of the form TOPIC-NAME are usually for values, even without the setting.
    const isOwn =
      part === 'value' || node.schemas.strategyOf(topic, part) === 'TopicRecordNameStrategy'
    return all.filter((subject) => {
      const owner = topicOf(subject, () => true)
      const isCandidate = owner === subject ? isShared : owner === topic && isOwn
      return isCandidate && permissions.allows('describe', 'topic', node.schemas.topicOf(subject))
    })
  }
  const templates = { key: subjectsOf('key'), value: subjectsOf('value') }
  return { items: await decoder.run({ topic, templates }, account, signal, registry) }
}

function existingTopic({ image, node }: UserCluster, subject: string): string | null {
  const topic = node.schemas.topicOf(subject)
  return topic !== subject && image.topics.has(topic) ? topic : null
}

function versionOf(body: VersionBody): SchemaVersion {
  const { version, id, guid = null, schemaType: format = 'AVRO', schema, ts = null } = body
  return {
    version,
    id,
    guid,
    format,
    schema,
    references: body.references ?? [],
    registeredAtMs: ts,
  }
}

function rethrow(error: unknown): never {
  if (!(error instanceof RegistryError)) throw error
  if (error.status === 422) throw new HttpError(400, 'INVALID_REQUEST', error.message)
  throw new HttpError(503, 'SCHEMA_UNAVAILABLE', error.message)
}
