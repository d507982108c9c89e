/**
 * Decides whether a topic would store the records of a restore unchanged, and keep them. Every
 * topic setting that can reject, change or delete a record has one rule here.
 */
import type { LogRecord } from '../../base/wire/batch/records.ts'

export type Settings = ReadonlyMap<string, string>

export interface Obstacle {
  /** A rejected record would interrupt the restore, so `--force` cannot override it. */
  readonly effect: 'rejected' | 'changed' | 'deleted'
  readonly reason: string
  /** The setting that removes the obstacle, if there is one. */
  readonly fix?: readonly [name: string, value: string]
}

/** What the rules need to know about all records together. */
export class Survey {
  count = 0
  /** An upper bound on the size that the records take in a log. */
  sizeBytes = 0
  largestBatchBytes = 0
  keylessCount = 0
  oldestMs = Number.POSITIVE_INFINITY
  newestMs = Number.NEGATIVE_INFINITY
  firstOffset = -1
  lastOffset = -1

  add({ key, value, headers, timestampMs, offset }: LogRecord): void {
    let bytes = BATCH_OVERHEAD_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
    for (const header of headers) {
      bytes += HEADER_OVERHEAD_BYTES + Buffer.byteLength(header.key) + (header.value?.length ?? 0)
    }
    if (this.count++ === 0) this.firstOffset = offset
    this.lastOffset = offset
    this.sizeBytes += bytes
    this.largestBatchBytes = Math.max(this.largestBatchBytes, bytes)
    if (key === null) this.keylessCount++
    if (timestampMs === NO_TIMESTAMP) return
    this.oldestMs = Math.min(this.oldestMs, timestampMs)
    this.newestMs = Math.max(this.newestMs, timestampMs)
  }
}

const NO_TIMESTAMP = -1
/** The most that a batch of one record adds to its key and value. */
const BATCH_OVERHEAD_BYTES = 61 + 36
const HEADER_OVERHEAD_BYTES = 10
const DAY_MS = 86_400_000
const UNLIMITED_MS = '9223372036854775807'

/** A record is about to pass an age limit in the last tenth of that time, or in its last day. */
const isNearly = (ageMs: number, limitMs: number) =>
  ageMs > limitMs - Math.min(limitMs / 10, DAY_MS)

export const hasPolicy = (settings: Settings, policy: 'compact' | 'delete'): boolean =>
  (settings.get('cleanup.policy') ?? 'delete').split(',').some((one) => one.trim() === policy)

/** Returns a limit, or Infinity if the setting is absent or negative. */
function limitOf(settings: Settings, name: string): number {
  const value = Number(settings.get(name) ?? -1)
  return value < 0 ? Number.POSITIVE_INFINITY : value
}

export function dateOf(timestampMs: number): string {
  const date = new Date(timestampMs)
  return Number.isNaN(date.getTime()) ? `${timestampMs} ms` : date.toISOString()
}

export interface Circumstances {
  readonly nowMs: number
  /** Whether compaction would delete a record that the original topic would have kept. */
  readonly repeatsKeys: boolean
  /** The size of the records that the partition already has. Infinity if it is unknown. */
  readonly existingBytes?: number
}

/** Returns the obstacles, including those that appear once the others are fixed. */
export function obstaclesTo(
  survey: Survey,
  settings: Settings,
  { nowMs, repeatsKeys, existingBytes = 0 }: Circumstances,
): Obstacle[] {
  if (survey.count === 0) return []
  const { keylessCount, largestBatchBytes, sizeBytes, oldestMs, newestMs } = survey
  const found: Obstacle[] = []
  const add = (effect: Obstacle['effect'], name: string, value: string, consequence: string) => {
    const reason = `${name}=${settings.get(name)} ${consequence}`
    found.push({ effect, reason, fix: [name, value] })
  }
  const exceeds = (name: string, value: number) => value > limitOf(settings, name)
  const isOlderThan = (name: string) => isNearly(nowMs - oldestMs, limitOf(settings, name))
  const oldest = `the oldest records, from ${dateOf(oldestMs)}`

  const compacts = hasPolicy(settings, 'compact')
  if (compacts && keylessCount > 0) {
    add('rejected', 'cleanup.policy', 'delete', `rejects ${keylessCount} records without a key`)
  } else if (compacts && repeatsKeys) {
    add('deleted', 'cleanup.policy', 'delete', 'deletes all but the last record of each key')
  }
  if (hasPolicy(settings, 'delete') || found.length > 0) {
    if (exceeds('retention.bytes', sizeBytes)) {
      add('deleted', 'retention.bytes', '-1', `may not hold the records (up to ${sizeBytes} bytes)`)
    } else if (exceeds('retention.bytes', sizeBytes + existingBytes)) {
      add('deleted', 'retention.bytes', '-1', 'may delete records that the partition already has')
    }
  }
  if (exceeds('max.message.bytes', largestBatchBytes)) {
    add('rejected', 'max.message.bytes', `${largestBatchBytes}`, 'rejects the largest record')
  }
  // The broker checks the timestamps only if it keeps them.
  const keepsTimestamps = settings.get('message.timestamp.type') !== 'LogAppendTime'
  if (!keepsTimestamps) {
    add('changed', 'message.timestamp.type', 'CreateTime', 'replaces the timestamps')
  }
  const effect = keepsTimestamps ? 'rejected' : 'changed'
  if (isOlderThan('message.timestamp.before.max.ms')) {
    add(effect, 'message.timestamp.before.max.ms', UNLIMITED_MS, `rejects ${oldest}`)
  }
  if (exceeds('message.timestamp.after.max.ms', newestMs - nowMs)) {
    const newest = `the newest records, from ${dateOf(newestMs)}`
    add(effect, 'message.timestamp.after.max.ms', UNLIMITED_MS, `rejects ${newest}`)
  }
  return found
}
