/** The handler and required ACLs of DescribeCluster. */
import {
  CLUSTER_AUTHORIZATION_FAILED,
  MISMATCHED_ENDPOINT_TYPE,
  NONE,
  UNSUPPORTED_ENDPOINT_TYPE,
} from '../../base/wire/errors.ts'
import { describeCluster as schema } from '../../base/wire/messages/60-describe-cluster.ts'
import { clusterOperations } from './authorized-operations.ts'
import { defineApi, type HandlerContext } from './define.ts'
import { livenessOf, reportedController } from './leaders.ts'

/** Endpoint types (KIP-919). */
const BROKERS = 1
const CONTROLLERS = 2

export const describeCluster = defineApi(schema, {
  requiredAcls: { within: [{ to: 'describe', on: 'cluster' }] },
  async handle(context, request) {
    const { cluster } = context.broker
    const { endpointType } = request
    if (endpointType !== BROKERS) {
      const isKnown = endpointType === CONTROLLERS
      return {
        errorCode: isKnown ? MISMATCHED_ENDPOINT_TYPE : UNSUPPORTED_ENDPOINT_TYPE,
        errorMessage: isKnown
          ? 'The request was sent to a broker endpoint. Controllers have no client listener.'
          : `Unsupported endpoint type ${endpointType}`,
        clusterId: '',
        brokers: [],
      }
    }
    const liveness = livenessOf(cluster, context.listener)
    return {
      errorCode: NONE,
      clusterId: cluster.clusterId,
      // Unlike Metadata, report -1 when the quorum has no leader, so that operators see it.
      controllerId: cluster.controllerId === -1 ? -1 : reportedController(cluster, liveness),
      brokers: cluster
        .brokers(context.listener)
        .filter(({ isFenced }) => request.includeFencedBrokers || !isFenced)
        .map(({ nodeId, host, port, rack, isFenced }) => ({
          brokerId: nodeId,
          host,
          port,
          rack,
          isFenced,
        })),
      clusterAuthorizedOperations: clusterOperations(
        context.permissions,
        request.includeClusterAuthorizedOperations,
      ),
      ...(request.includeUnlistedNodes && {
        unlistedNodes: cluster.nodesWithout?.(context.listener) ?? [],
        history: cluster.history ?? '',
        drainedNodeId: cluster.isDrained ? cluster.nodeId : -1,
      }),
      ...(request.includeHealth && (await healthOf(context))),
    }
  },
})

/** Findings name topics and directories, so they need the same ACL as DescribeLogDirs. */
async function healthOf({ broker: { cluster }, permissions }: HandlerContext) {
  const { nodeId } = cluster
  if (!permissions.check('describe', 'cluster')) {
    return { health: { nodeId, errorCode: CLUSTER_AUTHORIZATION_FAILED, findings: [] } }
  }
  const mayDescribe = (topic: string) => permissions.allows('describe', 'topic', topic)
  const { warnings = [], ...found } = await cluster.health(mayDescribe)
  return { health: { nodeId, ...found }, warnings }
}
