/** Finds the internal topics of stream applications. */

import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { groupOffsets } from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { topicExists } from '../../../libraries/client/admin/setup.ts'
import {
  CHECKPOINTS_SUFFIX,
  isTable,
  readDescription,
  TOPOLOGY_SUFFIX as TOPOLOGY,
} from '../../../libraries/client/admin/stream-topics.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { printStatus } from '../../output.ts'

/** Internal topics are named as in Kafka Streams, such as `APP-NAME-changelog`. */
const INTERNAL = /-(changelog|repartition|subscription-(registration|response)-topic)$/

/**
 * Returns the visible topics that are named like internal ones. `app` is only a guess, the longest
 * name that fits: `shop-2-sums-changelog` goes to `shop-2`, not `shop`.
 */
export async function likelyTopics(cluster: Cluster, groups: readonly string[]) {
  const topics = [...(await cluster.metadata(null)).topics]
    .map(({ name, topicId, partitions }) => ({
      name: name ?? '',
      topicId,
      partitions: partitions.length,
      isOnline: [...partitions].every(({ leaderId }) => leaderId >= 0),
    }))
    .filter(({ name }) => INTERNAL.test(name))
    .sort((a, b) => (a.name < b.name ? -1 : 1))
  const apps = topics
    .flatMap(({ name }) => (name.endsWith(TOPOLOGY) ? name.slice(0, -TOPOLOGY.length) : []))
    .concat(groups)
    .sort((a, b) => b.length - a.length)
  return topics.map((one) => {
    const stem = one.name.replace(INTERNAL, '')
    return { ...one, app: apps.find((app) => stem.startsWith(`${app}-`)) }
  })
}

/** Returns the application's likely topics, less the changelogs that a readable topology lacks. */
export async function topicsOf(cluster: Cluster, app: string, groups: readonly string[]) {
  const topics = (await likelyTopics(cluster, groups)).filter((one) => one.app === app)
  const topic = topics.find(({ name }) => name === app + TOPOLOGY)
  if (topic === undefined) return topics
  const stored = topic.isOnline
    ? await readDescription(remoteRequests(cluster), app).catch(() => {})
    : undefined
  if (!stored) printStatus(`warning: cannot read ${topic.name}, so topics are matched by name`)
  if (stored?.topology === undefined) return topics
  const own = Object.keys(stored.topology).map((name) => `${app}-${name}-changelog`)
  own.push(app + TOPOLOGY)
  return topics.filter(({ name }) => !name.endsWith('-changelog') || own.includes(name))
}

/**
 * Returns the topics that the application's stored topology or its offsets name. The topology's
 * own topic comes last. Throws UserError if the application may have state that nothing names.
 */
export async function provenTopics(cluster: Cluster, app: string, groups: readonly string[]) {
  const visible = await likelyTopics(cluster, [app, ...groups])
  const last = visible.flatMap(({ name }) => (name === app + TOPOLOGY ? name : []))
  const { topology, ids } =
    last.length > 0 ? await readDescription(remoteRequests(cluster), app) : {}
  const offsets = await groupOffsets(remoteRequests(cluster), { name: app, isShare: false })
  const inputs = offsets.map(({ topic }) => topic)
  // Another application may have taken the name of a topic that is no longer in use. The topics in
  // use are not compared, because a restore gives them new IDs. A topic may have no noted ID.
  const isSame = (topic: string) =>
    visible
      .filter(({ name }) => name === topic)
      .every((one) => (ids?.has(topic) ? ids.get(topic) === one.topicId : one.app === app))
  const named = new Set<string>()
  for (const [name, { form, keys, isRemoved }] of Object.entries(topology ?? {})) {
    inputs.push(...keys.split(', ').filter((topic) => !isRemoved || isSame(topic)))
    const changelog = `${app}-${name}-changelog`
    if (name.includes(' ') || form.startsWith(`a copy of ${changelog}`)) continue
    // This throws if an ACL hides the changelog, whose state would survive the reset.
    if (!isRemoved && !isTable(form)) await topicExists(cluster, changelog)
    if (!isRemoved || isSame(changelog)) named.add(changelog)
  }
  const used = [...(ids?.keys() ?? [])].filter(isSame)
  // An application reads its repartition topics, whereas a changelog that it reads is not its own.
  for (const topic of [...inputs, ...used]) {
    if (topic.startsWith(`${app}-`) && !topic.endsWith('-changelog')) named.add(topic)
  }
  // While any state remains, its checkpoints keep the application from starting.
  if (visible.some(({ name }) => name === app + CHECKPOINTS_SUFFIX))
    last.unshift(app + CHECKPOINTS_SUFFIX)
  const others = visible.flatMap(({ name }) =>
    named.has(name) && !last.includes(name) ? name : [],
  )
  const proven = [...others, ...last]
  const unproven = visible
    .flatMap((one) => (one.app === app ? one.name : []))
    .filter((name) => !proven.includes(name) && !inputs.includes(name))
  if (unproven.length === 0) return proven
  const list = unproven.join(', ')
  if (topology === undefined && (await hasRecords(cluster, unproven))) {
    throw new UserError(
      `application ${app} has no stored topology that shows whether it owns ${list}; delete ` +
        `its own topics with \`odradek topic delete\`, and run ` +
        `\`${commandOf('odradek group delete', [app])}\``,
    )
  }
  printStatus(`warning: keeping ${list}, which the topology of ${app} does not name`)
  return proven
}

async function hasRecords(cluster: Cluster, topics: readonly string[]): Promise<boolean> {
  const fetcher = new Fetcher(cluster, { startAt: 'earliest' })
  for (const topic of topics) {
    for (const partition of (await cluster.topic(topic)).partitions.keys()) {
      const startOffset = await fetcher.offset(topic, partition, 'earliest')
      if (startOffset < (await fetcher.offset(topic, partition, 'latest'))) return true
    }
  }
  return false
}
