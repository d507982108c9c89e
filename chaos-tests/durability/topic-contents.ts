/** Reads and writes whole topics on real nodes, for the suites on real file systems. */
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'

const TIMEOUT_MS = 30_000

/** Runs `use` with a new client, so that it has no connection to a process that has ended. */
export async function withClient<T>(
  bootstrap: string,
  use: (cluster: Cluster) => Promise<T>,
): Promise<T> {
  const options = { bootstrap: bootstrap.split(','), clientId: 'durability', timeoutMs: TIMEOUT_MS }
  const cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  try {
    return await use(cluster)
  } finally {
    await cluster.close()
  }
}

/** Returns the values of a partition by offset. */
export async function valuesOf(
  cluster: Cluster,
  topic: string,
  partition: number,
): Promise<Map<number, string>> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 10 })
  const endOffset = await consumer.offset(topic, partition, 'latest')
  await consumer.assign([{ topic, partition }])
  const values = new Map<number, string>()
  while (consumer.positions()[0]!.offset < endOffset) {
    for (const { offset, value } of await consumer.poll()) values.set(offset, String(value))
  }
  return values
}
