/**
 * Finds and aborts hanging transactions (KIP-664). A transaction hangs when it is open in a
 * partition but no coordinator will write its marker, for example after `__transaction_state` was
 * lost. It holds back the last stable offset forever.
 *
 * Kafka's tool considers only transactions older than the maximum timeout. No such wait is needed
 * here: a coordinator lists a partition from before the first record until after the marker, so a
 * transaction hangs if it is open at the same offset before and after its coordinator omits it.
 */
import { UserError } from '../../base/errors.ts'
import { remoteRequests } from '../../client/admin/requests.ts'
import { willEnd, writeAbortMarker } from '../../client/admin/transactions.ts'
import { type Cluster, check, KafkaError } from '../../client/cluster.ts'
import { isTransient, persist } from '../../client/retry.ts'
import { partitionOf } from '../../coordinator/runtime.ts'
import { TRANSACTIONS_TOPIC } from '../../coordinator/transaction/records.ts'
import { describeProducers } from '../../kafka/api/61-describe-producers.ts'
import { describeTransactions } from '../../kafka/api/65-describe-transactions.ts'
import { listTransactions } from '../../kafka/api/66-list-transactions.ts'
import {
  errorName,
  LEADER_NOT_AVAILABLE,
  NONE,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_NOT_FOUND,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../wire/errors.ts'
import { EXIT } from '../client/session.ts'

interface Place {
  readonly topic: string
  readonly partition: number
}

interface OpenTransaction extends Place {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly startOffset: number
  readonly lastTimestampMs: number
}

export interface HangingTransaction extends OpenTransaction {
  /** Null if no coordinator knows the producer. */
  readonly transactionalId: string | null
}

export interface HangingFilter {
  readonly topic?: string | undefined
  readonly partition?: number | undefined
  readonly producerId?: number | undefined
  readonly startOffset?: number | undefined
}

export interface HangingSearch {
  readonly hanging: readonly HangingTransaction[]
  /** Throws UserError if some partitions could not be checked. */
  expectAll(): void
}

export async function findHanging(cluster: Cluster, filter: HangingFilter): Promise<HangingSearch> {
  const unchecked = new Set<string>()
  const onError = ({ topic, partition }: Place, reason: string) => {
    unchecked.add(`${topic}:${partition} (${reason})`)
  }
  const { producerId, startOffset } = filter
  const places = await placesOf(cluster, filter)
  const open = (await openTransactions(cluster, places, onError)).filter(
    (one) =>
      one.producerId === (producerId ?? one.producerId) &&
      one.startOffset === (startOffset ?? one.startOffset),
  )
  const orphans = open.length === 0 ? [] : await retry(cluster, () => orphansOf(cluster, open))
  const stillOpen = new Set((await openTransactions(cluster, orphans, onError)).map(keyOf))
  return {
    hanging: orphans
      .filter((one) => stillOpen.has(keyOf(one)))
      .sort(
        (a, b) =>
          a.topic.localeCompare(b.topic) ||
          a.partition - b.partition ||
          a.startOffset - b.startOffset,
      ),
    expectAll() {
      if (unchecked.size === 0) return
      const examples = [...unchecked].slice(0, 5).join(', ')
      const message = `${unchecked.size} partitions could not be checked for hanging transactions`
      throw new UserError(`${message}, including ${examples}`, EXIT.unreachable)
    },
  }
}

/** Writes an abort marker. Does nothing if the transaction has ended in the meantime. */
export function abortHanging(cluster: Cluster, transaction: OpenTransaction): Promise<void> {
  const { topic, partition } = transaction
  return retry(cluster, async () => {
    cluster.suspect(topic)
    const { leaderId } = await cluster.leader(topic, partition)
    const open = await describeOpen(cluster, leaderId, [transaction], (_place, errorCode) => {
      check(errorCode, `${topic}:${partition}`)
    })
    if (!open.some((one) => keyOf(one) === keyOf(transaction))) return
    await writeAbortMarker(remoteRequests(cluster), leaderId, transaction)
  })
}

const keyOf = (one: OpenTransaction) =>
  [one.topic, one.partition, one.producerId, one.producerEpoch, one.startOffset].join('/')

const retry = <T>(cluster: Cluster, attempt: () => Promise<T>) =>
  persist(cluster, cluster.clock.monotonicMs() + cluster.options.timeoutMs, attempt)

/** Internal topics are included: offsets committed in a transaction can hang too. */
async function placesOf(cluster: Cluster, { topic, partition }: HangingFilter): Promise<Place[]> {
  const { topics } = await cluster.metadata(topic === undefined ? null : [topic])
  const places = topics.flatMap(({ name, errorCode, partitions }) => {
    check(errorCode, `topic ${name}`)
    return partitions.map(({ partitionIndex }) => ({ topic: name!, partition: partitionIndex }))
  })
  if (partition === undefined) return places
  const place = places.find((one) => one.partition === partition)
  if (place !== undefined) return [place]
  throw new UserError(`Partition ${topic}:${partition} does not exist`, EXIT.notFound)
}

/** Asks the leaders in the latest metadata for the open transactions of these partitions. */
async function openTransactions(
  cluster: Cluster,
  places: readonly Place[],
  onError: (place: Place, reason: string) => void,
): Promise<OpenTransaction[]> {
  const byLeader = new Map<number, Map<string, Place>>()
  for (const place of places) {
    const leaderId = cluster.known(place.topic)?.partitions[place.partition]?.leaderId ?? -1
    const led = byLeader.get(leaderId) ?? new Map<string, Place>()
    byLeader.set(leaderId, led.set(`${place.topic}:${place.partition}`, place))
  }
  const results = [...byLeader].map(async ([leaderId, led]) => {
    try {
      check(leaderId < 0 ? LEADER_NOT_AVAILABLE : NONE, 'partition')
      return await describeOpen(cluster, leaderId, led.values(), (place, errorCode) => {
        onError(place, errorName(errorCode))
      })
    } catch (error) {
      if (!isTransient(error)) throw error
      const reason = leaderId < 0 ? 'no leader' : `node ${leaderId} did not respond`
      for (const place of led.values()) onError(place, reason)
      return []
    }
  })
  return (await Promise.all(results)).flat()
}

async function describeOpen(
  cluster: Cluster,
  nodeId: number,
  places: Iterable<Place>,
  onError: (place: Place, errorCode: number) => void,
): Promise<OpenTransaction[]> {
  const byTopic = new Map<string, { name: string; partitionIndexes: number[] }>()
  for (const { topic, partition } of places) {
    const entry = byTopic.get(topic) ?? { name: topic, partitionIndexes: [] }
    entry.partitionIndexes.push(partition)
    byTopic.set(topic, entry)
  }
  const { topics } = await cluster.request(nodeId, describeProducers, {
    topics: [...byTopic.values()],
  })
  return topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partitionIndex: partition, errorCode, activeProducers }) => {
      if (errorCode !== NONE) onError({ topic, partition }, errorCode)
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

/** Returns the transactions for which no coordinator will write a marker. */
async function orphansOf(
  cluster: Cluster,
  open: readonly OpenTransaction[],
): Promise<HangingTransaction[]> {
  const coordinators = await coordinatorProbes(cluster)
  const producerIds = [...new Set(open.map(({ producerId }) => producerId))]
  const states = await Promise.all(
    [...coordinators].map(([nodeId, probes]) => statesAt(cluster, nodeId, probes, producerIds)),
  )
  const byProducer = new Map(states.flat().map((state) => [state.producerId, state]))
  return open.flatMap((one): HangingTransaction[] => {
    const state = byProducer.get(one.producerId)
    if (state === undefined) return [{ ...one, transactionalId: null }]
    const { producerId, producerEpoch, transactionState, topics, transactionalId } = state
    const partitions = topics.flatMap(({ topic, partitions: indexes }) =>
      indexes.map((partition) => ({ topic, partition })),
    )
    const known = { producerIds: [producerId], producerEpoch, state: transactionState, partitions }
    return willEnd(one, known) ? [] : [{ ...one, transactionalId }]
  })
}

/**
 * ListTransactions silently omits the IDs of an unavailable coordinator and those that the user may
 * not describe, which would make live transactions look hanging. Describing an unused ID fails in
 * both cases. Returns such an ID for each partition of `__transaction_state`, grouped by leader.
 */
async function coordinatorProbes(cluster: Cluster): Promise<Map<number, string[]>> {
  const { name } = TRANSACTIONS_TOPIC
  const {
    topics: [topic],
    brokers,
  } = await cluster.metadata([name])
  const probes = new Map<number, string[]>()
  if (topic?.errorCode === UNKNOWN_TOPIC_OR_PARTITION) {
    // This broker's metadata may be stale, so all brokers are still asked for their IDs.
    return new Map(brokers.map(({ nodeId }) => [nodeId, []]))
  }
  check(topic?.errorCode ?? -1, `topic ${name}`)
  const leaders = new Map(topic!.partitions.map((one) => [one.partitionIndex, one.leaderId]))
  const partitionCount = leaders.size
  for (let n = 0; leaders.size > 0; n++) {
    const id = `odradek-probe-${n}`
    const partition = partitionOf(id, partitionCount)
    const leaderId = leaders.get(partition)
    if (leaderId === undefined) continue
    if (leaderId < 0) {
      const context = `cannot tell which transactions hang while ${name}:${partition} is offline`
      throw new KafkaError(LEADER_NOT_AVAILABLE, context)
    }
    leaders.delete(partition)
    probes.set(leaderId, [...(probes.get(leaderId) ?? []), id])
  }
  return probes
}

/** The state of these producers at one coordinator, which must be available before and after. */
async function statesAt(
  cluster: Cluster,
  nodeId: number,
  probes: readonly string[],
  producerIdFilters: readonly number[],
) {
  const describe = async (transactionalIds: readonly string[]) => {
    const response = await cluster.request(nodeId, describeTransactions, { transactionalIds })
    for (const { errorCode } of response.transactionStates) {
      if (errorCode === TRANSACTIONAL_ID_AUTHORIZATION_FAILED) {
        const message = 'Finding hanging transactions requires Describe on all transactional IDs'
        throw new UserError(message, EXIT.denied)
      }
      if (errorCode !== TRANSACTIONAL_ID_NOT_FOUND) check(errorCode, context)
    }
    return response.transactionStates.filter(({ errorCode }) => errorCode === NONE)
  }
  const context = `transaction coordinator on node ${nodeId}`
  await describe(probes)
  const filters = { stateFilters: [], producerIdFilters }
  const listed = await cluster.request(nodeId, listTransactions, filters)
  check(listed.errorCode, context)
  return describe([...probes, ...listed.transactionStates.map((one) => one.transactionalId)])
}
