/**
 * Lists and aborts open transactions. It joins what the coordinators know with what the partition
 * leaders hold, so that it also finds hanging transactions, which only the leaders know (KIP-664).
 */

import { counted } from '../../base/units.ts'
import { COORDINATOR_NOT_AVAILABLE } from '../../base/wire/errors.ts'
import { TRANSACTIONS_TOPIC } from '../../kafka/coordinator/transaction/records.ts'
import { findOrphans, writeAbortMarker } from '../../libraries/client/admin/hanging.ts'
import { abortTransaction as abortById } from '../../libraries/client/admin/transactions.ts'
import { coordinatedTransactions } from '../../node/coordination/transaction-views.ts'
import type { Transaction } from '../api/cluster.ts'
import type { Change } from '../api/common.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { expectPermission, HttpError, kafkaError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import { WAITING_GROUPS } from './group-queries.ts'
import { int64Of, pageOf, searchFor } from './lists.ts'
import { type NodeQuery, nodeUnion, type UserCluster } from './user-cluster.ts'

/** A shorter wait is normal wherever producers use transactions. */
const BLOCKING_MS = 3000

/** The records of an open transaction in one partition. */
interface OpenRange {
  readonly topic: string
  readonly partition: number
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly firstOffset: number
  readonly endOffset: number
  readonly lastWriteAgeMs: number | null
}

interface Coordinated {
  /** Null if the user may not describe it. Such a transaction is hidden, but is not hanging. */
  readonly transactionalId: string | null
  readonly producerIds: readonly number[]
  readonly producerEpoch: number
  readonly state: string
  readonly coordinator: number
  readonly startedAtMs: number
  readonly ageMs: number
  readonly timeoutMs: number
  readonly partitions: readonly { readonly topic: string; readonly partition: number }[]
}

export const OPEN_RANGES: NodeQuery<object, OpenRange[]> = {
  name: 'open-transaction-ranges',
  answer(_request, node, permissions) {
    const nowMs = node.member.mesh.time.asClock().nowMs()
    return [...node.partitions.all()].flatMap((replica) => {
      const { topic, index: partition } = replica
      if (!replica.isLeader || !replica.isLogReadable) return []
      const endOffset = replica.highWatermark
      if (replica.lastStableOffset >= endOffset) return []
      if (!permissions.allows('describe', 'topic', topic)) return []
      return replica.log.producers.describeOpen().map((producer) => {
        const { producerId, producerEpoch, coordinatorEpoch, lastTimestampMs } = producer
        const firstOffset = producer.currentTransactionStartOffset
        const lastWriteAgeMs = lastTimestampMs < 0 ? null : Math.max(0, nowMs - lastTimestampMs)
        const range = { topic, partition, firstOffset, endOffset, lastWriteAgeMs }
        return { ...range, producerId, producerEpoch, coordinatorEpoch }
      })
    })
  },
}

export const COORDINATED_TRANSACTIONS: NodeQuery<
  object,
  { readonly transactions: Coordinated[]; readonly loadedPartitions: number[] }
> = {
  name: 'coordinated-transactions',
  answer(_request, node, permissions) {
    const nowMs = node.member.mesh.time.asClock().nowMs()
    const all = coordinatedTransactions(node.transactions, node.quorum.image)
    const transactions = all.transactions.map((one) => {
      const { transactionalId: id, producerIds, producerEpoch, state, startedMs, timeoutMs } = one
      return {
        producerIds,
        producerEpoch,
        state,
        timeoutMs,
        transactionalId: permissions.allows('describe', 'transactionalId', id) ? id : null,
        coordinator: node.settings.nodeId,
        startedAtMs: startedMs,
        ageMs: Math.max(0, nowMs - startedMs),
        partitions: one.partitions.filter(({ topic }) =>
          permissions.allows('describe', 'topic', topic),
        ),
      }
    })
    return { transactions, loadedPartitions: all.loadedPartitions }
  },
}

