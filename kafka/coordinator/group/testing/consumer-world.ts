/** Adds the requests of the consumer protocol to GroupWorld, and a compaction of its log. */
import type { Random } from '../../../../base/random.ts'
import { decodeBatch, encodeBatch } from '../../../../base/wire/batch/records.ts'
import type { ConsumerGroupHeartbeatRequest } from '../../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import type { TopicPartitions } from '../consumer/partitions.ts'
import { context, GroupWorld } from './group-world.ts'

export interface Beat extends Partial<ConsumerGroupHeartbeatRequest> {
  readonly principal?: string
  readonly apiVersion?: number
}

/** A partition, written as 'topic/partition'. */
export type PartitionName = string

export class ConsumerWorld extends GroupWorld {
  /** The topics that a principal may not describe, as 'principal topic'. */
  readonly hidden = new Set<string>()

  /** Sends a heartbeat, without advancing the clock. */
  send(memberId: string, memberEpoch: number, beat: Beat = {}) {
    const { principal = 'User:app', apiVersion = 1, ...fields } = beat
    const joining = { rebalanceTimeoutMs: 30_000, subscribedTopicNames: ['orders'] }
    const request: ConsumerGroupHeartbeatRequest = {
      groupId: 'group',
      memberId,
      memberEpoch,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: -1,
      subscribedTopicNames: null,
      subscribedTopicRegex: null,
      serverAssignor: null,
      topicPartitions: null,
      ...(memberEpoch === 0 && { ...joining, topicPartitions: [] }),
      ...fields,
    }
    const mayDescribe = (topic: string) => !this.hidden.has(`${principal} ${topic}`)
    const asking = { ...context(apiVersion), principal }
    return this.coordinator.consumerGroupHeartbeat(asking, request, mayDescribe)
  }

  /** Completes a heartbeat. `assigned` is undefined if the response has no assignment. */
  async beat(memberId: string, memberEpoch: number, beat: Beat = {}) {
    const response = await this.complete(this.send(memberId, memberEpoch, beat))
    const topics = response.assignment?.topicPartitions
    return { ...response, assigned: topics && this.places(topics) }
  }

  /** Completes a heartbeat that reports the partitions that the member owns. */
  ack(memberId: string, memberEpoch: number, owned: Iterable<PartitionName>, beat: Beat = {}) {
    return this.beat(memberId, memberEpoch, { topicPartitions: this.byId(owned), ...beat })
  }

  places(topics: readonly TopicPartitions[]): PartitionName[] {
    return topics.flatMap(({ topicId, partitions }) =>
      partitions.map((index) => `${this.cluster.topicById(topicId)?.name}/${index}`),
    )
  }

  byId(places: Iterable<PartitionName>): TopicPartitions[] {
    return [...places].flatMap((place) => {
      const [name, index] = place.split('/')
      const topic = this.topics.get(name!)
      return topic === undefined ? [] : [{ topicId: topic.id, partitions: [Number(index)] }]
    })
  }

  /** Sets the partition count of a topic. 0 deletes it. */
  resize(name: string, partitionCount: number): void {
    if (partitionCount === 0) this.topics.delete(name)
    else this.topics.set(name, { ...this.topics.get(name)!, partitionCount })
    this.coordinator.onClusterChanged({ topics: new Set([name]), areAclsChanged: false })
  }

  async describeConsumers(groupId = 'group') {
    const request = { groupIds: [groupId], includeAuthorizedOperations: false }
    const { groups } = await this.complete(
      this.coordinator.consumerGroupDescribe(context(1), request),
    )
    return groups[0]!
  }

  /**
   * Fails over to a log that has been compacted. It keeps the latest record of each key, either in
   * random order as a coordinator table does, or in log order with some superseded records, as a
   * load that runs during compaction sees them.
   */
  async leadCompacted(random: Random): Promise<void> {
    for (const [index, partition] of this.partitions.entries()) {
      this.logs[index]!.depose()
      const all = partition.batches.splice(0).flatMap((batch) => decodeBatch(batch, 0))
      const latest = new Set(new Map(all.map((one) => [one.key!.toString('hex'), one])).values())
      const isTable = random.below(2) === 0
      const kept = all
        .filter((one) =>
          latest.has(one) ? !isTable || one.value : !isTable && random.below(3) === 0,
        )
        .map(({ key, value }) => ({
          key,
          value,
          timestampMs: 0,
          rank: isTable ? random.unit() : 0,
        }))
        .sort((one, other) => one.rank - other.rank)
      if (kept.length > 0) partition.batches.push(encodeBatch(kept))
      partition.highWatermark = partition.endOffset
    }
    await this.lead()
  }
}
