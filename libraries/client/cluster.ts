/**
 * A client's view of the cluster: connections by node, and topic metadata that is refreshed when an
 * error shows that it is stale. If a node fails, another one is tried.
 */
import type { Clock } from '../../base/clock.ts'
import { Pauses } from '../../base/pauses.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import {
  LEADER_NOT_AVAILABLE,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { type Infer, type Struct, type Written, ZERO_UUID } from '../../base/wire/schema.ts'
import type { BrokerConnection, ClientDeps } from './connection.ts'
import { ClientError, check, KafkaError } from './errors.ts'
import { type IsolatedNode, Majority } from './majority.ts'
import { Nodes, type NodesOptions } from './nodes.ts'
import { persist } from './retry.ts'
import { NO_LEADER, type PartitionLeader, TopicTable, type TopicView } from './topic-table.ts'
import { type WatchOptions, watched } from './watch.ts'

export interface ClusterOptions extends NodesOptions {
  /**
   * If set, requests for any node go to one that is in contact with the metadata quorum, and this
   * is called once for each node that is found to be cut off from it.
   */
  readonly onIsolated?: ((node: IsolatedNode) => void) | undefined
}

const RETRY_MS = 20
/** If connecting takes longer than this, other nodes are asked whether the leader has changed. */
const CONNECT_CHECK_MS = 250
/** How long to retry an unknown topic, since a new topic takes time to reach every node. */
const UNKNOWN_TOPIC_MS = 500
/** Maximum age of cached topic metadata. */
const TOPIC_AGE_MS = 300_000

type ClusterMetadata = Infer<typeof metadata.response>

export interface TopicOptions {
  readonly allowAutoTopicCreation?: boolean
}

