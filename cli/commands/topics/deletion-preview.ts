/** Finds out over the Kafka protocol which records a change of topic settings would delete. */

import { deletionText, RETENTION_SETTING } from '../../../http/cluster/topic-settings.ts'
import { topicSetting } from '../../../kafka/config/topic-log-config.ts'
import { readInheritance } from '../../../libraries/client/admin/configs.ts'
import { lookUpOffsets, lookUpRanges } from '../../../libraries/client/admin/offset-lookup.ts'
import { diskUsage } from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { isExpected } from '../../traffic/traffic.ts'

type Changes = Readonly<Record<string, string | null>>
type Usage = ReturnType<typeof diskUsage>

/** Retention is often lowered during an outage, which must not hold up the change for long. */
const TIMEOUT_MS = 3000
const CONCURRENCY = 8
const UNKNOWN = { expiredOffsets: null, excessBytes: null, startsCompaction: false }
const UNITS_MS: Readonly<Record<string, number>> = {
  'log.retention.hours': 3_600_000,
  'log.retention.minutes': 60_000,
}

const orNull = <T>(work: Promise<T>): Promise<T | null> =>
  work.catch((error: unknown) => (isExpected(error) ? null : Promise.reject(error)))

/** Returns a text for each topic whose change deletes records. A null value resets its setting. */
export async function deletionsBy(
  { deps, options }: Cluster,
  changes: readonly { readonly name: string; readonly settings: Changes }[],
  timeoutMs = Math.min(options.timeoutMs, TIMEOUT_MS),
): Promise<Map<string, string>> {
  const cluster = new Cluster(deps, { ...options, timeoutMs, onIsolated: undefined })
  let usage: Usage | undefined
  const usageOnce = () => (usage ??= diskUsage(remoteRequests(cluster)))
  const texts = new Map<string, string>()
  const pending = changes.values()
  const examine = async () => {
    for (const { name, settings } of pending) {
      if (!Object.keys(settings).some((one) => RETENTION_SETTING.test(one))) continue
      const deletion = (await orNull(measure(cluster, name, settings, usageOnce))) ?? UNKNOWN
      const { expiredOffsets, excessBytes, startsCompaction } = deletion
      if (expiredOffsets === 0 && excessBytes === 0 && !startsCompaction) continue
      texts.set(name, deletionText({ deletion }).trim())
    }
  }
  await Promise.all(Array.from({ length: CONCURRENCY }, examine)).finally(() => cluster.close())
  return texts
}

const CLUSTER_LIMIT =
  /^log\.(retention\.(ms|bytes)|cleaner\.(delete\.retention|min\.compaction\.lag)\.ms)$/

/**
 * Returns a sentence for each change of a broker setting that can make topics delete records.
 * `present` has the effective settings of a broker.
 */
export function clusterDeletionBy(
  present: ReadonlyMap<string, string | null>,
  changes: Changes,
): string[] {
  const limitOf = (value: string) => (Number(value) < 0 ? Infinity : Number(value))
  const hours = present.get('log.retention.hours') ?? -1
  const minutes = present.get('log.retention.minutes') ?? 60 * Number(hours)
  return Object.entries(changes).flatMap(([name, value]) => {
    const before = present.get(name) ?? String(60_000 * Number(minutes))
    const isStricter = CLUSTER_LIMIT.test(name)
      ? value === null || limitOf(value) < limitOf(before)
      : name === 'log.cleanup.policy' && value !== before
    const change = value === null ? `removing ${name}` : `${name}=${value}`
    return isStricter
      ? `${change} can delete records of each topic without a value of its own.`
      : []
  })
}

async function measure(cluster: Cluster, topic: string, changes: Changes, usage: () => Usage) {
  const configs = await readInheritance(remoteRequests(cluster), topic)
  const before = (name: string) => configs.find((one) => one.name === name)
  const after = (name: string): string => {
    if (changes[name] !== null) return changes[name] ?? before(name)?.value ?? ''
    const inherited = before(name)?.inherited
    if (inherited?.value == null) return String(topicSetting(name)?.default)
    const unitMs = UNITS_MS[inherited.name]
    return unitMs === undefined ? inherited.value : String(unitMs * Number(inherited.value))
  }
  const policy = after('cleanup.policy')
  const oldPolicy = before('cleanup.policy')?.value ?? ''
  /** Returns -1 unless the limit becomes stricter, because the change then deletes nothing more. */
  const limit = (name: string): number => {
    const old = oldPolicy.includes('delete') ? Number(before(name)?.value) : -1
    const wanted = policy.includes('delete') ? Number(after(name)) : -1
    return old >= 0 && wanted >= old ? -1 : wanted
  }
  const [expiredOffsets, excessBytes] = await Promise.all([
    orNull(olderThan(cluster, topic, limit('retention.ms'))),
    orNull(largerThan(cluster, topic, limit('retention.bytes'), usage)),
  ])
  const startsCompaction =
    policy.includes('compact') &&
    !oldPolicy.includes('compact') &&
    (await orNull(isEmpty(cluster, topic))) !== true
  return { expiredOffsets, excessBytes, startsCompaction }
}

async function isEmpty(cluster: Cluster, topic: string): Promise<boolean> {
  const ranges = await lookUpRanges(remoteRequests(cluster), topic)
  return ranges.every(({ earliest, latest }) => earliest === latest)
}

async function olderThan(cluster: Cluster, topic: string, ageMs: number): Promise<number> {
  const keptFromMs = Math.floor(cluster.clock.nowMs() - ageMs)
  if (!(ageMs >= 0 && keptFromMs > 0)) return 0
  const partitions = [...(await cluster.leaders(topic)).keys()]
  const lookUp = async (at: number | 'latest') => {
    const found = await lookUpOffsets(remoteRequests(cluster), { topic, partitions, at })
    return [...found.values()]
  }
  const [oldest, kept, ends] = await Promise.all([lookUp(0), lookUp(keptFromMs), lookUp('latest')])
  return oldest.reduce((sum, from, at) => {
    return from < 0 ? sum : sum + Math.max(0, (kept[at]! < 0 ? ends[at]! : kept[at]!) - from)
  }, 0)
}

async function largerThan(
  cluster: Cluster,
  topic: string,
  sizeBytes: number,
  usage: () => Usage,
): Promise<number | null> {
  if (!(sizeBytes >= 0)) return 0
  const sizes = (await usage()).replicas.get(topic)
  const excess = (await cluster.leaders(topic)).reduce((sum, leader, index) => {
    return sum + Math.max(0, (sizes?.[index]?.get(leader) ?? Number.NaN) - sizeBytes)
  }, 0)
  return Number.isNaN(excess) ? null : excess
}
