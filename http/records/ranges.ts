/** Turns the place where a request starts reading into offset ranges, with their ends fixed. */

import type { TopicImage } from '../../kafka/metadata/image/image.ts'
import type { OffsetLookup } from '../../libraries/client/admin/offset-lookup.ts'
import type { ScanEnd, SELECTION, START } from '../api/records.ts'
import type { ObjectOf } from '../api/schema.ts'
import { lookUpOffsets } from '../cluster/admin-requests.ts'
import { findGroup } from '../cluster/groups.ts'
import type { UserCluster } from '../cluster/user-cluster.ts'
import { HttpError, invalidRequest } from '../server/errors.ts'
import type { OffsetRange } from './partition-scan.ts'

export type Selection = ObjectOf<typeof SELECTION>
export type ReadRequest = Selection & ObjectOf<typeof START>

const FIELD_OF = { offset: 'offset', timestamp: 'timestampMs', group: 'group' } as const

export const isReadCommitted = ({ isolation }: Selection): boolean =>
  isolation !== 'read_uncommitted'

export function checkStart(request: ReadRequest): void {
  for (const [from, field] of Object.entries(FIELD_OF)) {
    if ((request.from === from) === (request[field] !== undefined)) continue
    throw invalidRequest(`\`${field}\` and \`from=${from}\` must be used together`)
  }
  for (const field of ['offset', 'timestampMs'] as const) {
    const value = Number(request[field] ?? 0)
    if (value >= 0 && Number.isSafeInteger(value)) continue
    throw invalidRequest(`\`${field}\` must be from 0 to ${Number.MAX_SAFE_INTEGER}`)
  }
}

/** Returns the distinct partitions that were asked for; by default, all. */
export function partitionsOf(topic: TopicImage, wanted: readonly number[] | undefined): number[] {
  const missing = wanted?.find((index) => index >= topic.partitions.length)
  if (missing !== undefined) throw invalidRequest(`Topic ${topic.name} has no partition ${missing}`)
  const isAll = wanted === undefined || wanted.length === 0
  return isAll ? topic.partitions.map(({ index }) => index) : [...new Set(wanted)]
}

export async function rangesOf(
  cluster: UserCluster,
  request: ReadRequest,
  partitions: readonly number[],
): Promise<{ ranges: OffsetRange[]; failures: ScanEnd['failures'][number][] }> {
  const { topic, from } = request
  const lookUp = (at: OffsetLookup['at']) =>
    lookUpOffsets(cluster, {
      topic,
      partitions,
      at,
      isReadCommitted: isReadCommitted(request),
    })
  const [starts, ends, wanted] = await Promise.all([
    lookUp('earliest'),
    lookUp('latest'),
    from === 'timestamp' ? lookUp(Number(request.timestampMs)) : committedOffsets(cluster, request),
  ])
  const ranges: OffsetRange[] = []
  const failures: ScanEnd['failures'][number][] = []
  for (const partition of partitions) {
    const found = [starts, ends, wanted].map((offsets) => offsets.get(partition))
    const failure = found.find((one) => one instanceof HttpError)
    if (failure !== undefined) {
      failures.push({ partition, code: failure.code, error: failure.message })
      continue
    }
    const [start = 0, toOffset = 0, first = Number(request.offset ?? 0)] = found as number[]
    ranges.push({ partition, fromOffset: first < 0 ? toOffset : Math.max(start, first), toOffset })
  }
  return { ranges, failures }
}

async function committedOffsets(
  cluster: UserCluster,
  { group, topic }: ReadRequest,
): Promise<Map<number, number>> {
  const positions = group === undefined ? [] : (await findGroup(cluster, group)).positions
  const own = positions.filter((position) => position.topic === topic)
  return new Map(own.map(({ partition, offset }) => [partition, offset ?? 0]))
}
