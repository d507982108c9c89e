/**
 * Finds the topics and groups of runs that were killed. Runs may overlap, so each one shows that it
 * is alive: its name has the time of its start, and each commit has the present time as metadata.
 */
import type { Random } from '../../base/random.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import { groupsOfNode } from '../../libraries/client/admin/groups.ts'
import { groupOffsets } from '../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { listTopics } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { CoordinatorLink } from '../../libraries/client/coordinator.ts'
import { committedOnce } from '../../libraries/client/group/offsets.ts'
import type { Report } from './report.ts'

/** Allows for the hourly audit of a long run, and for clocks that differ. */
const SILENT_MS = 5 * 60_000
const RUN = new RegExp(`^${VERIFY_PREFIX}([0-9a-f]{8})[0-9a-f]{6}(?=$|-\\d+-\\d+$)`)

export const runNameOf = (nowMs: number, random: Random): string =>
  VERIFY_PREFIX + Math.floor(nowMs / 1000).toString(16) + random.bytes(3).toString('hex')

/** `nodeIds` must be all brokers, because any of them may have the commit of a live run. */
export async function leftoversOfKilledRuns(
  cluster: Cluster,
  nodeIds: readonly number[],
): Promise<Report['leftovers']> {
  const requests = remoteRequests(cluster)
  const isRecent = (atMs: number) => cluster.clock.nowMs() - atMs < SILENT_MS
  const groups = (await Promise.all(nodeIds.map((id) => groupsOfNode(requests, id)))).flat()
  const found = [
    ...groups.map(({ listing }) => ({ type: 'group' as const, name: listing.name })),
    ...(await listTopics(requests)).map((name) => ({ type: 'topic' as const, name })),
  ].flatMap((one) => {
    const [run, seconds = ''] = RUN.exec(one.name) ?? []
    return run === undefined || isRecent(1000 * Number.parseInt(seconds, 16)) ? [] : { ...one, run }
  })
  const alive = new Set<string>()
  for (const { type, name, run } of found) {
    if (type === 'topic') continue
    const places = await groupOffsets(requests, { name, isShare: false })
    const options = { requireStable: false, timeoutMs: cluster.options.timeoutMs }
    const commits = await committedOnce(new CoordinatorLink(cluster, name), name, places, options)
    if (commits.some((commit) => isRecent(Number(commit?.metadata)))) alive.add(run)
  }
  return found.filter(({ run }) => !alive.has(run))
}
