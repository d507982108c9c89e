/** Checks that every node returns to its ISRs and leaderships while the load continues. */
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import type { Violation } from '../../checkers/history.ts'
import type { SimCluster } from '../runner/cluster.ts'

/** The time that a node has to return, in addition to its probation. */
const RETURN_MS = 20_000

/**
 * Runs the cluster until each partition has been seen complete. They need not be complete at the
 * same time, because clients keep reassigning some of them.
 */
export async function awaitReturns(cluster: SimCluster): Promise<Violation[]> {
  const beganMs = cluster.nowMs
  const complete = new Set<string>()
  let probationMs = 0
  for (; ; await cluster.sim.runFor(100)) {
    const controller = cluster.controller()?.running
    const problems = controller === undefined ? ['there is no controller'] : []
    if (controller !== undefined) {
      const { image } = controller.quorum
      const balanceMs = 1000 * controller.settings.number('leader.imbalance.check.interval.seconds')
      for (const [id, demotion] of demotedNodes(image)) {
        probationMs = Math.max(probationMs, demotion.probationMs)
        problems.push(`node ${id} is demoted: ${JSON.stringify(demotion)}`)
      }
      for (const { name, partitions } of image.topics.values()) {
        for (const { index, replicas, isr, leader } of partitions) {
          const scope = `${name}-${index}`
          if (complete.has(scope)) continue
          const isLed = leader === replicas[0] || balanceMs > RETURN_MS
          if (isLed && isr.length === replicas.length) {
            complete.add(scope)
            cluster.countCheck('no-return')
          } else
            problems.push(`${scope} has the replicas ${replicas}, ISR ${isr}, leader ${leader}`)
        }
      }
    }
    if (problems.length > 0 && cluster.nowMs < beganMs + RETURN_MS + probationMs) continue
    return problems.map((problem) => {
      return { checker: 'no-return', message: `${problem} (at ${cluster.nowMs} ms)` }
    })
  }
}
