/** The requests for a mirror, and the lookup of many offsets at once that it needs. */
import { groupBy } from '../../../base/group-by.ts'
import { LEADER_NOT_AVAILABLE, UNKNOWN_TOPIC_OR_PARTITION } from '../../../base/wire/errors.ts'
import { listOffsets } from '../../../base/wire/messages/02-list-offsets.ts'
import {
  type AlterMirrorRequest,
  alterMirror,
  describeMirror,
  type MirrorAction,
  type MirrorStatus,
} from '../../../base/wire/messages/mirror.ts'
import { check } from '../errors.ts'
import { resultOf } from './backups.ts'
import { listOffsetsBody, type OffsetLookup } from './offset-lookup.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'
import { readMetadata } from './topics.ts'

export interface TopicOffsets {
  readonly id: string
  /** Indexed by partition. */
  readonly offsets: number[]
}

/** Returns null if the cluster has no mirror. */
export function mirrorStatus(requests: AdminRequests, checksSource = false) {
  const request = { to: 'controller', api: describeMirror, body: { checksSource } } as const
  return ask(requests, request, (response) => resultOf<MirrorStatus | null>(response, 'mirror'))
}

/** Returns the mirror's ID. */
export function changeMirror(
  requests: AdminRequests,
  action: MirrorAction,
  fields: Partial<AlterMirrorRequest>,
): Promise<string> {
  const empty = { mirrorId: '', sources: [], security: Buffer.alloc(0), topics: [], groups: [] }
  const body = { ...empty, offsetSum: '', ...fields, action }
  const request = { to: 'controller', api: alterMirror, body, isChange: true } as const
  return ask(requests, request, (response) => resultOf<string>(response, 'mirror'))
}

/** Asks each leader once for all its partitions. Topics that do not exist are left out. */
export function lookUpTopics(
  requests: AdminRequests,
  names: readonly string[],
  lookup: Pick<OffsetLookup, 'at' | 'isReadCommitted'>,
): Promise<Map<string, TopicOffsets>> {
  return requests.retried(async () => {
    const found = new Map<string, TopicOffsets>()
    if (names.length === 0) return found
    const places = (await readMetadata(requests, names)).topics.flatMap((one) => {
      if (one.errorCode === UNKNOWN_TOPIC_OR_PARTITION) return []
      const topic = one.name!
      succeeded(one, `topic ${topic}`)
      found.set(topic, { id: one.topicId, offsets: one.partitions.map(() => -1) })
      return one.partitions.map(({ partitionIndex, leaderId }) => {
        if (leaderId < 0) check(LEADER_NOT_AVAILABLE, `partition ${topic}-${partitionIndex}`)
        return { topic, partitionIndex, leaderId }
      })
    })
    const askLeader = async ([nodeId, led]: [number, typeof places]) => {
      const bodies = [...groupBy(led, ({ topic }) => topic)].map(([topic, row]) =>
        listOffsetsBody({ ...lookup, topic, partitions: row.map((one) => one.partitionIndex) }),
      )
      const body = { ...bodies[0]!, topics: bodies.flatMap(({ topics }) => topics) }
      const { topics } = await requests.send({ to: { nodeId }, api: listOffsets, body })
      for (const { name, partitions } of topics) {
        for (const { partitionIndex, errorCode, offset } of partitions) {
          check(errorCode, `failed to look up the offsets of ${name}-${partitionIndex}`)
          const offsets = found.get(name)?.offsets ?? []
          if (partitionIndex < offsets.length) offsets[partitionIndex] = offset
        }
      }
    }
    await Promise.all([...groupBy(places, ({ leaderId }) => leaderId)].map(askLeader))
    return found
  })
}
