/** The handler and required ACLs of AlterReplicaLogDirs. */

import { alterReplicaLogDirs as schema } from '../../base/wire/messages/34-alter-replica-log-dirs.ts'
import type { Infer } from '../../base/wire/schema.ts'
import { defineApi } from './define.ts'

export const alterReplicaLogDirs = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ dirs }) => dirs.flatMap(({ topics }) => topics.map(({ name }) => name)),
  handle: ({ broker }, request) =>
    respond(request, (topic, index, path) => broker.cluster.moveReplica(topic, index, path)),
  errorResponse: (_context, request, { errorCode }) => respond(request, () => errorCode),
})

/** Returns one result per partition. As in Kafka, the last directory named for it applies. */
function respond(
  { dirs }: Infer<typeof schema.request>,
  errorOf: (topic: string, index: number, path: string) => number,
) {
  const wanted = new Map<string, Map<number, string>>()
  for (const { path, topics } of dirs) {
    for (const { name, partitions } of topics) {
      const paths = wanted.getOrInsertComputed(name, () => new Map<number, string>())
      for (const index of partitions) paths.set(index, path)
    }
  }
  const results = [...wanted].map(([topicName, paths]) => ({
    topicName,
    partitions: [...paths].map(([partitionIndex, path]) => ({
      partitionIndex,
      errorCode: errorOf(topicName, partitionIndex, path),
    })),
  }))
  return { results }
}
