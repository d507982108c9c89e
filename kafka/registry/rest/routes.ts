/** Confluent's REST API as a function. `http/registry/` serves it, and the console calls it. */
import {
  METHOD_NOT_ALLOWED,
  NO_SUCH_ROUTE,
  RegistryError,
  type RestRequest,
  type SchemaBody,
} from '../../../libraries/schemas/rest-types.ts'
import { FORMATS } from '../../../libraries/schemas/schema.ts'
import * as changes from './changes.ts'
import { Input, NO_CONTEXTS } from './input.ts'
import * as reads from './reads.ts'
import type { Session } from './session.ts'
import { lookUp, register, testCompatibility } from './submissions.ts'

type Handler = (session: Session, input: Input) => unknown

/** The text of a schema as the whole body of a response. */
const textOf =
  (handler: (session: Session, input: Input) => Promise<SchemaBody>): Handler =>
  async (session, input) =>
    Buffer.from((await handler(session, input)).schema)

const CONFIG = { GET: changes.getConfig, PUT: changes.setConfig, DELETE: changes.deleteConfig }
const MODE = { GET: changes.getMode, PUT: changes.setMode, DELETE: changes.deleteMode }

export const ROUTES: Readonly<Record<string, Readonly<Record<string, Handler>>>> = {
  '/schemas/ids/{id}': { GET: reads.schemaById },
  '/schemas/ids/{id}/schema': { GET: textOf(reads.schemaById) },
  '/schemas/ids/{id}/hash': { GET: reads.hashOfId },
  '/schemas/ids/{id}/subjects': {
    GET: async (session, input) => {
      const users = await reads.usersOfSchema(session, input)
      return input.page([...new Set(users.map(({ subject }) => subject))])
    },
  },
  '/schemas/ids/{id}/versions': {
    GET: async (session, input) => {
      const users = await reads.usersOfSchema(session, input)
      return input.page(users).map(({ subject, version }) => ({ subject, version }))
    },
  },
  '/schemas/guids/{guid}': { GET: reads.schemaById },
  '/schemas/guids/{guid}/ids': { GET: reads.idsOfGuid },
  '/schemas/types': { GET: () => FORMATS },
  '/schemas': { GET: reads.listSchemas },
  '/subjects': { GET: reads.listSubjects },
  '/subjects/{subject}': { POST: lookUp, DELETE: changes.deleteVersions },
  '/subjects/{subject}/metadata': { GET: reads.latestWithMetadata },
  '/subjects/{subject}/versions': { GET: reads.listVersions, POST: register },
  '/subjects/{subject}/versions/{version}': {
    GET: reads.getVersion,
    DELETE: changes.deleteVersions,
  },
  '/subjects/{subject}/versions/{version}/schema': { GET: textOf(reads.getVersion) },
  '/subjects/{subject}/versions/{version}/referencedby': { GET: reads.referrers },
  '/compatibility/subjects/{subject}/versions': { POST: testCompatibility },
  '/compatibility/subjects/{subject}/versions/{version}': { POST: testCompatibility },
  // `:.:` is the default context, which is the only one.
  '/config(?:/(?::|%3[Aa])\\.(?::|%3[Aa]))?': CONFIG,
  '/config/{subject}': CONFIG,
  '/mode(?:/(?::|%3[Aa])\\.(?::|%3[Aa]))?': MODE,
  '/mode/{subject}': MODE,
  '/contexts': { GET: () => ['.'] },
  '/v1/metadata/id': {
    GET: ({ clusterId }) => {
      const clusters = { 'kafka-cluster': clusterId, 'schema-registry-cluster': 'schema-registry' }
      return { scope: { path: [], clusters }, id: clusterId }
    },
  },
  '/v1/metadata/version': { GET: ({ version }) => ({ version, commitId: '' }) },
  '': { GET: () => ({}), POST: () => ({}) },
}

const PATTERNS = Object.entries(ROUTES).map(([path, handlers]) => {
  return { pattern: new RegExp(`^${path.replace(/\{(\w+)\}/g, '(?<$1>[^/]+)')}/?$`), handlers }
})

/** Resolves with JSON, or with a Buffer that is the whole body. Rejects with RegistryError. */
export async function serveRest(session: Session, request: RestRequest): Promise<unknown> {
  // A client that is configured with a trailing slash sends two.
  const [, path, query] = /^([^?]*)\??(.*)$/s.exec(request.path.replace(/^\/+/, '/'))!
  for (const { pattern, handlers } of PATTERNS) {
    const found = pattern.exec(path!)
    if (found === null) continue
    const handler = handlers[request.method === 'HEAD' ? 'GET' : request.method]
    if (handler !== undefined)
      return handler(session, new Input(found.groups ?? {}, query!, request.body))
    const message = `This path accepts only ${Object.keys(handlers).join(', ')}`
    throw new RegistryError(METHOD_NOT_ALLOWED, message)
  }
  throw new RegistryError(
    NO_SUCH_ROUTE,
    path!.startsWith('/contexts/') ? NO_CONTEXTS : 'No such route',
  )
}
