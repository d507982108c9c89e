/** The routes that describe the serving node, as opposed to the whole cluster. */

import { isInternalTopic } from '../base/wire/topic-names.ts'
import type { ClientPermissions } from '../kafka/client-permissions.ts'
import { brokerSetting } from '../kafka/config/settings.ts'
import type { GroupSnapshot } from '../kafka/coordinator/group/group-reads.ts'
import type { Finding } from '../node/health/findings/finding.ts'
import { visible } from '../node/health/findings/visibility.ts'
import { LISTED_MAX } from '../node/health/samples/group-census.ts'
import { verdictOf } from '../node/health/verdict.ts'
import type { NodeView } from '../node/node-view.ts'
import { VERSION } from '../node/version.ts'
import { expectPermission, HttpError } from './server/errors.ts'
import type { Handlers } from './server/handlers.ts'

type Source = Pick<
  NodeView,
  | 'health'
  | 'identity'
  | 'quorum'
  | 'partitions'
  | 'groups'
  | 'census'
  | 'lags'
  | 'throughput'
  | 'settings'
>

interface Caller {
  readonly permissions: ClientPermissions
}

export const nodeStateHandlers = (node: Source) => ({
  ...clusterHandlers(node),
  ...topicHandlers(node),
  ...groupHandlers(node),
})

function clusterHandlers(node: Source) {
  return {
    async localHealth(_request: object, { permissions }: Caller) {
      await node.health.refresh()
      const { nodeId, findings: all, counts } = node.health.report()
      const findings = visible<Finding & { offsets: string }>(all, permissions).map(
        ({ kind, resource, durationMs, offsets, evidence, action }) => {
          return { kind, resource, durationMs, offsets, evidence, action }
        },
      )
      const warnings = visible<Finding>(node.health.warnings(), permissions).map(
        ({ kind, resource, evidence, action }) => ({ kind, resource, evidence, action }),
      )
      return { isHealthy: verdictOf(all).status !== 'degraded', nodeId, findings, counts, warnings }
    },

    localCluster() {
      const { image } = node.partitions
      return {
        clusterId: node.identity.clusterId,
        version: VERSION,
        controller: node.quorum.leaderId,
        metadataOffset: image.offset,
        nodes: [...image.brokers.values()].map(({ id, epoch, isFenced, rack, endpoints }) => ({
          id,
          epoch,
          isFenced,
          rack,
          endpoints: endpoints.map(({ name, host, port }) => ({ name, host, port })),
        })),
      }
    },

    localQuorum() {
      const { quorum, partitions } = node
      return {
        leader: quorum.leaderId,
        epoch: quorum.leaderEpoch,
        highWatermark: quorum.highWatermark,
        appliedOffset: partitions.image.offset,
        voters: quorum.voters.map(({ nodeId, directoryId, logEndOffset }) => ({
          nodeId,
          directoryId,
          logEndOffset: logEndOffset < 0 ? null : logEndOffset,
          lag: logEndOffset < 0 ? null : Math.max(0, quorum.highWatermark - logEndOffset),
        })),
      }
    },

    localConfig(_request: object, { permissions }: Caller) {
      expectPermission(permissions, 'describeConfigs', 'cluster')
      return Object.fromEntries(
        [...node.settings.statics].map(([name, value]) => [
          name,
          isSecret(name) ? '(hidden)' : value,
        ]),
      )
    },
  } satisfies Handlers
}

function topicHandlers(node: Source) {
  return {
    localTopics: (_request: object, { permissions }: Caller) =>
      [...node.partitions.image.topics.values()]
        .filter(({ name }) => permissions.allows('describe', 'topic', name))
        .map(({ name, id, partitions }) => {
          return { name, id, isInternal: isInternalTopic(name), partitions: partitions.length }
        })
        .sort((a, b) => (a.name < b.name ? -1 : 1)),

    localTopic({ topic: name }: { readonly topic: string }, { permissions }: Caller) {
      // Authorize first, so that the response does not reveal whether the topic exists.
      expectPermission(permissions, 'describe', 'topic', name)
      const topic = node.partitions.image.topics.get(name)
      if (topic === undefined) throw notFound('topic', name)
      const partitions = topic.partitions.map(({ index, leader, leaderEpoch, replicas, isr }) => {
        const hosted = node.partitions.find(name, index)
        return {
          index,
          leader,
          leaderEpoch,
          replicas,
          isr,
          logStartOffset: hosted?.earliestOffset ?? null,
          highWatermark: hosted?.highWatermark ?? null,
          logEndOffset: hosted?.logEndOffset ?? null,
          sizeBytes: hosted?.log.sizeBytes() ?? null,
        }
      })
      return { name, id: topic.id, isInternal: isInternalTopic(name), partitions }
    },

    async throughput(_request: object, { permissions }: Caller) {
      const { completeSeconds: _, ...all } = await node.throughput.read()
      return { ...all, partitions: all.partitions.filter(isVisibleTo(permissions)) }
    },
  } satisfies Handlers
}

const TOO_MANY_GROUPS =
  `The heap of this node is too small to list more than ${LISTED_MAX} groups and offsets; ` +
  'use `odradek group list`'

function groupHandlers(node: Source) {
  return {
    async localGroups(_request: object, { permissions }: Caller) {
      const groups: ReturnType<typeof withVisibleTopics>[] = []
      let size = 0
      await node.census.each(({ groupId }) => {
        const group =
          permissions.allows('describe', 'group', groupId) && node.groups.groupSnapshot(groupId)
        if (!group) return
        size += 1 + group.offsets.length
        if (size > LISTED_MAX) throw new HttpError(503, 'TOO_MANY_GROUPS', TOO_MANY_GROUPS)
        groups.push(withVisibleTopics(group, permissions))
      })
      return groups
    },

    async localGroup({ group: name }: { readonly group: string }, { permissions }: Caller) {
      expectPermission(permissions, 'describe', 'group', name)
      const whole = node.groups.groupSnapshot(name)
      if (whole === undefined) throw notFound('group', name)
      const group = withVisibleTopics(whole, permissions)
      const lags = await node.lags.measure(group.offsets)
      const offsets = group.offsets.map((one, at) => {
        return { ...one, lag: lags[at]?.isKnown ? lags[at].records : null }
      })
      return { ...group, offsets }
    },
  } satisfies Handlers
}

const notFound = (resource: string, name: string) =>
  new HttpError(404, 'NOT_FOUND', `${resource} ${name} was not found on this node`)

const isVisibleTo =
  (permissions: ClientPermissions) =>
  ({ topic }: { readonly topic: string }) =>
    permissions.allows('describe', 'topic', topic)

/** A committed offset or an assignment also needs Describe on its topic. */
function withVisibleTopics(group: GroupSnapshot, permissions: ClientPermissions): GroupSnapshot {
  const isVisible = isVisibleTo(permissions)
  const members = group.members.map((member) => {
    return { ...member, assignment: member.assignment?.filter(isVisible) ?? null }
  })
  return { ...group, members, offsets: group.offsets.filter(isVisible) }
}

const SECRET = /password|secret|\.key$|jaas|credential/i
const isSecret = (name: string) => SECRET.test(name) || brokerSetting(name)?.type === 'PASSWORD'
