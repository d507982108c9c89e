/** The partitioners that a source can declare. The topics of a sub-topology share one. */
import { UserError } from '../../../base/errors.ts'
import { PARTITIONERS, type PartitionerName } from '../../client/partitioner.ts'
import { isStateful, reachable, upstreamOf } from './dataflow.ts'
import type { Node, Part, Source } from './graph.ts'

/** librdkafka sends an empty key to any partition, but the state of that key needs a fixed one. */
export function partitionBy(name: PartitionerName, key: Uint8Array, count: number): number {
  return PARTITIONERS[name]!(key, count) ?? 0
}

/** Returns the input topics and changelogs to which the partitioner of a sub-topology applies. */
export function placedTopicsOf({ sources, stores }: Part): string[] {
  const inputs = sources.flatMap(({ source }) => (source!.isAddressed ? [] : [source!.topic.name]))
  return [...inputs, ...stores.map(({ store }) => store!.changelog)]
}

/** Returns the sources whose records reach state without being repartitioned. */
export function statefulSourcesOf({ nodes, sources }: Part): Node[] {
  const upstream = upstreamOf(nodes.filter(isStateful))
  return sources.filter((node) => upstream.includes(node))
}

/** Returns the sources whose keys must meet records that the application has repartitioned. */
export function meetingRepartitioned({ nodes, sources }: Part): Set<Node> {
  const feeding = ({ inputs, reads = [] }: Node) => [...inputs.map(({ node }) => node), ...reads]
  const meetings = nodes
    .filter(isStateful)
    .map((node) => [...reachable([node], feeding)].filter((one) => sources.includes(one)))
  const repartitioned = sources.filter(({ source }) => source!.isOwn && !source!.isAddressed)
  return reachable(repartitioned, (node) => meetings.filter((met) => met.includes(node)).flat())
}

/** Returns the partitioner that the stateful sources declare. Throws UserError if two differ. */
export function declaredIn(part: Part): Source['partitioner'] {
  const sources = statefulSourcesOf(part).map(({ source }) => source!)
  const declaring = sources.filter(({ partitioner }) => partitioner !== undefined)
  const [first, ...others] = declaring.filter(({ partitioner }) => partitioner !== 'any')
  const other = others.find(({ partitioner }) => partitioner !== first!.partitioner)
  if (other === undefined) return (first ?? declaring[0])?.partitioner
  throw new UserError(
    `topics ${first!.topic.name} (${first!.partitioner}) and ${other.topic.name} ` +
      `(${other.partitioner}) are not co-partitioned; repartition one of them with keyBy`,
  )
}
