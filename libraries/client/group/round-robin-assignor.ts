/** The round-robin assignor, which deals out the partitions of all topics in member ID order. */
import { type Assigned, type Assignor, decodeSubscription } from '../assignor.ts'
import { RANGE } from '../range-assignor.ts'

const assign: Assignor['assign'] = (joined, partitionCounts) => {
  const members = joined
    .map(({ memberId, metadata }) => {
      return { memberId, topics: decodeSubscription(metadata).topics, assigned: [] as Assigned[] }
    })
    .sort((a, b) => (a.memberId < b.memberId ? -1 : 1))
  let turn = 0
  for (const [topic, count] of partitionCounts) {
    const takers = members.filter(({ topics }) => topics.includes(topic))
    for (let partition = 0; partition < count && takers.length > 0; partition++) {
      takers[turn++ % takers.length]!.assigned.push({ topic, partition })
    }
  }
  return members
}

/** The Java client and librdkafka use the first name. The second is KafkaJS's only assignor. */
export const ROUND_ROBINS: readonly Assignor[] = ['roundrobin', 'RoundRobinAssigner'].map(
  (name) => ({ ...RANGE, name, assign }),
)