const rangeKey = (producerId: number, one: { topic: string; partition: number }) =>
  `${producerId}/${one.topic}/${one.partition}`

/** Unlike Kafka's requests, node queries also work for a user who may describe only some IDs. */
async function survey(cluster: UserCluster) {
  const before = await cluster.askAll(OPEN_RANGES, {})
  const responsive = [...before.results.keys()]
  const ranges = [...before.results.values()].flat()
  const asked = await cluster.askAll(COORDINATED_TRANSACTIONS, {}, responsive)
  const coordinated = [...asked.results.values()].flatMap(({ transactions }) => transactions)
  const orphans = await findOrphans<OpenRange>({
    async open(among) {
      if (among === undefined) return ranges
      return [...(await cluster.askAll(OPEN_RANGES, {}, responsive)).results.values()].flat()
    },
    coordinated: async () => coordinated,
    startOffsetOf: ({ firstOffset }) => firstOffset,
  })
  const loaded = new Set([...asked.results.values()].flatMap((one) => one.loadedPartitions))
  const partitions = cluster.image.topics.get(TRANSACTIONS_TOPIC.name)?.partitions ?? []
  const silentCoordinators = partitions
    .filter(({ index }) => !loaded.has(index))
    .flatMap(({ leader, replicas }) => (leader < 0 ? replicas : [leader]))
  return {
    coordinated: coordinated.filter(({ transactionalId }) => transactionalId !== null),
    ranges: new Map(ranges.map((range) => [rangeKey(range.producerId, range), range])),
    orphans,
    blockingProducers: new Set([
      ...coordinated.flatMap(({ ageMs, producerIds }) => (ageMs > BLOCKING_MS ? producerIds : [])),
      ...orphans.map(({ producerId }) => producerId),
    ]),
    isConclusive: silentCoordinators.length === 0,
    unreachableNodes: nodeUnion(before.unreachableNodes, silentCoordinators),
  }
}

const extentOf = (range: OpenRange | undefined) => ({
  firstOffset: int64Of(range?.firstOffset),
  blockedRecords: int64Of(range && Math.max(0, range.endOffset - range.firstOffset)),
})

