/**
 * Measures the memory that this node needs for the state of clients, and reports it to the
 * `StateBudget` of every node (decision 47). The sizes are estimates, so that they are the same in
 * the simulation. The measured heap is only a backstop.
 */

import { UserError } from '../../base/errors.ts'
import { type Steps, walk } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import type { ShardSize } from '../../kafka/coordinator/shard.ts'
import {
  EMPTY_IMAGE,
  type MetadataImage,
  type TopicImage,
} from '../../kafka/metadata/image/image.ts'
import { metadataGrowth, partitionGrowth } from '../../kafka/metadata/image/image-size.ts'
import type { SchemaRegistry } from '../../kafka/registry/registry.ts'
import type { KafkaServer } from '../../kafka/server/listener.ts'
import type { MainSource, NodeUsage, StateKind } from '../../kafka/state-budget.ts'
import type { Partition } from '../../replication/partition.ts'
import type { LogStore } from '../../storage/log/store/store.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Coordinators } from '../coordination/coordinators.ts'
import type { Relay } from '../relay/relay.ts'
import type { Partitions } from '../replicas/partitions.ts'
import { budgetOf, limitOf, shortageMessage } from './heap.ts'
import { IdleProducers } from './idle-producers.ts'

const USAGE_SERVICE = 'client-state'
const REPORT_TIMEOUT_MS = 1000
/** The share of the budget from which a node tells the others. */
const REPORT_SHARE = 0.3
/** Listing or loading the state of a coordinator needs memory in addition to the state itself. */
const COORDINATOR_FACTOR = 1.5
/** Stored state is loaded up to this multiple of the default budget. */
const LOAD_FACTOR = 1.1
const SEGMENT_BYTES = 700
/** Early rolls fill the budget up to this share, which leaves room below the reserve. */
const SEGMENTS_SHARE = 0.8
/** The share that segments may take, whatever other state does. */
const SEGMENTS_MIN_SHARE = 0.25
/** The share that is divided equally among the logs, whatever the other logs take. */
const ASSURED_SHARE = 0.125
/** Segments beyond this share may be the history of ordinary topics, so they reject no client. */
const CHARGED_SHARE = 0.5

export interface ClientStateDeps {
  readonly world: Pick<World, 'clock' | 'heapBytes' | 'isHeapFull' | 'sizeDivisor'>
  readonly member: Pick<ClusterMember, 'self' | 'quorum' | 'settings' | 'budget'>
  readonly store: Pick<LogStore, 'limitSegments'>
  readonly partitions: Pick<Partitions, 'all'>
  readonly server: Pick<KafkaServer, 'sizeBytes'>
  readonly coordinators: Coordinators
  readonly schemas: Pick<SchemaRegistry, 'state'>
  readonly relay: Relay
}

export interface StateUsage extends NodeUsage {
  readonly bytesByKind: Readonly<Record<StateKind, number>>
  readonly mainKind: StateKind
  /** True if a coordinator could not be loaded for lack of heap. */
  readonly isOutOfHeap: boolean
  readonly isForgetting: boolean
}

/** Throws UserError if opening the node's replicas would exhaust its heap. */
export function requireHeap(image: MetadataImage, nodeId: number, heapBytes?: number): void {
  const bytes = partitionGrowth(EMPTY_IMAGE, image, nodeId)
  if (bytes > LOAD_FACTOR * budgetOf(heapBytes))
    throw new UserError(shortageMessage(bytes, heapBytes!))
}

/** Returns how many partitions a node leads after the failure of one other node, at most. */
export function ledAfterFailure(
  { partitions }: Pick<TopicImage, 'partitions'>,
  nodeId: number,
): number {
  let preferred = 0
  const inherited = new Map<number | undefined, number>()
  for (const { replicas } of partitions) {
    const [first, second] = replicas
    if (first === nodeId) preferred++
    if (second === nodeId) inherited.set(first, (inherited.get(first) ?? 0) + 1)
  }
  return preferred + Math.max(0, ...inherited.values())
}

