/** Finds and moves a replica among the log directories of its node (KIP-113). */
import { alterReplicaLogDirs } from '../../../base/wire/messages/34-alter-replica-log-dirs.ts'
import { describeLogDirs } from '../../../base/wire/messages/35-describe-log-dirs.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

export interface Replica {
  readonly topic: string
  readonly index: number
  readonly nodeId: number
}

export interface ReplicaLogDirs {
  /** All log directories of the node. */
  readonly paths: readonly string[]
  /** Undefined if the node has no such replica. */
  readonly current: string | undefined
  /** The number of records that a move in progress has yet to copy. */
  readonly moveLag: number | undefined
}

export function logDirsOf(requests: AdminRequests, replica: Replica): Promise<ReplicaLogDirs> {
  const { topic, index, nodeId } = replica
  const body = { topics: [{ topic, partitions: [index] }] }
  return ask(requests, { to: { nodeId }, api: describeLogDirs, body }, (response) => {
    const { results } = succeeded(response, `log directories of node ${nodeId}`)
    const copies = results.flatMap(({ logDir, topics }) =>
      topics.flatMap(({ partitions }) => partitions.map((one) => ({ logDir, ...one }))),
    )
    return {
      paths: results.map(({ logDir }) => logDir),
      current: copies.find(({ isFutureKey }) => !isFutureKey)?.logDir,
      moveLag: copies.find(({ isFutureKey }) => isFutureKey)?.offsetLag,
    }
  })
}

/** Starts a move, or cancels one if the replica is in `path`. */
export async function alterLogDir(requests: AdminRequests, replica: Replica, path: string) {
  const { topic, index, nodeId } = replica
  const body = { dirs: [{ path, topics: [{ name: topic, partitions: [index] }] }] }
  const request = { to: { nodeId }, api: alterReplicaLogDirs, body, isChange: true }
  await ask(requests, request, ({ results }) =>
    succeeded(results[0]?.partitions[0], `the move of ${topic}-${index}`),
  )
}
