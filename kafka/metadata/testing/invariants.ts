/** Invariants of every metadata image, checked by tests and the simulation. */
import { assert } from '../../../base/assert.ts'
import {
  isActive,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
  topicById,
} from '../image/image.ts'
import type { ClusterRules } from '../partitions/cluster-rules.ts'

/** Throws if the image is invalid, on its own or as a successor of `before`. */
export function checkImage(image: MetadataImage, before?: MetadataImage): void {
  let count = 0
  for (const topic of image.topics.values()) {
    count += topic.partitions.length
    const earlier = before === undefined ? undefined : topicById(before, topic.id)
    for (const partition of topic.partitions) {
      checkPartition(topic, partition)
      const was = earlier?.partitions[partition.index]
      if (was !== undefined) checkSuccession(topic, was, partition)
    }
  }
  assert(count === image.partitionCount, 'partitions are counted')
  if (before === undefined) return
  assert(
    image.offset >= before.offset && image.epoch >= before.epoch,
    'the image offset and epoch must not decrease',
  )
  assert(image.nextProducerId >= before.nextProducerId, 'producer ids are given once')
  assert(
    before.clusterId === undefined || image.clusterId === before.clusterId,
    'a cluster keeps its id',
  )
  for (const [id, { epoch }] of image.brokers) {
    const was = before.brokers.get(id)
    assert(was === undefined || epoch >= was.epoch, 'broker epochs grow')
  }
}

function checkPartition(topic: TopicImage, partition: PartitionImage): void {
  const { leader, isr, replicas, eligibleLeaderReplicas: elr, addingReplicas } = partition
  const where = `${topic.name}-${partition.index} ${JSON.stringify(partition)}`
  const isAmong = (list: readonly number[]) => list.every((id) => replicas.includes(id))
  assert(replicas.length > 0 && new Set(replicas).size === replicas.length, where)
  assert(partition.directories.length === replicas.length, where)
  assert(leader === -1 || isr.includes(leader), `the leader must be in the ISR: ${where}`)
  assert(isAmong(isr) && new Set(isr).size === isr.length, `the ISR is of replicas: ${where}`)
  assert(isAmong(elr) && !elr.some((id) => isr.includes(id)), `the ELR is apart: ${where}`)
  assert(isAmong(addingReplicas) && isAmong(partition.removingReplicas), where)
  const { lastKnownElr } = partition
  assert(isAmong(lastKnownElr) && !lastKnownElr.some((id) => isr.includes(id)), where)
}

function checkSuccession(topic: TopicImage, was: PartitionImage, now: PartitionImage): void {
  const where = `${topic.name}-${now.index} ${JSON.stringify([was, now])}`
  assert(now.partitionEpoch >= was.partitionEpoch, `partition epochs grow: ${where}`)
  assert(now.leaderEpoch >= was.leaderEpoch, `leader epochs grow: ${where}`)
  if (now.leader !== was.leader) {
    assert(now.leaderEpoch > was.leaderEpoch, `a new leader, a new epoch: ${where}`)
  }
  if (now.partitionEpoch === was.partitionEpoch + 1) checkDropped(was, now, where)
  if (now !== was && now.partitionEpoch === was.partitionEpoch) {
    assert(JSON.stringify(now) === JSON.stringify(was), `changes are counted: ${where}`)
  }
}

/** Checks that a change removes a complete replica only if all remaining ones are in sync. */
function checkDropped(was: PartitionImage, now: PartitionImage, where: string): void {
  const whole = [...was.isr, ...was.eligibleLeaderReplicas]
  const isDropped = whole.some((id) => !now.replicas.includes(id))
  const isInSync = now.replicas.every((id) => now.isr.includes(id))
  assert(!isDropped || isInSync, `who is wanted is in sync: ${where}`)
}

/** Throws if a partition has an ineligible leader, or has none although a replica could lead. */
export function checkLeaders(rules: ClusterRules): void {
  const { image } = rules
  for (const topic of image.topics.values()) {
    const ofTopic = rules.of(topic.name)
    for (const partition of topic.partitions) {
      const { leader, isr, replicas, eligibleLeaderReplicas } = partition
      const where = `${topic.name}-${partition.index} ${JSON.stringify(partition)}`
      if (leader === -1) {
        const candidates = [...isr, ...eligibleLeaderReplicas]
        const canLead = candidates.some((id) => ofTopic.isActive(partition, id))
        assert(!canLead, `somebody could lead: ${where}`)
        continue
      }
      const isSole = replicas.length === 1
      const others = isr.some((id) => id !== leader && isActive(image, id))
      const mayLead = isSole || isActive(image, leader) || !others
      assert(mayLead, `the leader can lead: ${where}`)
    }
  }
}
