/** Gives a user of the HTTP API access to the schema registry, whether built in or external. */

import type { ClientPermissions } from '../../kafka/client-permissions.ts'
import type { Analyzer } from '../../kafka/registry/analysis-types.ts'
import { httpTransport } from '../../libraries/schemas/http-transport.ts'
import { RegistryError, TIMED_OUT, type Transport } from '../../libraries/schemas/rest-types.ts'
import type { NodeView } from '../../node/node-view.ts'
import { VERSION } from '../../node/version.ts'
import type { DecoderPool } from '../decoder/decoder-pool.ts'
import { DecodingError } from '../decoder/decoder-process.ts'
import { registryUrlOf } from '../decoder/schema-sources.ts'
import type { Gatekeeper } from '../server/gatekeeper.ts'
import type { ApiContext } from '../server/handlers.ts'
import type { RegistryApi } from './site.ts'

const EXTERNAL_TIMEOUT_MS = 2000

type RegistryNode = Pick<NodeView, 'schemas' | 'identity'>

let routes: Promise<typeof import('../../kafka/registry/rest/routes.ts')> | undefined

/** Serves the REST API of this cluster's registry. Its code is loaded on first use. */
export function builtInRegistry(
  { schemas: registry, identity: { clusterId } }: RegistryNode,
  permissions: ClientPermissions,
  analyzer: Analyzer,
): Transport {
  return async (request) => {
    routes ??= import('../../kafka/registry/rest/routes.ts')
    return (await routes).serveRest(
      { registry, permissions, analyzer, clusterId, version: VERSION },
      request,
    )
  }
}

export function registryApiOf(
  node: NodeView,
  gatekeeper: Gatekeeper,
  decoder: DecoderPool,
): RegistryApi {
  return {
    admit: (request) => gatekeeper.admitClient(request),
    countResponse: (status) => node.schemas.probe.countResponse(status),
    transportFor: ({ user, account }, signal) =>
      builtInRegistry(
        node,
        node.server.permissionsOf(user),
        analyzerOf(decoder, { account, signal }),
      ),
  }
}

function analyzerOf(decoder: DecoderPool, user: Pick<ApiContext, 'account' | 'signal'>): Analyzer {
  return (analysis) =>
    decoder.run({ analysis }, user.account, user.signal).catch((error: unknown) => {
      if (!(error instanceof DecodingError)) throw error
      throw new RegistryError(TIMED_OUT, `Checking the schema failed because ${error.reason}`)
    })
}

/** Returns the registry that the console reads, or undefined if there is none yet. */
export function registryFor(
  node: RegistryNode & Pick<NodeView, 'settings'>,
  permissions: ClientPermissions,
): Transport | undefined {
  const url = registryUrlOf(node.settings)
  if (url !== null) return httpTransport({ urls: [url], timeoutMs: EXTERNAL_TIMEOUT_MS })
  // The console only reads stored schemas, which needs no analysis.
  const analyzer = () => Promise.reject(new Error('the console must not submit a schema'))
  return node.schemas.exists ? builtInRegistry(node, permissions, analyzer) : undefined
}