/** Returns the memory that is left for segments. A log that has more stops rolling early. */
export function segmentRoom({ limitBytes, usedBytes, bytesByKind }: StateUsage): number {
  const minBytes = SEGMENTS_MIN_SHARE * limitBytes - bytesByKind.segments
  return Math.max(SEGMENTS_SHARE * limitBytes - usedBytes, minBytes)
}

/** Returns what producers may take before any is forgotten. Their snapshot must fit in a buffer. */
const producersMax = (limitBytes: number) => Math.min(limitBytes / 3, 2 ** 31)

function chargedPart(usage: StateUsage): StateUsage {
  if (usage.isHeapFull) return { ...usage, usedBytes: usage.limitBytes + usage.producerBytes }
  const excessBytes = usage.bytesByKind.segments - CHARGED_SHARE * usage.limitBytes
  return { ...usage, usedBytes: usage.usedBytes - Math.max(0, excessBytes) }
}

export class ClientState {
  readonly idleProducers: IdleProducers
  readonly #deps: ClientStateDeps
  /** The image that the two sizes describe. */
  #image = EMPTY_IMAGE
  #partitionBytes = 0
  #metadataBytes = 0
  /** The sizes at the last sample. */
  #producerBytes = 0
  #segmentBytes = 0
  #wasReported = false
  /** The main source of the main kind of state, according to each node. */
  readonly #sources = new Map<number, MainSource | null>()

  constructor(deps: ClientStateDeps) {
    this.#deps = deps
    this.idleProducers = new IdleProducers(deps.world, deps.partitions)
    const { budget } = deps.member
    deps.relay.serve(USAGE_SERVICE, async (_user, body) => {
      const report = JSON.parse(body.toString()) as StateUsage & { nodeId: number }
      budget.report(report.nodeId, report)
      return encode(budget.mainSource(report.mainKind) ?? null)
    })
  }

  /** Called once per second. */
  *sample(): Steps<void> {
    const { member, store } = this.#deps
    const { logCount, crowded } = yield* this.#measureLogs()
    const measured = this.usage()
    const usage = chargedPart(measured)
    const { usedBytes, limitBytes } = usage
    const idleMs = member.settings().number('producer.id.expiration.min.ms')
    const isOff = idleMs >= member.settings().number('producer.id.expiration.ms')
    const maxBytes = isOff ? Number.POSITIVE_INFINITY : producersMax(limitBytes)
    void this.idleProducers.sample(isOff ? [] : crowded, this.#producerBytes, maxBytes, idleMs)
    const assuredBytes = (ASSURED_SHARE * limitBytes) / Math.max(1, logCount)
    store.limitSegments(1 + Math.max(segmentRoom(measured), assuredBytes) / SEGMENT_BYTES)
    member.budget.report(member.self.nodeId, usage)
    const isReported = usedBytes >= REPORT_SHARE * limitBytes
    if (!isReported && !this.#wasReported) return
    this.#wasReported = isReported
    const body = encode({ ...usage, nodeId: member.self.nodeId })
    for (const nodeId of this.#image.brokers.keys()) void this.#report(nodeId, body)
  }

  /** Visits each log once, because a node can have tens of thousands. */
  *#measureLogs(): Steps<{ logCount: number; crowded: Partition[] }> {
    const crowded: Partition[] = []
    let [logCount, segmentCount, producerBytes] = [0, 0, 0]
    yield* walk(this.#deps.partitions.all(), (partition) => {
      const { log } = partition
      const { size, sizeBytes } = log.producers
      if (size > this.idleProducers.fewCount) crowded.push(partition)
      producerBytes += sizeBytes
      segmentCount += log.segmentCount()
      logCount++
    })
    this.#producerBytes = producerBytes
    // The first segment of each log is included in the size of its partition.
    this.#segmentBytes = (segmentCount - logCount) * SEGMENT_BYTES
    return { logCount, crowded }
  }

  async #report(nodeId: number, body: Buffer): Promise<void> {
    const call = { nodeId, body, user: { principal: ANONYMOUS, host: '' }, service: USAGE_SERVICE }
    const response = await this.#deps.relay.call({ ...call, timeoutMs: REPORT_TIMEOUT_MS })
    this.#sources.set(nodeId, response === undefined ? null : JSON.parse(response.toString()))
  }

