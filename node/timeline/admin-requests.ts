/**
 * Observes the administrative requests that this node serves. Changes that leave no trace in the
 * metadata, such as offset resets, become events. For the others, only the author is noted.
 */
import type { Clock } from '../../base/clock.ts'
import { CONCURRENT_TRANSACTIONS, NONE } from '../../base/wire/errors.ts'
import { replaySourceOf } from '../../base/wire/queue/replay-groups.ts'
import { ReplayProgress } from '../../base/wire/queue/replay-progress.ts'
import type { Infer, Struct } from '../../base/wire/schema.ts'
import { offsetCommit } from '../../kafka/api/08-offset-commit.ts'
import { createTopics } from '../../kafka/api/19-create-topics.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { deleteRecords } from '../../kafka/api/21-delete-records.ts'
import { initProducerId } from '../../kafka/api/22-init-producer-id.ts'
import { writeTxnMarkers } from '../../kafka/api/27-write-txn-markers.ts'
import { createAcls } from '../../kafka/api/30-create-acls.ts'
import { deleteAcls } from '../../kafka/api/31-delete-acls.ts'
import { alterConfigs } from '../../kafka/api/33-alter-configs.ts'
import { createPartitions } from '../../kafka/api/37-create-partitions.ts'
import { deleteGroups } from '../../kafka/api/42-delete-groups.ts'
import { electLeaders } from '../../kafka/api/43-elect-leaders.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import { alterPartitionReassignments } from '../../kafka/api/45-alter-partition-reassignments.ts'
import { offsetDelete } from '../../kafka/api/47-offset-delete.ts'
import { alterClientQuotas } from '../../kafka/api/49-alter-client-quotas.ts'
import { alterUserScramCredentials } from '../../kafka/api/51-alter-user-scram-credentials.ts'
import { updateFeatures } from '../../kafka/api/57-update-features.ts'
import { unregisterBroker } from '../../kafka/api/64-unregister-broker.ts'
import { alterShareGroupOffsets } from '../../kafka/api/91-alter-share-group-offsets.ts'
import { deleteShareGroupOffsets } from '../../kafka/api/92-delete-share-group-offsets.ts'
import type { Api, HandlerContext } from '../../kafka/api/define.ts'
import { outcomeOf } from '../../kafka/gate.ts'
import type { RequestObserver } from '../../kafka/server/api-dispatch.ts'
import { coordinatedTransactions } from '../coordination/transaction-views.ts'
import { DESCRIBE_CLUSTER } from '../health/findings/visibility.ts'
import type { NodeView } from '../node-view.ts'
import { AUTHOR_LABEL, type Authorship, authorOf } from './authors.ts'
import {
  groupDeleted,
  hangingAborted,
  lettersHandled,
  type Move,
  offsetsDeleted,
  offsetsReset,
  recordsDeleted,
  transactionAborted,
} from './data-events.ts'
import { condensed, type Occurrence } from './metadata-events.ts'

/** Bounds the memory of one request. The remaining resources get no author. */
const NAMES_MAX = 100
/** The default client IDs of the console, of `odradek` commands and of Kafka's admin client. */
const ADMIN_CLIENT = /^(odradek-console|odradek-cli|adminclient-\d+)$/

const CONFIG_EVENTS = ['config.changed', 'queue.paused', 'queue.resumed']

export interface AdminLog {
  addAdminEvents(events: readonly Occurrence[]): void
  addAuthorship(authorship: Authorship): void
}

type ObservedNode = Pick<NodeView, 'groups' | 'quorum' | 'transactions'>

interface Deps {
  readonly node: ObservedNode
  readonly clock: Clock
  readonly log: AdminLog
  readonly context: HandlerContext
}

type Watcher = (request: unknown, deps: Deps) => ReturnType<RequestObserver>

function authored<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  events: readonly string[],
  namesIn?: (request: Infer<Q>, node: ObservedNode) => readonly string[] | undefined,
): [number, Watcher] {
  const watcher: Watcher = (request, { node, clock, log, context }) => {
    if ((request as { validateOnly?: boolean }).validateOnly === true) return undefined
    const names = namesIn?.(request as Infer<Q>, node)?.slice(0, NAMES_MAX) ?? null
    const fromMs = clock.nowMs()
    return (response) => {
      if (outcomeOf(response).hasFailed) return
      log.addAuthorship({ author: authorOf(context), events, names, fromMs, toMs: clock.nowMs() })
    }
  }
  return [api.key, watcher]
}

