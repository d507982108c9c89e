/**
 * Measures how killing the controller affects producers whose partitions are led by other nodes.
 */
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { recordBatch, sampleValues } from '../../rig/frames.ts'
import { sleep } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import { PacedSender, quantile } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { controllerOf, makeReplicatedTopic } from './failover.ts'

const TOPIC = 'bystanders'
const NODES = 3
const PARTITIONS = 6
const WAIT_LIMIT_MS = 120_000
/** How long to measure after a kill. Longer than a controller election takes. */
const AFTER_MS = 3000

/** Calls `run` with a three-node cluster and a client for observing it. */
export async function withGroup<T>(
  { target }: BenchmarkContext,
  run: (group: ServerGroup, observer: Cluster) => Promise<T>,
): Promise<T> {
  const group = await ServerGroup.start({ ...target.options, count: NODES })
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const deps = { network: realNetwork, clock: realClock }
  const observer = new Cluster(deps, { bootstrap, clientId: 'observer', timeoutMs: 5000 })
  try {
    return await run(group, observer)
  } finally {
    await observer.close()
    await group.remove()
  }
}

/**
 * Kills the controller `faults` times while a small record is produced every 5 ms to partitions
 * that other nodes lead.
 */
export function controllerBenchmark(context: BenchmarkContext): Promise<Results> {
  return withGroup(context, async (group, observer) => {
    await makeReplicatedTopic(group, TOPIC, { partitions: PARTITIONS, configs: {}, isSpread: true })
    const batch = recordBatch({ values: sampleValues(1, 100) })
    const before: number[] = []
    const after: number[] = []
    let failed = 0
    for (let fault = 0; fault < (context.faults ?? 5); fault++) {
      await waitUntilInSync(observer, [TOPIC], WAIT_LIMIT_MS)
      const controller = await controllerOf(group)
      const leaders = await observer.leaders(TOPIC)
      const targets = leaders
        .map((leader, partition) => ({ leader, topic: TOPIC, partition }))
        .filter(({ leader }) => leader !== controller)
        .map((one) => ({ ...one, port: group.nodes[one.leader - 1]!.ports.kafka }))
      const sender = new PacedSender(targets, batch)
      await sleep(context.warmSeconds * 1000)
      sender.take()
      await sleep(AFTER_MS)
      before.push(...sender.take())
      await group.nodes[controller - 1]!.kill()
      await sleep(AFTER_MS)
      await sender.stop(WAIT_LIMIT_MS)
      after.push(...sender.take())
      failed += sender.failed
      await group.nodes[controller - 1]!.start()
    }
    return {
      'p99 before ms': quantile(before, 0.99),
      'p99 after ms': quantile(after, 0.99),
      'max after ms': Math.max(...after),
      failed,
    }
  })
}
