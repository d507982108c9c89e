/**
 * Finds and aborts hanging transactions (KIP-664). A transaction hangs when it is open in a
 * partition but no coordinator will write its marker, for example after `__transaction_state` was
 * lost. It holds back the last stable offset forever.
 */

import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import {
  LEADER_NOT_AVAILABLE,
  NONE,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_NOT_FOUND,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { writeTxnMarkers } from '../../../base/wire/messages/27-write-txn-markers.ts'
import { describeProducers } from '../../../base/wire/messages/61-describe-producers.ts'
import { describeTransactions } from '../../../base/wire/messages/65-describe-transactions.ts'
import { check, KafkaError } from '../errors.ts'
import { isAmong } from '../group/membership.ts'
import { byTopic } from '../group/offsets.ts'
import { inPartitionOrder } from './offsets.ts'
import { type AdminRequests, found, succeeded } from './requests.ts'
import { readMetadata } from './topics.ts'
import { descriptionOf, transactionsOfNode } from './transactions.ts'
import type { HangingFilter, HangingSearch, HangingTransaction, TopicPartition } from './types.ts'

const TRANSACTIONS_TOPIC = '__transaction_state'

/** A transaction as the leader of one partition sees it. */
export interface OpenInPartition extends TopicPartition {
  readonly producerId: number
  readonly producerEpoch: number
}

/** A transaction as its coordinator sees it. */
export interface AtCoordinator {
  /** The current producer ID, and then the one before it if the epoch has overflowed. */
  readonly producerIds: readonly number[]
  readonly producerEpoch: number
  readonly state: string
  readonly partitions: readonly TopicPartition[]
}

/** In these states a coordinator will still write markers to the partitions that it lists. */
export const UNFINISHED_STATES = ['Ongoing', 'PrepareCommit', 'PrepareAbort', 'PrepareEpochFence']

/** Returns true if the coordinator will write a marker that ends the open transaction. */
export function willEnd(open: OpenInPartition, known: AtCoordinator): boolean {
  const at = known.producerIds.indexOf(open.producerId)
  // A partition rejects a marker with an older epoch than it has seen.
  if (at === -1 || (at === 0 && known.producerEpoch < open.producerEpoch)) return false
  return UNFINISHED_STATES.includes(known.state) && isAmong(known.partitions, open)
}

/** A client reads these with Kafka's requests. A node asks the other nodes directly. */
export interface TransactionSources<Open> {
  /** Returns the open transactions, or at least those in the partitions of `among`. */
  open(among?: readonly Open[]): Promise<readonly Open[]>
  /** Returns at least the transactions of the producers in `open`. */
  coordinated(open: readonly Open[]): Promise<readonly AtCoordinator[]>
  startOffsetOf(open: Open): number
}

/**
 * Returns the open transactions that no coordinator in `sources` will end.
 *
 * Kafka's tool considers only transactions older than the maximum timeout. No such wait is needed
 * here: a coordinator lists a partition from before the first record until after the marker, so a
 * transaction hangs if it is open at the same offset before and after its coordinator omits it.
 */
export async function findOrphans<Open extends OpenInPartition>(
  sources: TransactionSources<Open>,
): Promise<Open[]> {
  const open = await sources.open()
  const owners = new Map<number, AtCoordinator[]>()
  for (const known of await sources.coordinated(open)) {
    for (const id of known.producerIds)
      if (id >= 0) owners.set(id, [...(owners.get(id) ?? []), known])
  }
  const orphans = open.filter(
    (one) => !owners.get(one.producerId)?.some((known) => willEnd(one, known)),
  )
  if (orphans.length === 0) return []
  const keyAt = (one: Open) => keyOf(one, sources.startOffsetOf(one))
  const stillOpen = new Set((await sources.open(orphans)).map(keyAt))
  return orphans.filter((one) => stillOpen.has(keyAt(one)))
}

const keyOf = (one: OpenInPartition, startOffset: number): string =>
  [one.topic, one.partition, one.producerId, one.producerEpoch, startOffset].join('/')

type OpenTransaction = Omit<HangingTransaction, 'transactionalId'>
type OnUnchecked = (place: TopicPartition, error: Error) => void

/** Requires Describe on all transactional IDs, and that every coordinator is available. */
export async function findHanging(
  requests: AdminRequests,
  filter: HangingFilter,
): Promise<HangingSearch> {
  const unchecked = new Map<string, HangingSearch['unchecked'][number]>()
  const onUnchecked: OnUnchecked = ({ topic, partition }, { message: reason }) => {
    unchecked.set(`${topic}/${partition}`, { topic, partition, reason })
  }
  const ids = new Map<number, string>()
  const leaders = await requests.retried(() => leadersOf(requests, filter))
  const orphans = await findOrphans<OpenTransaction>({
    async open(among) {
      const places = among === undefined ? leaders : leaders.filter((one) => isAmong(among, one))
      const byLeader = Map.groupBy(places, ({ leaderId }) => leaderId)
      const lists = [...byLeader].map(([nodeId, led]) =>
        openAt(requests, nodeId, led, onUnchecked).catch((error) => {
          if (!requests.isTemporary(error)) throw error
          for (const place of led) onUnchecked(place, error)
          return []
        }),
      )
      return (await Promise.all(lists)).flat().filter(({ producerId, startOffset }) => {
        return (
          producerId === (filter.producerId ?? producerId) &&
          startOffset === (filter.startOffset ?? startOffset)
        )
      })
    },
    async coordinated(open) {
      if (open.length === 0) return []
      const producerIds = [...new Set(open.map(({ producerId }) => producerId))]
      const states = await requests.retried(() => statesOf(requests, producerIds))
      for (const { producerId, transactionalId } of states) ids.set(producerId, transactionalId)
      return states.map((state) => ({ ...state, producerIds: [state.producerId] }))
    },
    startOffsetOf: ({ startOffset }) => startOffset,
  })
  return {
    hanging: orphans
      .map((one) => ({ ...one, transactionalId: ids.get(one.producerId) ?? null }))
      .sort((a, b) => inPartitionOrder(a, b) || a.startOffset - b.startOffset),
    unchecked: [...unchecked.values()],
  }
}

/** Writes an abort marker. Does nothing if the transaction has ended in the meantime. */
export function abortHanging(requests: AdminRequests, hanging: OpenTransaction): Promise<void> {
  return requests.retried(async () => {
    const leaderId = (await requests.leaders(hanging.topic))[hanging.partition] ?? -1
    const open = await openAt(requests, leaderId, [hanging], (_place, error) => {
      throw error
    })
    const key = keyOf(hanging, hanging.startOffset)
    const current = open.find((one) => keyOf(one, one.startOffset) === key)
    if (current !== undefined) await writeAbortMarker(requests, leaderId, current)
  })
}

/** Makes one attempt, for a caller that has just seen the transaction hang. */
export async function writeAbortMarker(
  requests: AdminRequests,
  nodeId: number,
  open: OpenInPartition & { readonly coordinatorEpoch: number },
): Promise<void> {
  const { topic, partition, producerId, producerEpoch } = open
  const marker = {
    producerId,
    producerEpoch,
    // A higher epoch than the partition has seen would fence the producer's real coordinator.
    coordinatorEpoch: Math.max(0, open.coordinatorEpoch),
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  }
  const body = { markers: [marker] }
  const request = { to: { nodeId }, api: writeTxnMarkers, body, newestVersion: 1, isChange: true }
  const { markers } = await requests.send(request)
  succeeded(
    markers[0]?.topics[0]?.partitions[0],
    `failed to write a marker to ${topic}-${partition}`,
  )
}

/** Internal topics are included: offsets committed in a transaction can hang too. */
async function leadersOf(requests: AdminRequests, { topic, partition }: HangingFilter) {
  const { topics } = await readMetadata(requests, topic === undefined ? null : [topic])
  const places = topics.flatMap((one) =>
    found(one, one.name!).partitions.map(({ partitionIndex, leaderId }) => {
      return { topic: one.name!, partition: partitionIndex, leaderId }
    }),
  )
  if (partition === undefined) return places
  const place = places.find((one) => one.partition === partition)
  if (place !== undefined) return [place]
  const text = `partition ${topic}-${partition} does not exist`
  throw new KafkaError(UNKNOWN_TOPIC_OR_PARTITION, text, true)
}

async function openAt(
  requests: AdminRequests,
  nodeId: number,
  places: readonly TopicPartition[],
  onUnchecked: OnUnchecked,
): Promise<OpenTransaction[]> {
  if (nodeId < 0) check(LEADER_NOT_AVAILABLE, 'the partition has no leader')
  const asked = byTopic(places).map(([name, row]) => {
    return { name, partitionIndexes: row.map(({ partition }) => partition) }
  })
  const body = { topics: asked }
  const { topics } = await requests.send({ to: { nodeId }, api: describeProducers, body })
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partitionIndex: partition, errorCode, activeProducers }) => {
      if (errorCode !== NONE) {
        onUnchecked({ topic, partition }, new KafkaError(errorCode, `${topic}-${partition}`))
      }
      return activeProducers
        .filter(({ currentTxnStartOffset }) => currentTxnStartOffset >= 0)
        .map((producer) => ({
          topic,
          partition,
          producerId: producer.producerId,
          producerEpoch: producer.producerEpoch,
          coordinatorEpoch: producer.coordinatorEpoch,
          startOffset: producer.currentTxnStartOffset,
          lastTimestampMs: producer.lastTimestamp,
        }))
    }),
  )
}

