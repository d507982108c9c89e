/** Connects the schema registry to the rest of a node. */
import type { Logger } from '../../base/logger.ts'
import { RpcError } from '../../base/rpc.ts'
import type { Turn } from '../../base/turn.ts'
import { errorName, NONE } from '../../base/wire/errors.ts'
import type { World } from '../../base/world.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import type { TopicValues } from '../../kafka/config/topic-log-config.ts'
import {
  leaderOf,
  type MetadataImage,
  overridesOf,
  RESOURCE,
} from '../../kafka/metadata/image/image.ts'
import type { RaftQuorum } from '../../kafka/metadata/quorum/raft-quorum.ts'
import { REGISTRY_TOPIC } from '../../kafka/registry/records.ts'
import { SchemaRegistry } from '../../kafka/registry/registry.ts'
import { schemaFilter } from '../../kafka/registry/validation.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { NodeTopics } from '../adapters/topics.ts'
import { budgetOf } from '../client-state/heap.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Relay } from '../relay/relay.ts'

/** Calls to this service carry no user, because the calling node has authorized the request. */
const REGISTRY_SERVICE = 'schema-registry'
/** Passes a call on to the registry's leader, for a node that cannot connect to it. */
const DETOUR_SERVICE = 'schema-registry-detour'
/** Longer than any caller waits. */
const DETOUR_TIMEOUT_MS = 60_000
const NO_USER = { principal: ANONYMOUS, host: '' }

export function schemaRegistryOf(deps: {
  readonly world: World
  readonly turn: Turn
  readonly logger: Logger
  readonly topics: NodeTopics
  readonly member: Pick<ClusterMember, 'mesh' | 'quorum' | 'settings'>
  readonly relay: Relay
  refreshMetadata(): Promise<boolean>
}): SchemaRegistry {
  const { world, turn, logger, topics, member, relay, refreshMetadata } = deps
  const { name } = REGISTRY_TOPIC
  const topic = () => member.quorum.image.topics.get(name)
  const registry = new SchemaRegistry({
    clock: member.mesh.time.asClock(),
    turn,
    logger,
    maybe: world.maybe,
    refreshMetadata,
    bytesMax: () =>
      Math.min(member.settings().number('schema.registry.max.bytes'), budgetOf(world.heapBytes)),
    topicId: () => topic()?.id,
    topicSetting: (of, setting) =>
      overridesOf(member.quorum.image, RESOURCE.topic, of).get(setting),
    leader: () => leaderIn(member.quorum.image),
    isCutOff: () => member.mesh.contact() === 'cut-off',
    call: (leaderId, body, timeoutMs) => {
      const nodeId = member.mesh.peers.reports.detourTo(leaderId) ?? leaderId
      const service = nodeId === leaderId ? REGISTRY_SERVICE : DETOUR_SERVICE
      return relay.call({ nodeId, user: NO_USER, service, body, timeoutMs })
    },
    createTopic: async () => {
      const errorCode = await topics.create(undefined, [name]).then(
        (errorCodes) => errorCodes.get(name) ?? NONE,
        (error: unknown) => {
          if (error instanceof Unavailable) return error.errorCode
          throw error
        },
      )
      return errorCode === NONE ? undefined : `${name} was not created (${errorName(errorCode)})`
    },
  })
  serveRegistry(relay, registry, member.quorum)
  return registry
}

function leaderIn(image: MetadataImage): number {
  const partition = image.topics.get(REGISTRY_TOPIC.name)?.partitions[0]
  return partition === undefined ? -1 : leaderOf(image, partition)
}

/** Serves the calls that the registries of all nodes make to the leader. */
function serveRegistry(relay: Relay, registry: SchemaRegistry, quorum: RaftQuorum): void {
  relay.serve(REGISTRY_SERVICE, (_user, request) => registry.serve(request))
  relay.serve(DETOUR_SERVICE, async (user, body) => {
    const call = { user, body, service: REGISTRY_SERVICE, timeoutMs: DETOUR_TIMEOUT_MS }
    const response = await relay.call({ ...call, nodeId: leaderIn(quorum.image) })
    if (response !== undefined) return response
    throw new RpcError('unavailable', 'the leader of the schema registry did not respond')
  })
}

/** Adds the check of schema IDs to the settings of a topic that asks for it. */
export function withValidation(registry: SchemaRegistry, topic: string, values: TopicValues) {
  const recordFilter = schemaFilter(registry, topic, values.validatedParts)
  if (recordFilter === undefined) return values
  registry.follow()
  return { ...values, log: { ...values.log, recordFilter } }
}