export async function listTransactions(
  request: RequestOf<'transactions'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'transactions'>> {
  const { coordinated, ranges, orphans, blockingProducers, isConclusive, unreachableNodes } =
    await survey(cluster)
  const known = coordinated.map(({ producerIds, partitions, ...transaction }) => ({
    ...transaction,
    producerId: String(producerIds[0]),
    partitions: partitions.map((one) => {
      const range = producerIds.map((id) => ranges.get(rangeKey(id, one))).find(Boolean)
      return { ...one, ...extentOf(range) }
    }),
  }))
  const hanging = [...Map.groupBy(orphans, (one) => one.producerId)].map(([producerId, some]) => ({
    transactionalId: null,
    producerId: String(producerId),
    producerEpoch: some[0]!.producerEpoch,
    state: isConclusive ? 'Unknown' : 'CoordinatorUnavailable',
    coordinator: null,
    startedAtMs: null,
    ageMs: some[0]!.lastWriteAgeMs,
    timeoutMs: null,
    partitions: some.map((one) => ({
      topic: one.topic,
      partition: one.partition,
      ...extentOf(one),
    })),
  }))
  const nameOf = (one: Omit<Transaction, 'blockedGroups'>) => one.transactionalId ?? one.producerId
  const isWanted = searchFor(request)
  const all = [...known, ...hanging].filter((one) => isWanted(nameOf(one)))
  const { items, total } = pageOf(all, request, nameOf, ({ ageMs }) => ageMs && -ageMs)
  const open = [...ranges.values()]
  const groupsBehind = await waitingGroups(cluster, open)
  return {
    items: items.map((one) => ({ ...one, blockedGroups: groupsBehind(one.partitions) })),
    total,
    blockedGroups: groupsBehind(open.filter((one) => blockingProducers.has(one.producerId))),
    unreachableNodes,
  }
}

/**
 * Returns a function that lists the groups that wait for any of some ranges. In each partition,
 * only the range at the last stable offset blocks a group.
 */
async function waitingGroups(cluster: UserCluster, ranges: readonly OpenRange[]) {
  type Start = { topic: string; partition: number; firstOffset: number | string | null }
  const partitions = [
    ...Map.groupBy(ranges, (one) => `${one.topic}/${one.partition}`).values(),
  ].map((same) => same.reduce((a, b) => (a.firstOffset <= b.firstOffset ? a : b)))
  const nodes = partitions.length === 0 ? [] : cluster.liveNodes
  const { results } = await cluster.askAll(WAITING_GROUPS, { partitions }, nodes)
  const keyOf = (one: Start) => `${one.topic}/${one.partition}/${one.firstOffset}`
  const waiting = Map.groupBy([...results.values()].flat(), keyOf)
  return (starts: readonly Start[]): string[] => {
    const blocked = starts.flatMap((one) => waiting.get(keyOf(one)) ?? [])
    return [...new Set(blocked.map(({ group }) => group))].sort()
  }
}

export async function abortTransaction(
  {
    producerId: text,
    hanging: isHanging,
    startedAtMs,
    dryRun = false,
  }: RequestOf<'abortTransaction'>,
  { cluster }: ApiContext,
): Promise<Change> {
  const producerId = Number(text)
  const { coordinated, orphans, isConclusive } = await survey(cluster)
  const hanging = orphans.filter((one) => one.producerId === producerId && isHanging !== false)
  const known = coordinated.find(({ producerIds }) => producerIds[0] === producerId)
  // A transaction whose coordinator did not respond may still be open.
  const isOver = known === undefined ? isConclusive : known.startedAtMs !== startedAtMs
  if (startedAtMs !== undefined && isOver) {
    const message = `The selected transaction of producer ${text} has ended; nothing was aborted`
    throw new HttpError(409, 'INVALID_TXN_STATE', message)
  }
  if (known !== undefined && isHanging !== true) return abortCoordinated(cluster, known, dryRun)
  if (!isConclusive) {
    const message = 'A transaction coordinator is unavailable, and may yet commit this transaction'
    throw kafkaError(COORDINATOR_NOT_AVAILABLE, message)
  }
  if (hanging.length === 0) {
    const kind = isHanging ? 'hanging' : 'open'
    throw new HttpError(404, 'NOT_FOUND', `Producer ${text} has no ${kind} transaction`)
  }
  if (!cluster.permissions.allows('clusterAction', 'cluster')) {
    expectPermission(cluster.permissions, 'alter', 'cluster')
  }
  for (const range of dryRun ? [] : hanging) {
    await writeAbortMarker(
      adminRequests(cluster),
      cluster.leader(range.topic, range.partition),
      range,
    )
  }
  const extent = counted(hanging.length, 'partition')
  return {
    isApplied: !dryRun,
    summary: `Abort the hanging transaction of producer ${text} in ${extent}.`,
    command: cluster.command('transaction abort', [], ['--hanging', '--producer-id', text]),
  }
}

async function abortCoordinated(
  cluster: UserCluster,
  { transactionalId, state, startedAtMs }: Coordinated,
  dryRun: boolean,
): Promise<Change> {
  const id = transactionalId!
  expectPermission(cluster.permissions, 'write', 'transactionalId', id)
  if (state !== 'Ongoing') {
    const message = `Transaction ${id} is already ending, in state ${state}`
    throw new HttpError(409, 'INVALID_TXN_STATE', message)
  }
  if (!dryRun) await abortById(adminRequests(cluster), id, startedAtMs)
  return {
    isApplied: !dryRun,
    summary: `Abort transaction ${id}, discard its records and fence its producer.`,
    command: cluster.command('transaction abort', [id]),
  }
}
