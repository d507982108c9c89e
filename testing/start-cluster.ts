/** `odradek/testing`: the in-process cluster, with the schema registry's HTTP server added. */

import { UserError } from '../base/errors.ts'
import { builtInRegistry } from '../http/registry/access.ts'
import { RegistrySite } from '../http/registry/site.ts'
import { expectNoBrowser } from '../http/server/gatekeeper.ts'
import { HttpServer } from '../http/server/server.ts'
import { ANONYMOUS } from '../kafka/client-permissions.ts'
import { nodeSecurity } from '../kafka/config/node-security.ts'
import type { Analyzer } from '../kafka/registry/analysis-types.ts'
import { startCluster as start, type TestCluster, type TestClusterOptions } from './cluster.ts'
import type { RegistryListener } from './registry-listener.ts'

export { TestCluster, type TestClusterOptions, TestNode, type TestTopic } from './cluster.ts'

/** Starts a cluster and waits until it is ready. Throws UserError for invalid options. */
export function startCluster(options: TestClusterOptions = {}): Promise<TestCluster> {
  return start(options, listenForRegistry)
}

/** The schemas are the test's own, so they are parsed in this process. */
const analyzer: Analyzer = async (job) =>
  (await import('../kafka/registry/analysis.ts')).analyze(job)

const listenForRegistry: RegistryListener = async ({ settings, logger, port, run }) => {
  if (nodeSecurity(settings).authorization !== undefined) {
    throw new UserError('schemaRegistry cannot be combined with authentication or ACLs in a test')
  }
  const site = new RegistrySite(logger)
  const user = { principal: ANONYMOUS, host: '127.0.0.1' }
  site.attach({
    admit: async (request) => {
      expectNoBrowser(request)
      return { account: '', user }
    },
    countResponse() {},
    transportFor: () => (request) =>
      run((node, resume) => {
        const inside: Analyzer = (job) => analyzer(job).finally(resume)
        return builtInRegistry(node, node.server.permissionsOf(user), inside)(request)
      }),
  })
  const server = new HttpServer(logger, [], undefined, site)
  await server.listen('127.0.0.1', port)
  return server
}
