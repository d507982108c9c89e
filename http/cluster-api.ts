/** Assembles the HTTP API of a node from its handlers and queries. */

import type { PrometheusMetrics } from '../base/real/exposition.ts'
import type { Subject } from '../base/security/authorizer.ts'
import type { World } from '../base/world.ts'
import type { Node } from '../node/node.ts'
import type { NodeView } from '../node/node-view.ts'
import { httpTokensOf } from '../node/security/oauth-verifier.ts'
import { ACCESS_HANDLERS } from './cluster/access.ts'
import { BACKUP_HANDLERS } from './cluster/backups.ts'
import { connectionOf } from './cluster/connection.ts'
import {
  COMMITTED_OFFSETS,
  GROUP_DETAIL,
  GROUP_SUMMARIES,
  WAITING_GROUPS,
} from './cluster/group-queries.ts'
import { deleteGroup, describeGroup, listGroups } from './cluster/groups.ts'
import { LOG_SIZES } from './cluster/log-sizes.ts'
import { MIRROR_HANDLERS } from './cluster/mirror.ts'
import { nodeHandlers, nodeStatusQuery } from './cluster/nodes.ts'
import { resetOffsets } from './cluster/offset-reset.ts'
import { overviewHandlers } from './cluster/overview.ts'
import { RateCache } from './cluster/rates.ts'
import { REBALANCE_HANDLERS } from './cluster/rebalancing.ts'
import { describeTask } from './cluster/tasks.ts'
import { topicHandlers } from './cluster/topics.ts'
import {
  abortTransaction,
  COORDINATED_TRANSACTIONS,
  listTransactions,
  OPEN_RANGES,
} from './cluster/transactions.ts'
import { type NodeQuery, nodeUnion, serveQueries, UserCluster } from './cluster/user-cluster.ts'
import { DecoderPool } from './decoder/decoder-pool.ts'
import { schemaDirectoryOf } from './decoder/schema-sources.ts'
import { type FaultControl, faultHandlers } from './dev-faults.ts'
import { drainHandler } from './drain.ts'
import { startDiagnosis } from './health/handlers.ts'
import { nodeStateHandlers } from './node-state.ts'
import { readinessOf } from './readiness.ts'
import { browseHandlers } from './records/browse.ts'
import { exportHandler } from './records/export.ts'
import { produceHandler } from './records/produce.ts'
import { OTHER_READERS } from './records/queue-deletion.ts'
import { queueHandlers } from './records/queues.ts'
import { RecordReader } from './records/record-reader.ts'
import { storyHandler } from './records/story.ts'
import { tailHandler } from './records/tail.ts'
import { registryApiOf } from './registry/access.ts'
import type { RegistryApi } from './registry/site.ts'
import { subjectHandlers } from './registry/subjects.ts'
import { SCRAPE_ADDRESS, scrapeTargetHandlers } from './scrape-targets.ts'
import { scrapeHandlers } from './scrapes.ts'
import { Authenticator } from './server/authenticator.ts'
import type { DrainToken } from './server/drain-token.ts'
import { Gatekeeper } from './server/gatekeeper.ts'
import type { Handlers } from './server/handlers.ts'
import type { Api } from './server/router.ts'

const QUERIES = [
  LOG_SIZES,
  GROUP_SUMMARIES,
  GROUP_DETAIL,
  COMMITTED_OFFSETS,
  WAITING_GROUPS,
  OPEN_RANGES,
  COORDINATED_TRANSACTIONS,
  SCRAPE_ADDRESS,
  OTHER_READERS,
]

export interface ApiOptions {
  /** The registry that other components use too. */
  readonly metrics: PrometheusMetrics
  /** Exists only under `odradek dev`. */
  readonly faults?: FaultControl | undefined
  /** The client properties that `odradek dev --secure` has written. */
  readonly clientFile?: string | undefined
  readonly drainToken?: DrainToken | undefined
}

/** The node answers the queries of other nodes even if it has no HTTP port of its own. */
export function clusterApi(
  node: Node,
  world: World,
  { metrics, faults, clientFile, drainToken }: ApiOptions,
): Api & { readonly registry: RegistryApi } {
  const { clock, logger } = world
  const { settings, identity } = node
  const rates = new RateCache(node, clock)
  const nodeStatus = nodeStatusQuery(clock.nowMs())
  const logOut: NodeQuery<null, null> = {
    name: 'end-sessions',
    answer(_request, _node, _permissions, { user }) {
      gatekeeper.endSessionsOf(user.principal)
      return null
    },
  }
  serveQueries(node, [nodeStatus, logOut, ...QUERIES])
  const throttles = new Map<string, number>()
  const clusterFor = (user: Subject) =>
    new UserCluster({ node, clock, throttles, clientFile }, user)
  const decoder = new DecoderPool({ clock, logger, directory: schemaDirectoryOf(settings) })
  const reader = new RecordReader(decoder, world.random)
  const diagnosis = startDiagnosis(node, world, reader)
  const nodeState = nodeStateHandlers(node)
  const handlers: Handlers = {
    ...scrapeHandlers(node, world, metrics),
    ...scrapeTargetHandlers(),
    ...nodeState,
    monitoredThroughput: nodeState.throughput,
    drain: drainHandler(node, logger),
    ...diagnosis.handlers,
    ...(faults && faultHandlers(faults)),
    ...browseHandlers(reader),
    ...queueHandlers(reader),
    ...REBALANCE_HANDLERS,
    ...BACKUP_HANDLERS,
    ...MIRROR_HANDLERS,
    exportRecords: exportHandler(reader),
    tail: tailHandler(reader),
    tailByPost: tailHandler(reader),
    recordStory: storyHandler(reader),
    produce: (request, context) => produceHandler(request, context, decoder),
    ...overviewHandlers(rates),
    ...topicHandlers(rates),
    ...nodeHandlers(rates, nodeStatus),
    ...ACCESS_HANDLERS,
    ...subjectHandlers(decoder),
    task: describeTask,
    connection: (_request, { cluster }) => connectionOf(cluster),
    groups: listGroups,
    group: describeGroup,
    resetOffsets,
    deleteGroup,
    transactions: listTransactions,
    abortTransaction,
  }
  let authenticator: Authenticator | undefined
  const gatekeeper: Gatekeeper = new Gatekeeper({
    world,
    settings,
    clusterId: identity.clusterId,
    hasFaults: handlers.injectFault !== undefined,
    drainToken,
    authenticator: () => (authenticator ??= authenticatorOf(node, world)),
    permissionsOf: (user) => node.server.permissionsOf(user),
    isRestricted: (name) => node.member.authorizer?.current().isSuperUser(name) === false,
    async endSessionsEverywhere(user) {
      // A node that is fenced may still serve the console.
      const all = nodeUnion([settings.nodeId, ...node.quorum.image.brokers.keys()])
      return [...(await clusterFor(user).askAll(logOut, null, all)).unreachableNodes]
    },
  })
  return {
    clock,
    readiness: () => readinessOf(node),
    gatekeeper,
    handlers,
    registry: registryApiOf(node, gatekeeper, decoder),
    clusterFor,
    close() {
      diagnosis.close()
      decoder.close()
    },
  }
}

function authenticatorOf({ settings, member }: NodeView, world: World): Authenticator {
  const { clock, logger, random } = world
  return new Authenticator({
    clock,
    logger,
    users: member.users,
    tokens: httpTokensOf(settings, world),
    failedLoginDelayMs: settings.number('connection.failed.authentication.delay.ms'),
    randomBytes: (count) => random.bytes(count),
  })
}