function described<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  watch: (request: Infer<Q>, deps: Deps) => ((response: Infer<S>) => Occurrence[]) | undefined,
): [number, Watcher] {
  const watcher: Watcher = (request, deps) => {
    const eventsOf = watch(request as Infer<Q>, deps)
    if (eventsOf === undefined) return undefined
    return (response) => {
      const by = { label: AUTHOR_LABEL, value: authorOf(deps.context), needs: [DESCRIBE_CLUSTER] }
      const events = condensed(eventsOf(response as Infer<S>))
      deps.log.addAdminEvents(events.map((one) => ({ ...one, details: [...one.details, by] })))
    }
  }
  return [api.key, watcher]
}

interface Result {
  readonly errorCode: number
}

const succeeded = <T extends Result>(results: readonly T[]): T[] =>
  results.filter(({ errorCode }) => errorCode === NONE)

const nameOf = (
  node: ObservedNode,
  topic: { readonly name: string | null; readonly topicId: string },
) => topic.name || (node.quorum.image.topicNames.get(topic.topicId) ?? '')

const topicNames = ({ topics }: { readonly topics: readonly { readonly name: string }[] }) =>
  topics.map(({ name }) => name)

const resourceNames = (request: { readonly resources: readonly { resourceName: string }[] }) =>
  request.resources.map(({ resourceName }) => resourceName)

const isFromAdmin = (request: { readonly isAdministrative: boolean }, context: HandlerContext) =>
  request.isAdministrative || ADMIN_CLIENT.test(context.clientId ?? '')

const keyOf = (topic: string, partition: number) => `${topic}/${partition}`

/**
 * Kafka has no request for a reset: it is a commit from outside the group, which a consumer that
 * assigns its own partitions also sends. Such a commit counts if it moves an offset backwards or
 * comes from an administrative client.
 */
function watchCommit(request: Infer<typeof offsetCommit.request>, { node, context }: Deps) {
  const { groupId, memberId, topics } = request
  if (memberId !== '') return undefined
  const { offsets: committed = [], protocolType = '' } = node.groups.groupSnapshot(groupId) ?? {}
  const before = new Map(committed.map((one) => [keyOf(one.topic, one.partition), one.offset]))
  const moves = topics.flatMap((asked) => {
    const topic = nameOf(node, asked)
    return asked.partitions.map(({ partitionIndex: partition, committedOffset: to }): Move => {
      return { topic, partition, from: before.get(keyOf(topic, partition)), to }
    })
  })
  // The commits of a replay group record which dead letters have been replayed.
  const hasOffsetsOf = (name: string) =>
    [...committed, ...moves].some(({ topic }) => topic === name)
  const topicExists = (name: string) => node.quorum.image.topics.has(name)
  const source = replaySourceOf({ groupId, protocolType, hasOffsetsOf }, topicExists)
  if (source !== undefined) {
    const marksMore = topics.some((asked) =>
      asked.partitions.some(({ partitionIndex, committedOffset, committedMetadata: metadata }) => {
        const name = nameOf(node, asked)
        const old = committed.find((one) => one.topic === name && one.partition === partitionIndex)
        const known = ReplayProgress.of(old && { ...old, committedOffset: old.offset })
        const merged = known.union(ReplayProgress.of({ committedOffset, metadata }))
        return JSON.stringify(merged.toCommit()) !== JSON.stringify(known.toCommit())
      }),
    )
    if (!marksMore) return undefined
    return (response: unknown) => (outcomeOf(response).hasFailed ? [] : [lettersHandled(source)])
  }
  const isRewind = moves.some(({ from = -1, to }) => to < from)
  if (!isRewind && !isFromAdmin(request, context)) return undefined
  return (response: Infer<typeof offsetCommit.response>) => {
    const results = response.topics.map((one) => ({ ...one, topicName: nameOf(node, one) }))
    return offsetsReset(groupId, applied(moves, results))
  }
}

