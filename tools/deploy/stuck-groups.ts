/**
 * Puts two groups into the states that some gauges are exported for: a consumer group that cannot
 * finish its rebalance, and a share group whose dead-letter topic is missing.
 */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { until } from '../../base/testing/until.ts'
import { createTopic, writeConfigs } from '../../libraries/client/admin/setup.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { ShareConsumer } from '../../libraries/client/share/consumer.ts'
import type { Delivery } from '../../libraries/client/share/locks.ts'

export const REBALANCING_GROUP = 'stuck-readers'
export const SHARE_GROUP = 'stuck-workers'
/** The number of records that the share group holds. It has rejected one more. */
export const HELD_RECORDS = 2
const TOPIC = 'stuck'
export const DEAD_LETTERS = 'dlq.stuck'
const LIMIT_MS = 30_000

/**
 * Runs `work` while both groups are stuck, and lets them recover afterwards. The rebalance ends by
 * itself after the members' rebalance timeout, which is one minute.
 */
export async function withStuckGroups<T>(
  bootstrap: readonly string[],
  work: () => Promise<T>,
): Promise<T> {
  // A join blocks its connection, so the member that waits needs a client of its own.
  const [cluster, other] = [connect(bootstrap), connect(bootstrap)]
  const group = { group: REBALANCING_GROUP, topics: [TOPIC] }
  const [idle, waiting] = [new GroupMember(cluster, group), new GroupMember(other, group)]
  const deliveries: Delivery[] = []
  const errors: unknown[] = []
  const consumer = new ShareConsumer(cluster, {
    group: SHARE_GROUP,
    topic: TOPIC,
    random: realRandom,
    capacity: () => HELD_RECORDS + 1 - deliveries.length,
    onDeliveries: (more) => deliveries.push(...more),
    onRetry: () => {},
    onFailure: (error) => errors.push(error),
  })
  try {
    await prepare(cluster)
    await consumer.start()
    const hasRecords = () => {
      if (errors.length > 0) throw errors[0]
      return deliveries.length > HELD_RECORDS
    }
    await until('the share group has its records', hasRecords, { timeoutMs: LIMIT_MS })
    void deliveries[0]!.lock.acknowledge('reject')
    await idle.join()
    // This join waits for the idle member, which never rejoins.
    const joined = waiting.join().catch((error: unknown) => errors.push(error))
    const result = await work()
    await idle.close()
    await joined
    if (errors.length > 0) throw errors[0]
    await Promise.all(deliveries.slice(1).map(({ lock }) => lock.acknowledge('accept')))
    return result
  } finally {
    await Promise.all([consumer.close(), idle.close(), waiting.close()])
    const optIn = { 'errors.deadletterqueue.group.enable': 'true' }
    await createTopic(cluster, DEAD_LETTERS, 1, optIn).finally(() => {
      return Promise.all([cluster.close(), other.close()])
    })
  }
}

function connect(bootstrap: readonly string[]): Cluster {
  const deps = { network: realNetwork, clock: realClock }
  return new Cluster(deps, { bootstrap, clientId: 'stuck-groups', timeoutMs: LIMIT_MS })
}

async function prepare(cluster: Cluster): Promise<void> {
  await createTopic(cluster, TOPIC, 1, {})
  const settings = {
    'share.auto.offset.reset': 'earliest',
    'share.topics': TOPIC,
    'errors.deadletterqueue.topic.name': DEAD_LETTERS,
  }
  await writeConfigs(cluster, { group: SHARE_GROUP }, settings)
  const records = Array.from({ length: HELD_RECORDS + 1 }, () => ({ value: Buffer.from('job') }))
  await new Producer(cluster).send(TOPIC, records)
}