  /** Only the node that admitted the state knows its source. For topics, that is the controller. */
  get mainSource(): MainSource | undefined {
    const sources = [...this.#sources.values()].filter((source) => source !== null)
    return sources.sort((a, b) => b.bytes - a.bytes)[0]
  }

  usage(): StateUsage {
    const { world, member, coordinators, schemas, server } = this.#deps
    const { groups, transactions, shares } = coordinators
    this.#followImage()
    const bytesByKind = {
      producers: this.#producerBytes,
      'transactional-ids': this.#afterFailure(transactions) + transactions.lateRequests.sizeBytes,
      groups:
        this.#afterFailure(groups) +
        this.#afterFailure(shares.coordinator) +
        shares.fetches.sizeBytes +
        groups.lateRequests.sizeBytes,
      partitions: this.#partitionBytes,
      segments: this.#segmentBytes,
      metadata: this.#metadataBytes + schemas.state.sizeBytes + schemas.state.settingsBytes,
      connections: server.sizeBytes,
    }
    const limitBytes = limitOf(member.settings(), world.heapBytes)
    const kinds = Object.keys(bytesByKind) as StateKind[]
    return {
      bytesByKind,
      mainKind: kinds.reduce((main, kind) => (bytesByKind[kind] > bytesByKind[main] ? kind : main)),
      limitBytes,
      usedBytes: Object.values(bytesByKind).reduce((sum, bytes) => sum + bytes),
      producerBytes: Math.max(0, bytesByKind.producers - producersMax(limitBytes)),
      isHeapFull: world.isHeapFull?.() ?? false,
      isForgetting: this.idleProducers.isForgetting,
      isOutOfHeap: this.#shards().some(({ unloadedBytes }) => unloadedBytes > 0),
    }
  }

  /** Implements `HeapShortage`. The configured budget does not limit what is already stored. */
  heapShortage(bytes: number): string | undefined {
    const { heapBytes } = this.#deps.world
    this.#followImage()
    const loadedBytes = this.#shards().reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    const neededBytes = this.#partitionBytes + this.#metadataBytes + loadedBytes + bytes
    if (neededBytes <= LOAD_FACTOR * budgetOf(heapBytes)) return undefined
    return shortageMessage(Math.max(neededBytes, this.usage().usedBytes), heapBytes!)
  }

  #shards(): ShardSize[] {
    const { groups, transactions, shares } = this.#deps.coordinators
    return [...groups.shards(), ...transactions.shards(), ...shares.coordinator.shards()]
  }

  #followImage(): void {
    const { quorum, self } = this.#deps.member
    if (quorum.image === this.#image) return
    this.#partitionBytes += partitionGrowth(this.#image, quorum.image, self.nodeId)
    this.#metadataBytes += metadataGrowth(this.#image, quorum.image)
    this.#image = quorum.image
  }

  /** Keys are hashed, so the shards that are not loaded here resemble the ones that are. */
  #afterFailure(coordinator: {
    readonly topic: { readonly name: string }
    shards(): Iterable<ShardSize>
  }): number {
    const topic = this.#image.topics.get(coordinator.topic.name)
    const led = [...coordinator.shards()].filter(({ phase }) => phase !== 'unloaded')
    const active = led.filter(({ phase }) => phase === 'active')
    if (topic === undefined || led.length === 0) return 0
    const sum = (shards: ShardSize[]) =>
      shards.reduce((bytes, one) => bytes + Math.max(one.sizeBytes, one.unloadedBytes), 0)
    const meanBytes = Math.max(sum(led) / led.length, sum(active) / Math.max(1, active.length))
    const count = Math.max(led.length, ledAfterFailure(topic, this.#deps.member.self.nodeId))
    return Math.round(COORDINATOR_FACTOR * meanBytes * count)
  }
}

const encode = (message: unknown): Buffer => Buffer.from(JSON.stringify(message))
