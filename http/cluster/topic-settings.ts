/** Reads the topic settings of a request, and previews what changing them does. */

import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import { effectiveValue, topicSetting } from '../../kafka/config/topic-log-config.ts'
import { overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { plainValue } from '../../libraries/client/options/setting-units.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { invalidRequest } from '../server/errors.ts'
import { lookUpOffsets } from './admin-requests.ts'
import { sumOf } from './lists.ts'
import { logSizes } from './log-sizes.ts'
import type { UserCluster } from './user-cluster.ts'

export type Settings = RequestOf<'configureTopic'>['settings']
type Preview = Pick<ResponseOf<'configureTopic'>, 'changes' | 'deletion'>

export const RETENTION_SETTING = /^(retention\.|cleanup\.policy)/

export function withPlainNumbers(settings: Settings): Settings {
  try {
    return settings.map(({ name, value }) => ({ name, value: value && plainValue(name, value) }))
  } catch (error) {
    throw error instanceof UserError ? invalidRequest(error.message) : error
  }
}

/** The settings must be valid, and the user must be allowed to describe them. */
export async function previewOf(
  cluster: UserCluster,
  topic: string,
  settings: Settings,
): Promise<Preview> {
  const before = overridesOf(cluster.image, RESOURCE.topic, topic)
  const after = new Map(before)
  for (const { name, value } of settings) {
    if (value === null) after.delete(name)
    else after.set(name, value)
  }
  const valueIn = (overrides: ReadonlyMap<string, string>, name: string) => {
    const setting = topicSetting(name)
    return setting ? effectiveValue(setting, overrides, cluster.node.member.settings()) : null
  }
  const changes = settings.map(({ name }) => {
    return { name, oldValue: valueIn(before, name), newValue: valueIn(after, name) }
  })
  const affectsRetention = changes.some(({ name }) => RETENTION_SETTING.test(name))
  if (!affectsRetention) return { changes, deletion: null }
  const policy = valueIn(after, 'cleanup.policy') ?? ''
  const limit = (name: string) => (policy.includes('delete') ? Number(valueIn(after, name)) : -1)
  const startsCompaction =
    policy.includes('compact') && !valueIn(before, 'cleanup.policy')?.includes('compact')
  const excess = await excessOf(cluster, topic, limit('retention.ms'), limit('retention.bytes'))
  return { changes, deletion: { ...excess, startsCompaction } }
}

/** A negative limit does not apply. */
async function excessOf(cluster: UserCluster, topic: string, ageMs: number, sizeBytes: number) {
  const partitions = cluster.image.topics.get(topic)?.partitions.map(({ index }) => index) ?? []
  const at = Math.floor(cluster.clock.nowMs() - ageMs)
  const isAged = ageMs >= 0 && at > 0 && cluster.permissions.allows('describe', 'topic', topic)
  const lookUp = (at: number) =>
    isAged ? lookUpOffsets(cluster, { topic, partitions, at, isReadCommitted: false }) : undefined
  // Compaction leaves empty offsets between the log start offset and the oldest record.
  const [sizes, oldest, kept] = await Promise.all([logSizes(cluster, topic), lookUp(0), lookUp(at)])
  const logs = partitions.map((index) => sizes.of(topic, index))
  const expired = logs.map((log, index) => {
    const [from, to] = [oldest, kept].map((found) => (found ? found.get(index) : log?.startOffset))
    if (log === undefined || typeof from !== 'number' || typeof to !== 'number') return null
    return Math.max(0, (to < 0 ? log.endOffset : to) - Math.max(from, log.startOffset))
  })
  const excess = logs.map((log) => log && Math.max(0, log.sizeBytes - sizeBytes))
  return {
    expiredOffsets: ageMs < 0 ? 0 : sumOf(expired),
    excessBytes: sizeBytes < 0 ? 0 : sumOf(excess),
  }
}

/** Retention deletes whole segments, so the amounts are upper bounds. */
export function deletionText({ deletion }: Pick<Preview, 'deletion'>): string {
  if (deletion === null) return ''
  const { expiredOffsets, excessBytes, startsCompaction } = deletion
  const sentences = [
    (expiredOffsets === null || excessBytes === null) &&
      'How much would be deleted is unknown, because some partitions could not be examined.',
    expiredOffsets &&
      `Up to ${counted(expiredOffsets, 'record')} would be deleted for exceeding retention.ms.`,
    excessBytes &&
      `Up to ${counted(excessBytes, 'byte')} would be deleted for exceeding retention.bytes.`,
    startsCompaction && 'Compaction would delete all but the newest record of each key.',
  ].filter(Boolean)
  return ` ${sentences.join(' ') || 'No record exceeds the retention limits now.'}`
}
