/**
 * A client that reassigns the partitions of a topic in use. It changes or reorders replicas,
 * cancels reassignments and runs preferred leader elections.
 */

import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { alterPartitionReassignments } from '../../../base/wire/messages/45-alter-partition-reassignments.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import type { ClientContext } from './client-context.ts'

export interface MoverSpec {
  readonly kind: 'mover'
  readonly topic: string
  readonly partitions: number
  readonly nodes: number
  readonly replicas: number
  readonly pauseMs: number
  readonly timeoutMs: number
}

const PREFERRED = 0

export async function runMover(context: ClientContext, spec: MoverSpec): Promise<void> {
  const { random, recorder } = context
  const cluster = context.connect(spec.timeoutMs)
  // Stop when the faults end, so that the cluster can settle.
  while (!context.isOver && !context.isHealed) {
    const partition = random.below(spec.partitions)
    try {
      const what = await move(cluster, context, { spec, partition })
      const target = `${spec.topic}-${partition} ${what}`
      recorder.add({ op: 'fault', name: 'move', target, atMs: recorder.nowMs, forMs: 0 })
    } catch {
      await context.pause(100)
    }
    await context.rest(spec.pauseMs)
  }
  await cluster.close()
}

/** Returns a description of the request, for the history. */
async function move(
  cluster: Cluster,
  { random }: ClientContext,
  { spec, partition }: { readonly spec: MoverSpec; readonly partition: number },
): Promise<string> {
  const { topic, timeoutMs } = spec
  if (random.chance(0.2)) {
    const topicPartitions = [{ topic, partitions: [partition] }]
    const request = { electionType: PREFERRED, topicPartitions, timeoutMs }
    await cluster.request(undefined, electLeaders, request)
    return 'to its preferred leader'
  }
  const replicas = random.chance(0.2) ? null : pickReplicas(random, spec)
  const partitions = [{ partitionIndex: partition, replicas }]
  const request = { timeoutMs, topics: [{ name: topic, partitions }] }
  await cluster.request(undefined, alterPartitionReassignments, request)
  return replicas === null ? 'back' : `to ${replicas.join(', ')}`
}

function pickReplicas(random: ClientContext['random'], spec: MoverSpec): number[] {
  const left = Array.from({ length: spec.nodes }, (_, index) => index + 1)
  return Array.from({ length: spec.replicas }, () => {
    return left.splice(random.below(left.length), 1)[0]!
  })
}