/** Returns the states of these producers. Each coordinator must be available before and after. */
async function statesOf(requests: AdminRequests, producerIds: readonly number[]) {
  const states = [...(await coordinatorProbes(requests))].map(async ([nodeId, probes]) => {
    await describeAt(requests, nodeId, probes)
    const listed = await transactionsOfNode(requests, nodeId, { producerIds })
    return describeAt(requests, nodeId, [...probes, ...listed.map((one) => one.transactionalId)])
  })
  return (await Promise.all(states)).flat()
}

async function describeAt(
  requests: AdminRequests,
  nodeId: number,
  transactionalIds: readonly string[],
) {
  const body = { transactionalIds }
  const response = await requests.send({ to: { nodeId }, api: describeTransactions, body })
  return response.transactionStates.flatMap((state) => {
    if (state.errorCode === TRANSACTIONAL_ID_NOT_FOUND) return []
    check(
      state.errorCode,
      state.errorCode === TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        ? 'finding hanging transactions requires Describe on all transactional IDs'
        : `transaction coordinator on node ${nodeId}`,
    )
    return [descriptionOf(state)]
  })
}

/**
 * ListTransactions silently omits the IDs of an unavailable coordinator and those that the user may
 * not describe, which would make live transactions look hanging. Describing an unused ID fails in
 * both cases. Returns such an ID for each partition of `__transaction_state`, grouped by leader.
 */
