/** Resolves a topic's effective settings: its overrides, then broker synonyms, then defaults. */
import { assert } from '../../base/assert.ts'
import { DEFAULT_LOG_CONFIG, type LogConfig } from '../../storage/log/config.ts'
import type { CorruptRange } from '../../storage/log/segment/corrupt-ranges.ts'
import type { Setting } from './definition.ts'
import type { Settings } from './settings.ts'
import { rangesByPartition, SKIP_RANGES } from './skip-ranges.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'
import { parseValue } from './validators.ts'

export interface TopicValues {
  readonly log: LogConfig
  readonly minInsyncReplicas: number
  readonly throttledReplicas: readonly string[]
  /** The parts of a record whose schema ID is validated. */
  readonly validatedParts: readonly ('key' | 'value')[]
  /** `corrupt.skip.ranges`, by partition. */
  readonly skippedRanges: ReadonlyMap<number, readonly CorruptRange[]>
}

const byName = new Map(TOPIC_SETTINGS.map((setting) => [setting.name, setting]))

export function topicSetting(name: string): Setting | undefined {
  return byName.get(name)
}

/**
 * Returns the effective value as text, or null if there is none. The first synonym with a value in
 * any layer wins, so milliseconds take precedence over hours regardless of layer.
 */
export function effectiveValue(
  setting: Setting,
  overrides: ReadonlyMap<string, string>,
  settings: Settings,
): string | null {
  const own = overrides.get(setting.name)
  if (own !== undefined) return own
  if (setting.name === 'cleanup.policy' && ignoresDefaultPolicy(overrides, settings))
    return 'delete'
  for (const { name, times } of setting.synonyms) {
    const value = settings.raw(name)
    if (value !== null) return scaled(value, times)
  }
  return setting.default
}

/**
 * Whether the topic has the policy `delete` although the brokers' default is to compact. Tiered
 * topics and those that keep jobs cannot be compacted, and the default can change later.
 */
export function ignoresDefaultPolicy(
  overrides: ReadonlyMap<string, string>,
  settings: Settings,
): boolean {
  if (overrides.has('cleanup.policy') || !(enablesTier(overrides) || keepsJobs(overrides)))
    return false
  return settings.raw('log.cleanup.policy')?.includes('compact') === true
}

export const QUEUE_ENABLE = 'queue.enable'
export const DEAD_LETTERS_ENABLE = 'errors.deadletterqueue.group.enable'

/** The settings with which a topic keeps jobs beyond its retention, and what ending each loses. */
export const JOB_SWITCHES = new Map([
  [QUEUE_ENABLE, 'drops the delayed jobs and schedules, and lets retention delete unfinished jobs'],
  [DEAD_LETTERS_ENABLE, 'lets retention delete failed jobs'],
])

export const isOn = (overrides: ReadonlyMap<string, string>, name: string): boolean =>
  overrides.get(name)?.trim().toLowerCase() === 'true'

export const isQueue = (overrides: ReadonlyMap<string, string>): boolean =>
  isOn(overrides, QUEUE_ENABLE)

export const keepsJobs = (overrides: ReadonlyMap<string, string>): boolean =>
  JOB_SWITCHES.keys().some((name) => isOn(overrides, name))

/** Converts a value to another unit. A negative number means "no limit" in every unit. */
function scaled(value: string, times: number): string {
  if (times === 1) return value
  const number = BigInt(value.trim())
  return number < 0n ? '-1' : String(number * BigInt(times))
}

/** Whether a topic with these settings is tiered. The setting has no default in the brokers. */
export const enablesTier = (overrides: ReadonlyMap<string, string> | undefined): boolean =>
  overrides?.get('remote.storage.enable')?.trim().toLowerCase() === 'true'

/** A negative local limit stands for the total one, which it never exceeds. */
const localLimit = (local: number, total: number): number =>
  local < 0 || (total >= 0 && total < local) ? total : local

export function topicLogConfig(
  overrides: ReadonlyMap<string, string>,
  settings: Settings,
): TopicValues {
  const raw = (name: string) => {
    const setting = byName.get(name)
    assert(setting !== undefined, `${name} is a topic setting`)
    const parsed = parseValue(name, setting.type, effectiveValue(setting, overrides, settings))
    assert('value' in parsed, `${name} was checked before`)
    return parsed.value
  }
  const number = (name: string) => {
    const value = raw(name)
    if (typeof value === 'bigint') {
      return value < 0n ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER
    }
    assert(typeof value === 'number', `${name} is a number`)
    return value
  }
  const policies = raw('cleanup.policy')
  assert(Array.isArray(policies), 'cleanup.policy is a list')
  const isTiered = raw('remote.storage.enable') === true
  const tier = isTiered && {
    retentionMs: localLimit(number('local.retention.ms'), number('retention.ms')),
    retentionBytes: localLimit(number('local.retention.bytes'), number('retention.bytes')),
    isCopyDisabled: raw('remote.log.copy.disable') === true,
  }
  const fields = TOPIC_SETTINGS.flatMap(({ name, type, logField }) =>
    logField === undefined ? [] : [[logField, type === 'LONG' ? number(name) : raw(name)] as const],
  )
  const isDeletionSet =
    overrides.has('delete.retention.ms') || settings.isSet('log.cleaner.delete.retention.ms')
  const log: LogConfig = {
    ...DEFAULT_LOG_CONFIG,
    ...Object.fromEntries(fields),
    isCompacted: policies.includes('compact'),
    isDeleted: policies.includes('delete'),
    ...(isDeletionSet && { markerRetentionMs: number('delete.retention.ms') }),
    ...(tier && { tier }),
  }
  const throttledReplicas = raw('leader.replication.throttled.replicas')
  assert(Array.isArray(throttledReplicas), 'throttled replicas are a list')
  const skipped = raw(SKIP_RANGES)
  assert(Array.isArray(skipped), 'skipped ranges are a list')
  const minInsyncReplicas = number('min.insync.replicas')
  const validatedParts = [
    ...(raw('confluent.key.schema.validation') === true ? ['key' as const] : []),
    ...(raw('confluent.value.schema.validation') === true ? ['value' as const] : []),
  ]
  return {
    log,
    minInsyncReplicas,
    throttledReplicas,
    validatedParts,
    skippedRanges: rangesByPartition(skipped),
  }
}