/** Kafka has no request for an abort either: an administrative client fences the producer. */
function watchFencing(request: Infer<typeof initProducerId.request>, { node, context }: Deps) {
  const { transactionalId } = request
  if (transactionalId === null || !isFromAdmin(request, context)) return undefined
  const isOpen = coordinatedTransactions(node.transactions, node.quorum.image).transactions.some(
    (one) => one.transactionalId === transactionalId && one.state === 'Ongoing',
  )
  if (!isOpen) return undefined
  return ({ errorCode }: Result) =>
    [NONE, CONCURRENT_TRANSACTIONS].includes(errorCode) ? [transactionAborted(transactionalId)] : []
}

function applied(
  moves: readonly Move[],
  topics: readonly {
    readonly topicName: string
    readonly partitions: readonly (Result & { readonly partitionIndex: number })[]
  }[],
): Move[] {
  const keys = new Set(
    topics.flatMap(({ topicName, partitions }) =>
      succeeded(partitions).map(({ partitionIndex }) => keyOf(topicName, partitionIndex)),
    ),
  )
  return moves.filter((one) => one.from !== one.to && keys.has(keyOf(one.topic, one.partition)))
}

const WATCHERS = new Map<number, Watcher>([
  authored(createTopics, ['topic.created'], topicNames),
  authored(deleteTopics, ['topic.deleted'], (request, node) => [
    ...request.topicNames,
    ...request.topics.map((topic) => nameOf(node, topic)),
  ]),
  authored(createPartitions, ['topic.grown'], topicNames),
  authored(alterPartitionReassignments, ['partition.reassigned'], topicNames),
  authored(electLeaders, ['partition.leader_changed'], ({ topicPartitions }) =>
    topicPartitions?.map(({ topic }) => topic),
  ),
  authored(alterConfigs, CONFIG_EVENTS, resourceNames),
  authored(incrementalAlterConfigs, CONFIG_EVENTS, resourceNames),
  authored(createAcls, ['acl.created']),
  authored(deleteAcls, ['acl.deleted']),
  authored(alterUserScramCredentials, ['user.changed']),
  authored(alterClientQuotas, ['quota.changed']),
  authored(updateFeatures, ['feature.changed']),
  authored(unregisterBroker, ['node.unregistered']),
  described(offsetCommit, watchCommit),
  described(initProducerId, watchFencing),
  described(writeTxnMarkers, ({ markers }, { context }) => {
    const isAbort = !markers.some(({ transactionResult }) => transactionResult)
    if (!isAbort || !ADMIN_CLIENT.test(context.clientId ?? '')) return undefined
    return (response) =>
      response.markers.flatMap(({ producerId, topics }) =>
        topics.flatMap(({ name, partitions }) =>
          succeeded(partitions).map((one) => hangingAborted(producerId, name, one.partitionIndex)),
        ),
      )
  }),
  described(alterShareGroupOffsets, ({ groupId, topics }) => ({ responses }) => {
    const moves = topics.flatMap(({ topicName: topic, partitions }) =>
      partitions.map((one) => ({ topic, partition: one.partitionIndex, to: one.startOffset })),
    )
    return offsetsReset(groupId, applied(moves, responses ?? []))
  }),
  described(deleteGroups, () => ({ results }) => {
    return succeeded(results).map(({ groupId }) => groupDeleted(groupId))
  }),
  described(offsetDelete, ({ groupId }) => ({ topics }) => {
    const changed = topics.filter(({ partitions }) => succeeded(partitions).length > 0)
    return changed.map(({ name }) => offsetsDeleted(groupId, name))
  }),
  described(deleteShareGroupOffsets, ({ groupId }) => ({ responses }) => {
    return succeeded(responses ?? []).map(({ topicName }) => offsetsDeleted(groupId, topicName))
  }),
  described(deleteRecords, () => ({ topics }) => {
    // Stream processors purge their repartition topics all the time.
    const others = topics.filter(({ name }) => !name.endsWith('-repartition'))
    return others.flatMap(({ name, partitions }) => recordsDeleted(name, succeeded(partitions)))
  }),
])

export function adminObserver(node: ObservedNode, clock: Clock, log: AdminLog): RequestObserver {
  return (context, request) =>
    WATCHERS.get(context.apiKey)?.(request, { node, clock, log, context })
}
