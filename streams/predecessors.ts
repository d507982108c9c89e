/** Identifies the previous owners of the partitions that an instance takes over. */
import type { Cluster } from '../client/cluster.ts'
import { CoordinatorLink, fetchCommitted } from '../client/coordinator.ts'
import { isTransient } from '../client/retry.ts'
import type { Definition } from './definition.ts'
import { topicsOf } from './flow/graph.ts'

/**
 * Returns the metadata of the offsets that were last committed for the inputs of a store
 * partition, or an empty list if the coordinator is currently unavailable.
 */
export async function committersOf(
  cluster: Cluster,
  app: Definition,
  { store, partition }: { readonly store: string; readonly partition: number },
): Promise<string[]> {
  const options = { requireStable: false, timeoutMs: cluster.options.timeoutMs }
  const topics = topicsBehind(app, store).map((name) => ({ name, partitionIndexes: [partition] }))
  try {
    const connection = await new CoordinatorLink(cluster, app.name).connection()
    const found = await fetchCommitted(connection, app.name, topics, options)
    return [
      ...new Set(found.flatMap((one) => one.partitions.map(({ metadata }) => metadata ?? ''))),
    ]
  } catch (error) {
    if (isTransient(error)) return []
    throw error
  }
}

function topicsBehind({ parts }: Definition, store: string): string[] {
  return topicsOf(parts.find(({ stores }) => stores.some((node) => node.store!.name === store))!)
}
