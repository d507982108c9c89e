// AlterReplicaLogDirs, v1-2 (KIP-113)
// v2 flexible
import { array, type Infer, int16, int32, string, struct } from '../../wire/schema.ts'
import { defineApi } from './define.ts'

const request = struct({
  dirs: array({
    path: string(),
    topics: array({ name: string(), partitions: array(int32()) }),
  }),
})

const response = struct({
  throttleTimeMs: int32({ default: 0 }),
  results: array({
    topicName: string(),
    partitions: array({ partitionIndex: int32(), errorCode: int16() }),
  }),
})

export const alterReplicaLogDirs = defineApi({
  key: 34,
  name: 'AlterReplicaLogDirs',
  versions: [1, 2],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ dirs }) => dirs.flatMap(({ topics }) => topics.map(({ name }) => name)),
  handle: ({ broker }, request) =>
    respond(request, (topic, index, path) => broker.cluster.moveReplica(topic, index, path)),
  errorResponse: (_context, request, { errorCode }) => respond(request, () => errorCode),
})

/** Returns one result per partition. As in Kafka, the last directory named for it applies. */
function respond(
  { dirs }: Infer<typeof request>,
  errorOf: (topic: string, index: number, path: string) => number,
) {
  const wanted = new Map<string, Map<number, string>>()
  for (const { path, topics } of dirs) {
    for (const { name, partitions } of topics) {
      const paths = wanted.get(name) ?? new Map<number, string>()
      wanted.set(name, paths)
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
