/**
 * Throughput of the whole cluster. Each node knows the rates of the partitions that it leads, and
 * the node that serves a request asks the others. The total covers exactly the listed partitions;
 * nodes that did not respond in time are reported separately.
 */

import type { RpcPeer } from '../../../base/rpc.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { throughputRequest, throughputResponse } from '../../../proto/codecs.ts'
import type { ThroughputResponse } from '../../../proto/generated/messages.ts'
import { CLUSTER_THROUGHPUT } from '../../../proto/methods.ts'
import { type CallRoute, callRoute, unlessFailed } from '../../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../../peers/hello.ts'
import type { PartitionRate, Throughput, ThroughputMeter } from './throughput.ts'

/** Limits how long a stalled node can delay an HTTP response. */
const RESPOND_WITHIN_MS = 1000

export interface ClusterThroughputDeps {
  readonly self: SelfIdentity
  readonly meter: ThroughputMeter
  image(): MetadataImage
  peer(nodeId: number): RpcPeer
}

export interface ThroughputOfCluster extends Throughput {
  /** Nodes that did not respond. The partitions that they lead are missing from the result. */
  readonly unheard: readonly number[]
  /** How many of the newest history entries lack no node, apart from those in `unheard`. */
  readonly completeSeconds: number
}

export class ClusterThroughput {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: ClusterThroughputDeps
  /** For each node, how many samples ago it was last unfenced. */
  readonly #absentSeconds = new Map<number, number>()
  readonly #inFlight = new Map<boolean, Promise<ThroughputOfCluster>>()

  constructor(deps: ClusterThroughputDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [throughputRequest, throughputResponse], ({ activeOnly }) =>
      this.#answer(activeOnly),
    )
  }

  /** Call after each sample of the meter, to note which nodes had a share of that second. */
  onSample(): void {
    for (const [id, seconds] of this.#absentSeconds) this.#absentSeconds.set(id, seconds + 1)
    for (const { id, isFenced } of this.#deps.image().brokers.values()) {
      if (!isFenced) this.#absentSeconds.set(id, 0)
    }
  }

  /** Never rejects. Concurrent calls share one result. `activeOnly` may omit idle partitions. */
  read(activeOnly = false): Promise<ThroughputOfCluster> {
    const result =
      this.#inFlight.get(activeOnly) ??
      this.#read(activeOnly).finally(() => this.#inFlight.delete(activeOnly))
    this.#inFlight.set(activeOnly, result)
    return result
  }

  #answer(activeOnly: boolean) {
    const { partitions, history } = this.#deps.meter.read(activeOnly)
    return {
      partitions: partitions.map(({ topic, partition, recordsPerSecond, bytesPerSecond }) => {
        return { topic, partition, recordsPerSecond, bytesPerSecond }
      }),
      history: history.map(({ recordsPerSecond }) => recordsPerSecond),
      internalHistory: history.map((sample) => sample.internalRecordsPerSecond),
    }
  }

  async #read(activeOnly: boolean): Promise<ThroughputOfCluster> {
    const { self, meter, image } = this.#deps
    const others = [...image().brokers.values()].filter(
      ({ id, isFenced }) => id !== self.nodeId && !isFenced,
    )
    const unheard: number[] = []
    const responses = await Promise.all(
      others.map(async ({ id }) => {
        const response = await this.#ask(id, activeOnly)
        if (response === undefined) unheard.push(id)
        return { id, response }
      }),
    )
    const own = meter.read(activeOnly)
    const rates = [...own.partitions]
    const history = own.history.map((entry) => ({ ...entry }))
    let completeSeconds = history.length
    // A node that is fenced or removed has taken its share of the history with it.
    for (const [id, seconds] of this.#absentSeconds) {
      const isIncluded = id === self.nodeId || others.some((other) => other.id === id)
      if (!isIncluded) completeSeconds = Math.min(completeSeconds, seconds)
    }
    for (const { id, response } of responses) {
      if (response) completeSeconds = Math.min(completeSeconds, response.history.length)
      for (const rate of response?.partitions ?? []) rates.push({ ...rate, leader: id })
      addFromTheEnd(history, 'recordsPerSecond', response?.history ?? [])
      addFromTheEnd(history, 'internalRecordsPerSecond', response?.internalHistory ?? [])
    }
    const partitions = onceEach(rates, image())
    const total = { recordsPerSecond: 0, bytesPerSecond: 0 }
    for (const { recordsPerSecond, bytesPerSecond } of partitions) {
      total.recordsPerSecond += recordsPerSecond
      total.bytesPerSecond += bytesPerSecond
    }
    return { total, partitions, history, completeSeconds, unheard: unheard.sort((a, b) => a - b) }
  }

  #ask(nodeId: number, activeOnly: boolean): Promise<ThroughputResponse | undefined> {
    const { self, peer } = this.#deps
    const request = throughputRequest.encode({ hello: helloOf(self, nodeId), activeOnly })
    return unlessFailed(async () =>
      throughputResponse.decode(
        await peer(nodeId).call(CLUSTER_THROUGHPUT, request, RESPOND_WITHIN_MS),
      ),
    )
  }
}

/** Just after a leader change, two nodes may report one partition. Keeps the leader's report. */
function onceEach(rates: readonly PartitionRate[], image: MetadataImage): PartitionRate[] {
  const found = new Map<string, PartitionRate>()
  for (const rate of rates) {
    const key = `${rate.topic}/${rate.partition}`
    const leader = image.topics.get(rate.topic)?.partitions[rate.partition]?.leader
    if (!found.has(key) || rate.leader === leader) found.set(key, rate)
  }
  return [...found.values()].sort((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  )
}

function addFromTheEnd<K extends string>(
  history: Record<K, number>[],
  field: K,
  more: readonly number[],
): void {
  const shift = history.length - more.length
  more.forEach((recordsPerSecond, at) => {
    const entry = history[at + shift]
    if (entry !== undefined) entry[field] += recordsPerSecond
  })
}