export class Cluster {
  readonly deps: ClientDeps
  readonly options: ClusterOptions
  readonly #nodes: Nodes
  readonly #ownsNodes: boolean
  readonly #majority: Majority | undefined
  readonly #topics = new TopicTable()
  /** In-flight metadata requests, shared by all callers that need the same topic. */
  readonly #asked = new Map<string, Promise<TopicView>>()
  /** The IDs of the pinned topics, by name. */
  readonly #pins = new Map<string, string>()
  readonly #pauses = new Pauses()
  #controllerId = -1
  #writeFailedMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(deps: ClientDeps, options: ClusterOptions, parent?: Cluster) {
    this.deps = deps
    this.options = options
    this.#nodes = parent === undefined ? new Nodes(deps, options) : parent.#nodes
    this.#ownsNodes = parent === undefined
    const { onIsolated } = options
    this.#majority = onIsolated && new Majority(deps, options, this.#nodes, onIsolated)
  }

  /** Returns a client of the same cluster that has its own connections, and closes separately. */
  sibling(): Cluster {
    const sibling = new Cluster(this.deps, this.options)
    sibling.#nodes.learnFrom(this.#nodes)
    return sibling
  }

  /** Returns a client that uses the connections of this one, and never closes them. */
  guest(): Cluster {
    return new Cluster(this.deps, this.options, this)
  }

  get clock(): Clock {
    return this.deps.clock
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** True if any node has ever responded. If none has, the addresses may be wrong. */
  get wasReached(): boolean {
    return this.#nodes.wasReached
  }

  /** True if any node has returned metadata. Before authentication, only ApiVersions works. */
  get hasServed(): boolean {
    return this.#nodes.knowsAny
  }

  /** The monotonic time at which a connection, a request or an attempt to write last failed. */
  get failedMs(): number {
    return Math.max(this.#nodes.failedMs, this.#writeFailedMs)
  }

  /** Records that a write is being retried after a temporary error. */
  onWriteRetried(): void {
    this.#writeFailedMs = this.clock.monotonicMs()
  }

  /** The monotonic time at which the oldest request without a response was sent. */
  get waitingSinceMs(): number {
    return this.#nodes.waitingSinceMs
  }

  /** Connects to any node except `exceptId`. Throws ClientError 'unreachable' if none responds. */
  any(exceptId?: number): Promise<BrokerConnection> {
    return this.#isClosed ? closed() : (this.#majority ?? this.#nodes).any(exceptId)
  }

  knowsNode(nodeId: number): boolean {
    return this.#nodes.knows(nodeId)
  }

  /** See Nodes.node. */
  node(nodeId: number, lane?: string): Promise<BrokerConnection> {
    return this.#isClosed ? closed() : this.#nodes.node(nodeId, lane)
  }

  /** Closes the connections of a lane that is no longer used. */
  closeLane(lane: string): Promise<void> {
    return this.#nodes.closeLane(lane)
  }

  /** Connects to the controller if it is known, otherwise to any node. */
  async controller(): Promise<BrokerConnection> {
    // The node that was the controller may have been cut off since.
    if (this.#controllerId === -1 || this.#majority !== undefined) await this.metadata([])
    return this.#nodes.knows(this.#controllerId) ? this.node(this.#controllerId) : this.any()
  }

  async request<Q extends Struct, S extends Struct>(
    nodeId: number | undefined,
    api: ApiSchema<Q, S>,
    body: Written<Q>,
    timeoutMs: number = this.options.timeoutMs,
  ): Promise<Infer<S>> {
    const connection = nodeId === undefined ? await this.any() : await this.node(nodeId)
    try {
      const answer = await connection.request(api, body, timeoutMs)
      this.#nodes.answered(connection)
      return answer
    } catch (error) {
      if (error instanceof ClientError) this.#nodes.failed(connection)
      throw error
    }
  }

  /** Sends a request that is safe to retry, trying one node after another until the timeout. */
  async askAny<Q extends Struct, S extends Struct>(
    api: ApiSchema<Q, S>,
    bodyFor: (connection: BrokerConnection) => Written<Q>,
    exceptId?: number,
    timeoutMs: number = this.options.timeoutMs,
  ): Promise<Infer<S>> {
    const deadlineMs = this.clock.monotonicMs() + timeoutMs
    for (let failures = 0; ; failures++) {
      // Retry the first failure immediately, since it usually affects only that node.
      if (failures > 1) await this.pause(RETRY_MS)
      const connection = await this.any(exceptId)
      try {
        const attemptTimeoutMs = this.#nodes.attemptTimeoutMs(connection)
        const sentMs = this.clock.monotonicMs()
        const answer = await connection.request(api, bodyFor(connection), attemptTimeoutMs)
        this.#nodes.timed(sentMs)
        this.#nodes.answered(connection)
        return answer
      } catch (error) {
        if (!(error instanceof ClientError) || error.code === 'unsupported') throw error
        this.#nodes.failed(connection)
        if (this.#isClosed || this.clock.monotonicMs() >= deadlineMs) throw error
      }
    }
  }

  /** Fetches metadata and updates the cached nodes and leaders. Null requests all topics. */
  async metadata(
    topics: readonly string[] | null,
    options: TopicOptions & { readonly exceptId?: number; readonly timeoutMs?: number } = {},
  ): Promise<ClusterMetadata> {
    const body = {
      topics: topics === null ? null : topics.map((name) => ({ name })),
      allowAutoTopicCreation: options.allowAutoTopicCreation ?? false,
    }
    const answer = await this.askAny(metadata, () => body, options.exceptId, options.timeoutMs)
    this.#learn(answer)
    return answer
  }

  #learn(answer: ClusterMetadata): void {
    this.#nodes.replace(answer.brokers, answer.clusterId)
    this.#controllerId = answer.controllerId
    for (const topic of answer.topics) {
      const { name, errorCode } = topic
      if (name === null || errorCode !== 0 || this.#isRecreated(name, topic.topicId)) continue
      this.#topics.merge({
        name,
        id: topic.topicId,
        partitions: leadersOf(topic),
        learnedMs: this.clock.monotonicMs(),
      })
    }
  }

  /**
   * Binds a name to this topic ID, because offsets mean nothing in another topic of that name. From
   * now on, fetches use only this ID, and `refresh` throws once the topic has been recreated.
   */
  pin({ name, id }: TopicView): void {
    if (id !== ZERO_UUID) this.#pins.set(name, id)
  }

  #isRecreated(name: string, id: string): boolean {
    return id !== ZERO_UUID && (this.#pins.get(name) ?? id) !== id
  }

  /** Returns the cached metadata of a topic, or fetches it. Throws KafkaError. */
  async topic(name: string, options: TopicOptions = {}): Promise<TopicView> {
    return this.current(name) ?? this.refresh(name, options)
  }

  /** Returns the cached metadata of a topic, unless it is old or suspect. */
  current(name: string): TopicView | undefined {
    const known = this.#topics.get(name)
    return known && this.clock.monotonicMs() - known.learnedMs < TOPIC_AGE_MS ? known : undefined
  }

  /**
   * Connects to the presumed leader of `places`. Throws ClientError 'moved' if, while connecting,
   * other nodes report a different leader. For `lane`, see Nodes.node.
   */
  leaderNode(
    nodeId: number,
    places: readonly { readonly topic: string; readonly partition: number }[],
    lane?: string,
  ): Promise<BrokerConnection> {
    return new Promise((resolve, reject) => {
      const isElsewhere = () => this.isLedElsewhere(nodeId, places)
      const options = { firstLookMs: CONNECT_CHECK_MS, looks: 1, isElsewhere }
      const giveUp = (why: ClientError) => {
        this.#nodes.missed(nodeId)
        reject(why)
      }
      watched(this.clock, this.node(nodeId, lane), options, giveUp).then(resolve, reject)
    })
  }

  /**
   * Waits for a response on `connection`. If other nodes report that the leader or coordinator has
   * moved, aborts the connection, which fails all its requests with ClientError 'moved'. After a
   * ClientError, other nodes are preferred for a while.
   */
  async waitFor<T>(
    connection: BrokerConnection,
    answer: Promise<T>,
    options: WatchOptions,
  ): Promise<T> {
    try {
      return await watched(this.clock, answer, options, (why) => connection.abort(why))
    } catch (error) {
      if (error instanceof ClientError) this.#nodes.failed(connection)
      throw error
    }
  }

  /** Returns the cached metadata of a topic, however stale. */
  known(name: string): TopicView | undefined {
    return this.#topics.peek(name)
  }

  /** Fetches a topic's metadata now. Throws KafkaError. */
  refresh(name: string, options: TopicOptions = {}): Promise<TopicView> {
    const key = `${options.allowAutoTopicCreation ?? false} ${name}`
    const asked = this.#asked.getOrInsertComputed(key, () =>
      this.#refresh(name, options).finally(() => this.#asked.delete(key)),
    )
    return asked
  }

  async #refresh(name: string, options: TopicOptions): Promise<TopicView> {
    const untilMs = this.clock.monotonicMs() + UNKNOWN_TOPIC_MS
    for (;;) {
      const answer = await this.metadata([name], options)
      const error = answer.topics[0]?.errorCode ?? UNKNOWN_TOPIC_OR_PARTITION
      const view = this.#topics.peek(name)
      const isRecreated = error === 0 && this.#isRecreated(name, answer.topics[0]!.topicId)
      if (!isRecreated && error === 0 && view !== undefined) return view
      if (!isRecreated && error !== UNKNOWN_TOPIC_OR_PARTITION) throw new KafkaError(error, name)
      if (this.clock.monotonicMs() >= untilMs) {
        if (isRecreated) {
          const text = `topic ${name} was deleted and created again while it was being read`
          throw new KafkaError(UNKNOWN_TOPIC_ID, text, true)
        }
        if (this.#pins.has(name))
          throw new KafkaError(error, `topic ${name} was deleted while it was being read`, true)
        this.#topics.forget(name)
        throw new KafkaError(error, name, options.allowAutoTopicCreation !== true)
      }
      this.#nodes.passOver()
      await this.pause(RETRY_MS)
    }
  }

  /** Returns a partition's leader. Throws KafkaError, with LEADER_NOT_AVAILABLE if it has none. */
  async leader(
    topic: string,
    partition: number,
    options: TopicOptions = {},
  ): Promise<PartitionLeader> {
    let found = (await this.topic(topic, options)).partitions[partition]
    if (found === undefined || found.leaderId < 0) {
      found = (await this.refresh(topic, options)).partitions[partition]
    }
    if (found === undefined) {
      throw new KafkaError(
        UNKNOWN_TOPIC_OR_PARTITION,
        `partition ${topic}-${partition} does not exist`,
        true,
      )
    }
    check(found.leaderId < 0 ? LEADER_NOT_AVAILABLE : 0, `${topic}-${partition}`)
    return found
  }

  /** Marks a topic's cached leaders as stale after an error. */
  suspect(topic: string): void {
    this.#topics.suspect(topic)
    this.#nodes.passOver()
  }

  /** Looks for the controller through another node, because this one may be cut off from it. */
  suspectController(): void {
    this.#nodes.missed(this.#controllerId)
    this.#controllerId = -1
  }

  /** Records the address of a node that a response named. */
  learnNode(node: { readonly nodeId: number; readonly host: string; readonly port: number }): void {
    this.#nodes.learn(node)
  }

  /** Applies a leader hint from a response (KIP-951). Returns true if it was new information. */
  learnLeader(
    place: { readonly topic: string; readonly partition: number },
    leader: PartitionLeader,
    endpoints: readonly { nodeId: number; host: string; port: number }[],
  ): boolean {
    for (const endpoint of endpoints) this.#nodes.learn(endpoint)
    if (!this.#nodes.knows(leader.leaderId)) return false
    return this.#topics.learn(place.topic, place.partition, leader)
  }

  /** Returns true if another node reports a different leader for any of these partitions. */
  async isLedElsewhere(
    nodeId: number,
    places: readonly { readonly topic: string; readonly partition: number }[],
  ): Promise<boolean> {
    const topics = [...new Set(places.map(({ topic }) => topic))]
    await this.metadata(topics, { exceptId: nodeId })
    return places.some(({ topic, partition }) => {
      const { leaderId } = this.#topics.peek(topic)?.partitions[partition] ?? NO_LEADER
      return leaderId >= 0 && leaderId !== nodeId
    })
  }

  /** Returns a topic's leaders by partition index, waiting for elections. Throws KafkaError. */
  leaders(topic: string, allowAutoTopicCreation = false): Promise<number[]> {
    return persist(this, this.clock.monotonicMs() + this.options.timeoutMs, async () => {
      const { partitions } = await this.refresh(topic, { allowAutoTopicCreation })
      const leaders = partitions.map(({ leaderId }) => leaderId)
      check(leaders.every((leader) => leader >= 0) ? 0 : LEADER_NOT_AVAILABLE, topic)
      return leaders
    })
  }

  /** Sleeps for `delayMs`, or until the client is closed. */
  pause(delayMs: number): Promise<void> {
    return this.#isClosed ? Promise.resolve() : this.#pauses.sleep(this.clock, delayMs)
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.#pauses.wakeAll()
    if (this.#ownsNodes) await this.#nodes.close()
  }
}

const closed = () => Promise.reject(new ClientError('closed', 'the client is closed'))

function leadersOf(topic: ClusterMetadata['topics'][number]): PartitionLeader[] {
  const leaders: PartitionLeader[] = []
  for (const { partitionIndex, leaderId, leaderEpoch } of topic.partitions) {
    leaders[partitionIndex] = { leaderId, leaderEpoch }
  }
  return leaders
}
