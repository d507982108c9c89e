/**
 * Keeps state in place when a release puts a `keyBy` before it, which lets its input gain
 * partitions. The new repartition topic must put each key where the producers of the input did.
 */

import { bytesOf } from '../../base/byte-text.ts'
import { isRepartitionTopic } from '../client/admin/stream-topics.ts'
import type { Cluster } from '../client/cluster.ts'
import type { Definition } from './graph/definition.ts'
import { type Part, topicsOf } from './graph/graph.ts'
import { type PartitionerName, partitionBy, placedTopicsOf } from './graph/partitioners.ts'
import {
  hasPlacedKeys,
  partitionerKeyOf,
  recordKeyOf,
  type StoredNotes,
} from './partitioner-choice.ts'
import { TopicChangelog } from './state/changelog.ts'
import { StateError } from './state-error.ts'
import type { Topology } from './topology.ts'

const KNOWN: readonly PartitionerName[] = ['java', 'librdkafka', 'kafkajs-legacy']

/**
 * Returns the partitioner that each repartition topic and changelog has inherited from an input,
 * and notes new ones. Throws UserError if no partitioner fits the state.
 */
export async function inheritedPartitioners(
  cluster: Cluster,
  app: Definition,
  notes: StoredNotes,
  stored: Topology,
): Promise<Map<string, PartitionerName>> {
  const inherited = new Map<string, PartitionerName>()
  for (const part of app.parts) {
    // `PartitionerChoice` decides for a part that reads a topic of another program.
    if (!part.sources.every(({ source }) => source!.isOwn)) continue
    const keys = topicsOf(part).map((topic) => `inherited ${topic}`)
    let name = keys.map((key) => notes.noteOf(key)).find(Boolean) as PartitionerName | undefined
    const former = formerInputsOf(app, part, stored)
    if (name === undefined && former.length > 0) {
      const noted = former.flatMap((topic) => notes.noteOf(partitionerKeyOf(cluster, topic)) ?? [])
      name = await fitting(cluster, part, stored, [...(noted as PartitionerName[]), ...KNOWN])
    }
    if (name === undefined) continue
    for (const key of keys) await notes.note(key, name)
    for (const topic of placedTopicsOf(part)) inherited.set(topic, name)
  }
  return inherited
}

/** Returns the topics of other programs that have placed the state of a part. */
function formerInputsOf(app: Definition, { stores }: Part, stored: Topology): string[] {
  const topics = stores.flatMap(({ store }) => stored[store!.name]?.keys.split(', ') ?? [])
  return topics.filter((topic) => !isRepartitionTopic(app.name, topic))
}

/** Returns the first partitioner that fits every key. A producer may have pinned only a few. */
async function fitting(
  cluster: Cluster,
  { stores }: Part,
  stored: Topology,
  candidates: readonly PartitionerName[],
): Promise<PartitionerName> {
  let left = candidates
  for (const { store } of stores) {
    if (!Object.hasOwn(stored, store!.name) || !(await hasPlacedKeys(cluster, store!))) continue
    const source = { name: store!.name, changelog: store!.changelog }
    const count = (await cluster.topic(source.changelog)).partitions.length
    for (let at = 0; at < count; at++) {
      const log = await TopicChangelog.open(cluster, source, at, async () => {})
      for await (const { changes } of log.read(await log.start(), await log.end())) {
        const keys = [...changes.keys()].flatMap((key) => recordKeyOf(store!, key) ?? [])
        left = left.filter((one) =>
          keys.every((key) => partitionBy(one, bytesOf(key), count) === at),
        )
      }
    }
    if (left.length > 0) continue
    throw new StateError(
      `the keys of ${store!.name} were placed by no known partitioner, so the records of a keyBy ` +
        `would miss their state; remove the keyBy, or keep it and build the state again`,
    )
  }
  return left[0]!
}
