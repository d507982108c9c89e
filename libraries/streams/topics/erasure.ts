import { commandOf } from '../../../base/shell-command.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster } from '../../client/cluster.ts'
import { type Dataflow, externalTopicsOf, reachable } from '../graph/dataflow.ts'
import { changelogOf, type Definition } from '../graph/definition.ts'
import type { Node } from '../graph/graph.ts'
import { trySetting } from './internal-topic.ts'

const LAG = 'max.compaction.lag.ms'

export interface Deadline {
  /** A repartition topic is purged, which deletes a segment once it has been rolled. */
  readonly setting: typeof LAG | 'segment.ms'
  readonly lagMs: number
  /** The input topic that has this deadline. */
  readonly source: string
}

/** Returns the input topics whose records can reach the topic of a node. */
function sourcesOf(flow: Dataflow, node: Node): string[] {
  const { pending } = node
  const owners = flow.nodes.filter(({ reads }) => node.kind === 'timers' && reads?.includes(node))
  const first = [pending?.table ?? pending?.edge?.node ?? node, ...owners]
  return externalTopicsOf(reachable(first, (one) => flow.dependencies(one)))
}

/** Returns the deadline of each internal topic that has one. Throws KafkaError or ClientError. */
export async function deadlinesOf(cluster: Cluster, app: Definition) {
  const { flow } = app
  const lagsMs = new Map<string, number>()
  const deadlines = new Map<string, Deadline>()
  for (const node of flow.nodes) {
    const topic = node.store ? changelogOf(app.name, node.store.name) : node.source?.topic.name
    if (topic === undefined || (node.store === undefined && !node.source!.isOwn)) continue
    for (const source of sourcesOf(flow, node)) {
      if (!lagsMs.has(source))
        lagsMs.set(source, Number((await topicSetting(cluster, source, LAG)) ?? Infinity))
      const lagMs = lagsMs.get(source)!
      if (lagMs >= (deadlines.get(topic)?.lagMs ?? Number.MAX_SAFE_INTEGER)) continue
      deadlines.set(topic, { setting: node.store ? LAG : 'segment.ms', lagMs, source })
    }
  }
  return deadlines
}

/** Shortens the deadlines of existing internal topics. Throws UserError if that is not allowed. */
export async function enforceDeadlines(cluster: Cluster, app: Definition): Promise<void> {
  for (const [topic, { setting, lagMs, source }] of await deadlinesOf(cluster, app)) {
    // A table that is restored from its own topic has no changelog.
    if (cluster.known(topic) === undefined) continue
    if (Number((await topicSetting(cluster, topic, setting)) ?? 0) <= lagMs) continue
    if (await trySetting(cluster, topic, { [setting]: String(lagMs) })) continue
    const flags = ['--config', `${setting}=${lagMs}`]
    throw conflict(
      `the internal topic ${topic} would keep erased keys for longer than the ${LAG} of ` +
        `${source}, and the application cannot change that. ` +
        `Grant it AlterConfigs, or run: ${commandOf('npx odradek topic alter', [topic], flags)}`,
    )
  }
}
