/** Keeps the state of a stream application and its offsets together when a command moves them. */

import type { ResetStep } from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import {
  conflict,
  currentCheckpoints,
  unlessDenied,
} from '../../../libraries/client/admin/stream-apps.ts'
import {
  committedTopics,
  rebuildAdvice,
  rebuildVerdict,
} from '../../../libraries/client/admin/stream-rebuild.ts'
import {
  CHECKPOINTS_SUFFIX,
  isOwnMetadata,
  TOPOLOGY_SUFFIX,
} from '../../../libraries/client/admin/stream-topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { factsOf } from '../../../libraries/streams/release/facts.ts'
import { verdictOf } from '../../../libraries/streams/release/verdict.ts'

/** Returns why the last version of an application would not start, unless an ACL hides that. */
export async function obstaclesOf(cluster: Cluster, app: string): Promise<string[] | undefined> {
  const facts = await factsOf(cluster, app).catch(unlessDenied)
  return facts && verdictOf(facts).reasons.map(({ text }) => text)
}

/** Throws UserError unless the input of an application can rebuild its `own` topics. */
export async function checkCanRebuild(cluster: Cluster, app: string, own: readonly string[]) {
  const topologyTopic = app + TOPOLOGY_SUFFIX
  if (!own.includes(topologyTopic)) return
  if (!own.some((topic) => topic !== topologyTopic && topic.endsWith('-changelog'))) return
  const verdict = await rebuildVerdict(remoteRequests(cluster), app)
  if (verdict.is === 'complete') return
  const why =
    verdict.is === 'unknown'
      ? `Start it once with this version first, because ${verdict.reason}`
      : rebuildAdvice(app, verdict)
  throw conflict(`application ${app} was not reset. ${why}`)
}

/** Returns the steps that bring the offsets that do not fit the state back to their checkpoints. */
export async function planResume(cluster: Cluster, app: string): Promise<ResetStep[]> {
  const requests = remoteRequests(cluster)
  const checkpoints = await currentCheckpoints(requests, app)
  if (checkpoints === undefined) {
    throw conflict(`application ${app} has no current checkpoints in ${app + CHECKPOINTS_SUFFIX}`)
  }
  const committed = await committedTopics(requests, app)
  return checkpoints.flatMap(({ topic, partition, offset: next, metadata, isCopy }) => {
    const { partitions = [] } = committed.find(({ name }) => name === topic) ?? {}
    const found = partitions.find(({ partitionIndex }) => partitionIndex === partition)
    const current = found?.committedOffset ?? -1
    const isSkipped = current > next && !isCopy && !isOwnMetadata(app, found!.metadata ?? '')
    if (current >= next && !isSkipped) return []
    return [{ topic, partition, current, next, metadata, start: 0, end: next }]
  })
}
