/** Reads for a group as Kafka's clients do by default: without an offset, it starts at the end. */
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { fetchCommitted } from '../../../libraries/client/coordinator.ts'
import { check } from '../../../libraries/client/errors.ts'
import { type ConsumedRecord, Fetcher } from '../../../libraries/client/fetcher.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'

const TIMEOUT_MS = 10_000

/** Returns the records up to the end, and the offsets at which to continue. */
export function readToEnd(
  all: Operated,
  topic: string,
  offsets: readonly (number | undefined)[],
  startAt: 'earliest' | 'latest',
): Promise<{ records: ConsumedRecord[]; ends: number[] }> {
  return all.withClient(async (client) => {
    const fetcher = new Fetcher(client, { startAt })
    const ends = await Promise.all(offsets.map((_, at) => fetcher.offset(topic, at, 'latest')))
    await fetcher.assign(offsets.map((offset, partition) => ({ topic, partition, offset })))
    const records: ConsumedRecord[] = []
    // The first poll resets a position that is out of range.
    do records.push(...(await fetcher.poll()))
    while (fetcher.positions().some(({ partition, offset }) => offset < ends[partition]!))
    return { records, ends }
  })
}

/** Reads from the group's offsets to the end of the topic, and commits. */
export async function catchUp(
  all: Operated,
  group: string,
  topic: { readonly name: string; readonly partitions: number },
): Promise<ConsumedRecord[]> {
  const { name } = topic
  const partitionIndexes = Array.from({ length: topic.partitions }, (_, index) => index)
  const offsets = await all.withCoordinator(group, async (link) => {
    const options = { requireStable: true, timeoutMs: TIMEOUT_MS }
    const asked = [{ name, partitionIndexes }]
    const [found] = await fetchCommitted(await link.connection(), group, asked, options)
    return found!.partitions.map(({ errorCode, committedOffset }) => {
      check(errorCode, group)
      return committedOffset < 0 ? undefined : committedOffset
    })
  })
  const { records, ends } = await readToEnd(all, name, offsets, 'latest')
  const partitions = ends.map((committedOffset, partitionIndex) => {
    return { partitionIndex, committedOffset, committedMetadata: '' }
  })
  const topics = [{ name, partitions }]
  const body = { groupId: group, generationIdOrMemberEpoch: -1, memberId: '', topics }
  await all.withCoordinator(group, async (link) => {
    const options = { timeoutMs: TIMEOUT_MS, newestVersion: COMMIT_BY_NAME }
    const response = await link.ask(offsetCommit, () => body, options)
    for (const { errorCode } of response.topics[0]!.partitions) check(errorCode, group)
  })
  return records
}
