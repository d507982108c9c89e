/** Keeps the state of a stream application and its offsets together when a command moves them. */

import { commandOf } from '../../../base/shell-command.ts'
import { groupOffsets, type ResetStep } from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { readConfigs, topicExists } from '../../../libraries/client/admin/setup.ts'
import {
  CHECKPOINTS_SUFFIX,
  type Checkpoint,
  conflict,
  isRepartitionTopic,
  TOPOLOGY_SUFFIX,
} from '../../../libraries/client/admin/stream-apps.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { hasRecords, isTable, readTopology } from './streams-topics.ts'

/** Throws UserError unless the input of an application can rebuild its `own` topics. */
export async function checkCanRebuild(cluster: Cluster, app: string, own: readonly string[]) {
  const topologyTopic = app + TOPOLOGY_SUFFIX
  if (!own.includes(topologyTopic)) return
  if (!own.some((topic) => topic !== topologyTopic && topic.endsWith('-changelog'))) return
  const { topology = {}, ids, written } = await readTopology(cluster, topologyTopic)
  const offsets = await groupOffsets(remoteRequests(cluster), { name: app, isShare: false })
  const inputs = offsets.length > 0 ? offsets.map(({ topic }) => topic) : ids.keys()
  const current = Object.entries(topology).filter(([, { isRemoved }]) => !isRemoved)
  for (const topic of new Set(inputs)) {
    if (own.includes(topic) || !(await topicExists(cluster, topic))) continue
    const isRows = current.some(([, { form, keys }]) => keys === topic && isTable(form))
    let reason = await lossOf(cluster, topic, isRows)
    if (current.some(([name]) => name === `${topic} start`)) {
      reason = `it begins at the end of ${topic}, so its results would lack the earlier records`
    }
    if (written.has(topic) && (await hasRecords(cluster, [topic]))) {
      reason = `it writes and reads ${topic}, so it would count the records there twice`
    }
    if (reason === undefined) continue
    throw conflict(
      `application ${app} cannot rebuild its state: ${reason}. Keep it, and run a corrected ` +
        'program under a new name with topics of its own. To discard the state anyway, run ' +
        `\`${commandOf('odradek streams delete', [app])}\``,
    )
  }
}

/** Describes the records that a topic no longer has, if there are any. */
async function lossOf(cluster: Cluster, topic: string, isRows: boolean) {
  const fetcher = new Fetcher(cluster, { startAt: 'earliest' })
  const policy = (await readConfigs(cluster, { topic })).get('cleanup.policy')?.value ?? ''
  if (isRows && policy === 'compact') return undefined
  for (const partition of (await cluster.topic(topic)).partitions.keys()) {
    const startOffset = await fetcher.offset(topic, partition, 'earliest')
    if (startOffset > 0)
      return `the records of ${topic}-${partition} before offset ${startOffset} were deleted`
  }
  const isThinned = !isRows && policy.includes('compact')
  return isThinned
    ? `${topic} is compacted, so it keeps only the last record of each key`
    : undefined
}

/** Returns the steps that bring the offsets that do not fit the state back to their checkpoints. */
export async function planResume(cluster: Cluster, app: string): Promise<ResetStep[]> {
  const topic = app + CHECKPOINTS_SUFFIX
  const stored = (await topicExists(cluster, topic))
    ? await readTopology(cluster, app + TOPOLOGY_SUFFIX)
    : undefined
  if (stored === undefined || stored.topology?.['__offsets']?.isRemoved) {
    throw conflict(`application ${app} has no current checkpoints in ${topic}`)
  }
  const checkpoints = await readCheckpoints(cluster, topic)
  const ownId = (await cluster.topic(topic)).id
  const offsets = await groupOffsets(remoteRequests(cluster), { name: app, isShare: false })
  const committed = new Map(offsets.map((one) => [`${one.topic}/${one.partition}`, one.offset]))
  const steps = []
  for (const [key, { offset: next, metadata, ...ids }] of checkpoints) {
    const [input, partition] = key.split('/') as [string, string]
    const current = committed.get(key) ?? -1
    const isSkipped = current > next && ids.ownId === ownId && isRepartitionTopic(app, input)
    if ((current >= next && !isSkipped) || !(await topicExists(cluster, input))) continue
    // The offsets of a topic that has been replaced say nothing about the new one.
    if (ids.ownId === ownId && ids.inputId !== (await cluster.topic(input)).id) continue
    const place = { topic: input, partition: Number(partition) }
    steps.push({ ...place, current, next, metadata, start: 0, end: next })
  }
  return steps
}

async function readCheckpoints(cluster: Cluster, topic: string): Promise<Map<string, Checkpoint>> {
  const endOffset = await new Fetcher(cluster, { startAt: 'earliest' }).offset(topic, 0, 'latest')
  const fetcher = new Fetcher(cluster, { startAt: 'earliest', isolation: 'committed' })
  await fetcher.assign([{ topic, partition: 0 }])
  const found = new Map<string, Checkpoint>()
  while (fetcher.positions()[0]!.offset < endOffset) {
    for (const { key, value } of await fetcher.poll())
      found.set(String(key), JSON.parse(String(value)))
  }
  return found
}