async function coordinatorProbes(requests: AdminRequests): Promise<Map<number, string[]>> {
  const { topics, brokers } = await readMetadata(requests, [TRANSACTIONS_TOPIC])
  if (topics[0]?.errorCode === UNKNOWN_TOPIC_OR_PARTITION) {
    // This broker's metadata may be stale, so all brokers are still asked for their IDs.
    return new Map(brokers.map(({ nodeId }) => [nodeId, []]))
  }
  const { partitions } = succeeded(topics[0], `topic ${TRANSACTIONS_TOPIC}`)
  const leaders = new Map(partitions.map((one) => [one.partitionIndex, one.leaderId]))
  const probes = new Map<number, string[]>()
  for (let n = 0; leaders.size > 0; n++) {
    const id = `odradek-probe-${n}`
    const partition = partitionOf(id, partitions.length)
    const leaderId = leaders.get(partition)
    if (leaderId === undefined) continue
    if (leaderId < 0) {
      const offline = `${TRANSACTIONS_TOPIC}:${partition} is offline`
      check(LEADER_NOT_AVAILABLE, `cannot tell which transactions hang while ${offline}`)
    }
    leaders.delete(partition)
    probes.set(leaderId, [...(probes.get(leaderId) ?? []), id])
  }
  return probes
}
