/** Well-behaved consumers of both protocols for the simulation. Their requests can get lost. */
import { delay } from '../../../../base/clock.ts'
import type { Random } from '../../../../base/random.ts'
import {
  type AssignedTopic,
  assignedTopics,
  encodeAssignedTopics,
  parseSubscription,
} from '../../../../base/wire/consumer-protocol.ts'
import {
  FENCED_MEMBER_EPOCH,
  GROUP_ID_NOT_FOUND,
  ILLEGAL_GENERATION,
  MEMBER_ID_REQUIRED,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../../base/wire/errors.ts'
import type { ConsumerWorld, PartitionName } from './consumer-world.ts'
import { context, subscription } from './group-world.ts'

export interface Surroundings {
  readonly world: ConsumerWorld
  readonly random: Random
  /** The percentage of responses that are lost. */
  lossPercent: number
  /** Called whenever a consumer has started to consume partitions. */
  check(): void
}

export abstract class SimulatedConsumer {
  memberId = ''
  /** The partitions that the consumer is processing. */
  owned = new Set<PartitionName>()
  topics: readonly string[]
  /** The consumer sends nothing until then, but keeps its partitions. */
  pausedUntilMs = 0
  isRunning = true
  protected readonly around: Surroundings

  constructor(around: Surroundings, topics: readonly string[]) {
    this.around = around
    this.topics = topics
  }

  async run(): Promise<void> {
    const { clock } = this.around.world
    while (this.isRunning) {
      const waitMs = clock.monotonicMs() < this.pausedUntilMs ? 500 : await this.poll()
      await delay(clock, waitMs)
    }
  }

  /** Stops processing. A crashed consumer does not tell the coordinator. */
  stop(isCrash: boolean): void {
    this.isRunning = false
    this.owned.clear()
    if (!isCrash && this.memberId !== '') this.leave()
  }

  /** Returns undefined if the response is lost, or if the consumer has stopped in the meantime. */
  protected async receive<T>(pending: Promise<T>): Promise<T | undefined> {
    const response = await pending
    const { random, lossPercent } = this.around
    return this.isRunning && random.below(100) >= lossPercent ? response : undefined
  }

  /** Returns the time until the next call. */
  protected abstract poll(): Promise<number>
  protected abstract leave(): void
}

export class ModernConsumer extends SimulatedConsumer {
  instanceId: string | null = null
  #epoch = 0
  #assigned = new Set<PartitionName>()
  #isFull = true
  #sentTopics: readonly string[] = []

  protected async poll(): Promise<number> {
    const { world, random } = this.around
    // A revocation takes a few heartbeats.
    const isAck = this.owned.size > this.#assigned.size && random.below(3) === 0
    if (isAck) this.owned = new Set(this.#assigned)
    const { instanceId, topics } = this
    const isFull = this.#isFull || topics !== this.#sentTopics
    this.#sentTopics = topics
    const response = await this.receive(
      world.send(this.memberId, this.#epoch, {
        instanceId,
        ...(isFull && { rebalanceTimeoutMs: 20_000, subscribedTopicNames: topics }),
        ...((isFull || isAck) && { topicPartitions: world.byId(this.owned) }),
      }),
    )
    this.#isFull = response?.errorCode !== NONE
    if (response === undefined) return 300
    if ([FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID, GROUP_ID_NOT_FOUND].includes(response.errorCode)) {
      this.#epoch = 0
      this.owned.clear()
      this.#assigned.clear()
    }
    if (response.errorCode !== NONE) return 500
    this.#epoch = response.memberEpoch
    if (response.assignment) {
      this.#assigned = new Set(world.places(response.assignment.topicPartitions))
      for (const place of this.#assigned) this.owned.add(place)
      this.around.check()
    }
    return response.heartbeatIntervalMs
  }

  protected leave(): void {
    const { instanceId } = this
    void this.around.world.send(this.memberId, instanceId === null ? -1 : -2, { instanceId })
  }
}

export class ClassicConsumer extends SimulatedConsumer {
  isCooperative = false
  #generationId = -1
  #mustJoin = true

  protected async poll(): Promise<number> {
    const { world } = this.around
    if (this.#mustJoin) {
      await this.#join()
      return 100
    }
    const claim = { memberId: this.memberId, generationId: this.#generationId }
    this.#onError((await this.receive(world.heartbeat(claim))) ?? NONE)
    return 1000
  }

  #onError(error: number): void {
    if (error === UNKNOWN_MEMBER_ID) this.memberId = ''
    if (error === UNKNOWN_MEMBER_ID || error === ILLEGAL_GENERATION) this.owned.clear()
    this.#mustJoin ||= [UNKNOWN_MEMBER_ID, ILLEGAL_GENERATION, REBALANCE_IN_PROGRESS].includes(
      error,
    )
  }

  async #join(): Promise<void> {
    const { world } = this.around
    if (!this.isCooperative) this.owned.clear()
    const owned = encodeAssignedTopics(byTopic(this.owned)).subarray(2, -4)
    const metadata = Buffer.concat([subscription(...this.topics), owned])
    metadata.writeInt16BE(1)
    const protocols = [{ name: 'simulated', metadata }]
    const joined = await this.receive(world.join({ memberId: this.memberId, protocols }))
    if (joined === undefined) return
    if (joined.errorCode === MEMBER_ID_REQUIRED) this.memberId = joined.memberId
    if (joined.errorCode !== NONE) return this.#onError(joined.errorCode)
    this.#generationId = joined.generationId!
    const synced = await this.receive(
      world.coordinator.syncGroup(context(5), {
        groupId: 'group',
        generationId: this.#generationId,
        memberId: this.memberId,
        groupInstanceId: null,
        protocolType: null,
        protocolName: null,
        assignments: this.#assign(joined.members),
      }),
    )
    if (synced?.errorCode !== NONE) return this.#onError(synced?.errorCode ?? NONE)
    const assigned = new Set(placesOf(assignedTopics(synced.assignment)!))
    this.#mustJoin = [...this.owned].some((place) => !assigned.has(place))
    this.owned = assigned
    this.around.check()
  }

  /** As the leader, leaves each partition with its owner and deals out the others. */
  #assign(members: readonly { memberId: string; metadata: Buffer }[]) {
    const shares = members.map(({ memberId, metadata }) => {
      const { topics, owned } = parseSubscription(metadata)!
      return { memberId, topics, owned: placesOf(owned), places: [] as PartitionName[] }
    })
    for (const { name, partitionCount } of this.around.world.topics.values()) {
      const takers = shares.filter(({ topics }) => topics.includes(name))
      for (let index = 0; index < partitionCount && takers.length > 0; index++) {
        const place = `${name}/${index}`
        const owner = shares.find(({ owned }) => owned.includes(place))
        const taker = owner ?? takers[index % takers.length]!
        taker.places.push(place)
      }
    }
    return shares.map(({ memberId, places }) => {
      return { memberId, assignment: encodeAssignedTopics(byTopic(places)) }
    })
  }

  /** A real leader rejoins when it sees new partitions. */
  rejoin(): void {
    this.#mustJoin = true
  }

  protected leave(): void {
    void this.around.world.leave({ memberId: this.memberId })
  }
}

function placesOf(topics: readonly AssignedTopic[]): PartitionName[] {
  return topics.flatMap(({ topic, partitions }) => partitions.map((index) => `${topic}/${index}`))
}

function byTopic(places: Iterable<PartitionName>): AssignedTopic[] {
  return Array.from(places, (place) => {
    const [topic, index] = place.split('/')
    return { topic: topic!, partitions: [Number(index)] }
  })
}
