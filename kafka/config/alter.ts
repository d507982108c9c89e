/**
 * Dynamic configuration changes (KIP-226, KIP-339): computes the new values or rejects the change.
 * These functions have no side effects.
 */

import { INVALID_CONFIG, INVALID_REQUEST } from '../../base/wire/errors.ts'
import { SHARE_TOPICS, shareTopicsOf } from '../../base/wire/queue/share-topics.ts'
import { CLIENT_METRICS_SETTINGS, checkSubscription } from './client-metrics-settings.ts'
import type { Setting } from './definition.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { boundOf, DELIVERY_LIMIT } from './group-values.ts'
import { storeConfigOf } from './object-store.ts'
import { isReadAtStartup, whyNotDynamic } from './security.ts'
import { brokerSetting, complaintOf, type Settings } from './settings.ts'
import {
  effectiveValue,
  enablesTier,
  ignoresDefaultPolicy,
  isOn,
  JOB_SWITCHES,
  keepsJobs,
} from './topic-log-config.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'
import { addressCounts, unmatchableAddress } from './validators.ts'

export const OPERATION = { set: 0, delete: 1, append: 2, subtract: 3 } as const

const OPERATION_NAMES = ['SET', 'DELETE', 'APPEND', 'SUBTRACT']

/** `brokerDefault` is the cluster-wide default for all brokers. */
export type ResourceKind = 'topic' | 'broker' | 'brokerDefault' | 'group' | 'clientMetrics'

export interface SettingChange {
  readonly name: string
  readonly operation: number
  readonly value: string | null
}

export interface Refused {
  readonly error: number
  readonly message: string
}

/** The new values by name. Null restores the default, and unchanged settings are omitted. */
export type Changes = ReadonlyMap<string, string | null>

type Overrides = ReadonlyMap<string, string>

const tables: Readonly<Record<'topic' | 'group' | 'clientMetrics', ReadonlyMap<string, Setting>>> =
  {
    topic: new Map(TOPIC_SETTINGS.map((setting) => [setting.name, setting])),
    group: new Map(GROUP_SETTINGS.map((setting) => [setting.name, setting])),
    clientMetrics: new Map(CLIENT_METRICS_SETTINGS.map((setting) => [setting.name, setting])),
  }

const UNKNOWN: Readonly<Record<ResourceKind, string>> = {
  topic: 'Unknown topic config name: ',
  group: 'Unknown group config name: ',
  clientMetrics: 'Unknown client metrics configuration: ',
  broker: 'Unknown broker config name: ',
  brokerDefault: 'Unknown broker config name: ',
}

function settingOf(kind: ResourceKind, name: string): Setting | undefined {
  return kind === 'broker' || kind === 'brokerDefault'
    ? brokerSetting(name)
    : tables[kind].get(name)
}

/** Kafka returns INVALID_REQUEST for bad broker (KAFKA-13609) and client metrics values. */
const errorFor = (kind: ResourceKind): number =>
  kind === 'topic' || kind === 'group' ? INVALID_CONFIG : INVALID_REQUEST

/** Handles IncrementalAlterConfigs for one resource. `settings` are the broker's current ones. */
export function alterIncrementally(
  kind: ResourceKind,
  current: Overrides,
  changes: readonly SettingChange[],
  settings: Settings,
): Changes | Refused {
  if (new Set(changes.map(({ name }) => name)).size !== changes.length) {
    return { error: INVALID_REQUEST, message: 'Error due to duplicate config keys' }
  }
  const nulls = changes.filter((one) => one.operation !== OPERATION.delete && one.value === null)
  if (nulls.length > 0) {
    const names = nulls.map(({ name }) => name).join(',')
    return { error: INVALID_REQUEST, message: `Null value not supported for: ${names}` }
  }
  const written = changes.filter(({ operation }) => operation !== OPERATION.delete)
  const ineffective = checkEffective(kind, written, settings)
  if (ineffective !== undefined) return ineffective
  const next = new Map(current)
  for (const change of changes) {
    const value = changedValue(kind, current, change, settings)
    if (typeof value === 'object' && value !== null) return value
    if (value === null) next.delete(change.name)
    else next.set(change.name, value)
  }
  return checked(kind, current, next, settings)
}

/** Handles AlterConfigs, which replaces all values. Omitted settings revert to their defaults. */
export function alterWhole(
  kind: ResourceKind,
  current: Overrides,
  values: readonly { readonly name: string; readonly value: string | null }[],
  settings: Settings,
): Changes | Refused {
  if (new Set(values.map(({ name }) => name)).size !== values.length) {
    return { error: INVALID_REQUEST, message: 'Error due to duplicate config keys' }
  }
  const nulls = values.filter(({ value }) => value === null)
  if (nulls.length > 0) {
    const names = nulls.map(({ name }) => name).join(',')
    return { error: INVALID_REQUEST, message: `Null value not supported for: ${names}` }
  }
  const next = new Map(values.map(({ name, value }) => [name, value ?? '']))
  // Tools that replace all values do not know those that `odradek/queue` has added.
  for (const name of JOB_SWITCHES.keys()) {
    if (isOn(current, name) && !next.has(name)) next.set(name, 'true')
  }
  return checkEffective(kind, values, settings) ?? checked(kind, current, next, settings)
}

/**
 * Rejects broker settings that would be stored but not applied. This includes a value that is
 * already stored, because Kafka's users set a keystore location again to have it reloaded.
 */
function checkEffective(
  kind: ResourceKind,
  written: readonly { readonly name: string }[],
  settings: Settings,
): Refused | undefined {
  if (kind !== 'broker' && kind !== 'brokerDefault') return undefined
  for (const { name } of written) {
    const advice = whyNotDynamic(name, settings)
    if (advice === undefined) continue
    const message = `Cannot update this config dynamically: ${name}; ${advice}`
    return { error: INVALID_REQUEST, message }
  }
  return undefined
}

/** Coordinators read only the local log. */
export function checkInternalTopic(overrides: Changes | Overrides): Refused | undefined {
  const value = overrides.get('remote.storage.enable') ?? ''
  if (!enablesTier(new Map([['remote.storage.enable', value]]))) return undefined
  return { error: INVALID_CONFIG, message: 'An internal topic cannot be tiered' }
}

/** Validates the settings of a new topic. */
export function checkNewTopicConfigs(
  configs: readonly { readonly name: string; readonly value: string | null }[],
  settings: Settings,
): Overrides | Refused {
  const nulls = configs.filter(({ value }) => value === null).map(({ name }) => name)
  if (nulls.length > 0) {
    const message = `Null value not supported for topic configs: ${nulls.join(',')}`
    return { error: INVALID_CONFIG, message }
  }
  const values = new Map(configs.map(({ name, value }) => [name, value ?? '']))
  const outcome = checked('topic', new Map(), values, settings)
  return 'error' in outcome ? outcome : values
}

export const isRefused = (outcome: Changes | Overrides | Refused): outcome is Refused =>
  'error' in outcome

function changedValue(
  kind: ResourceKind,
  current: Overrides,
  change: SettingChange,
  settings: Settings,
): string | null | Refused {
  const { name, operation } = change
  switch (operation) {
    case OPERATION.set:
      return change.value
    case OPERATION.delete:
      return null
    case OPERATION.append:
    case OPERATION.subtract: {
      const setting = settingOf(kind, name)
      if (setting === undefined) return { error: errorFor(kind), message: UNKNOWN[kind] + name }
      if (setting.type !== 'LIST') {
        const what = OPERATION_NAMES[operation]
        const message = `Cannot apply ${what} to config ${name}, because it is not a list`
        return { error: INVALID_CONFIG, message }
      }
      const before = elements(current.get(name) ?? inheritedList(kind, setting, settings))
      const asked = new Set(elements(change.value))
      if (operation === OPERATION.subtract) return before.filter((one) => !asked.has(one)).join(',')
      for (const one of before) asked.delete(one)
      return [...before, ...asked].join(',')
    }
    default:
      return { error: INVALID_REQUEST, message: `Unknown config operation ${operation}` }
  }
}

/** Returns the inherited value of a list setting that the resource does not override. */
function inheritedList(kind: ResourceKind, setting: Setting, settings: Settings): string | null {
  if (kind === 'broker' || kind === 'brokerDefault') return settings.raw(setting.name)
  return effectiveValue(setting, new Map(), settings)
}

const elements = (text: string | null): string[] =>
  (text ?? '')
    .split(',')
    .map((element) => element.trim())
    .filter((element) => element !== '')

/** Validates each changed value, and then the constraints between settings. */
function checked(
  kind: ResourceKind,
  current: Overrides,
  next: Overrides,
  settings: Settings,
): Changes | Refused {
  const changes = new Map<string, string | null>()
  for (const name of current.keys()) if (!next.has(name)) changes.set(name, null)
  for (const [name, value] of next) if (current.get(name) !== value) changes.set(name, value)
  for (const [name, value] of changes) {
    const refused = checkOne(kind, name, value)
    if (refused !== undefined) return refused
  }
  const complaint = kind === 'topic' ? checkTopic(current, next, settings) : undefined
  if (complaint !== undefined) return { error: INVALID_CONFIG, message: complaint }
  const invalid = kind === 'clientMetrics' ? checkSubscription(changes) : undefined
  if (invalid !== undefined) return { error: INVALID_REQUEST, message: invalid }
  if ((kind === 'broker' || kind === 'brokerDefault') && blocksEveryone(changes, next, settings)) {
    const message = `${PER_IP}=0 would reject every client, because ${PER_IP_OVERRIDES} is empty`
    return { error: INVALID_REQUEST, message }
  }
  if (kind === 'group') {
    const bounds = checkGroup(next, settings) ?? checkShareTopics(current, next, settings)
    if (bounds !== undefined) return { error: INVALID_CONFIG, message: bounds }
  }
  return changes
}

const PER_IP = 'max.connections.per.ip'
const PER_IP_OVERRIDES = 'max.connections.per.ip.overrides'

/** Whether no client could connect after the changes, not even to undo them. */
function blocksEveryone(changes: Changes, next: Overrides, settings: Settings): boolean {
  if (!changes.has(PER_IP) && !changes.has(PER_IP_OVERRIDES)) return false
  const after = (name: string) => next.get(name) ?? (changes.has(name) ? null : settings.raw(name))
  return Number(after(PER_IP) ?? 1) === 0 && elements(after(PER_IP_OVERRIDES)).length === 0
}

function checkOne(kind: ResourceKind, name: string, value: string | null): Refused | undefined {
  const setting = settingOf(kind, name)
  // A setting stored by an older release can always be deleted.
  if (value === null && (setting === undefined || isReadAtStartup(name))) return undefined
  // Kafka stores unknown broker settings, because plugins may use them.
  if (setting === undefined && (kind === 'broker' || kind === 'brokerDefault')) return undefined
  if (setting === undefined) return { error: errorFor(kind), message: UNKNOWN[kind] + name }
  if (kind === 'broker' || kind === 'brokerDefault') {
    if (setting.mode === 'read-only') {
      return { error: INVALID_REQUEST, message: `Cannot update this config dynamically: ${name}` }
    }
    if (kind === 'brokerDefault' && setting.mode === 'per-broker') {
      const message = `Cannot set this config as a cluster default; specify a broker ID: ${name}`
      return { error: INVALID_REQUEST, message }
    }
  }
  if (value === null) return undefined
  const message =
    complaintOf(setting, value) ??
    (setting.validator === addressCounts ? unmatchableAddress(value) : undefined)
  return message === undefined ? undefined : { error: errorFor(kind), message }
}

/** Checks the constraints between a topic's settings. */
function checkTopic(
  current: Overrides,
  overrides: Overrides,
  settings: Settings,
): string | undefined {
  const number = (name: string) =>
    BigInt(effectiveValue(tables.topic.get(name)!, overrides, settings) ?? '0')
  const min = number('min.compaction.lag.ms')
  const max = number('max.compaction.lag.ms')
  if (min > max) {
    return `min.compaction.lag.ms (${min}) must not exceed max.compaction.lag.ms (${max})`
  }
  const text = (name: string) => effectiveValue(tables.topic.get(name)!, overrides, settings) ?? ''
  const isTrue = (name: string) => text(name).trim().toLowerCase() === 'true'
  // A topic that compacts by default must not silently begin to delete its records.
  const isCompacted =
    elements(text('cleanup.policy')).includes('compact') ||
    (ignoresDefaultPolicy(overrides, settings) && !enablesTier(current) && !keepsJobs(current))
  for (const [name, loss] of JOB_SWITCHES) {
    if (isOn(overrides, name)) {
      if (!isCompacted) continue
      return `A topic with ${name}=true cannot be compacted; set cleanup.policy=delete`
    }
    if (isOn(current, name) && number('queue.retention.hold.bytes') > 0n) {
      return `Turning ${name} off ${loss}. Confirm that with queue.retention.hold.bytes=0`
    }
  }
  if (!enablesTier(overrides)) {
    if (!enablesTier(current) || isTrue('remote.log.delete.on.disable')) return undefined
    return (
      'Turning remote.storage.enable off deletes the tiered records. Confirm that with ' +
      'remote.log.delete.on.disable=true, or keep them with remote.log.copy.disable=true'
    )
  }
  const isAvailable =
    settings.boolean('remote.log.storage.system.enable') && storeConfigOf(settings) !== undefined
  if (!enablesTier(current) && !isAvailable) {
    return (
      'remote.storage.enable needs remote.log.storage.system.enable=true and an object store ' +
      'on every node'
    )
  }
  if (isCompacted) {
    return 'A compacted topic cannot be tiered; set cleanup.policy=delete'
  }
  for (const name of ['retention.ms', 'retention.bytes']) {
    const [local, total] = [number(`local.${name}`), number(name)]
    if (total >= 0n && overrides.has(`local.${name}`) && (local === -1n || local > total)) {
      return `local.${name} (${local}) must not exceed ${name} (${total})`
    }
    if (isTrue('remote.log.copy.disable') && local !== -2n && local !== total) {
      return `With remote.log.copy.disable=true, local.${name} must be -2 or equal to ${name}`
    }
  }
  return undefined
}

/** The group settings that a partition's leader reads, which can therefore differ by topic. */
const OF_TOPIC = /^(errors\.|share\.(?!topics|assignment|heartbeat|session))/
const TOPIC_DELIVERY_LIMIT_MAX = 25

/** Checks the entries that a change adds to `share.topics`. */
function checkShareTopics(current: Overrides, next: Overrides, settings: Settings) {
  const known = new Set(elements(current.get(SHARE_TOPICS) ?? null))
  for (const { text, name, value } of shareTopicsOf(next.get(SHARE_TOPICS))) {
    if (name === undefined || known.has(text)) continue
    if (!OF_TOPIC.test(name)) return `${name} cannot be set for a single topic in ${SHARE_TOPICS}`
    if (name === DELIVERY_LIMIT) {
      if (/^[1-9]\d?$/.test(value) && Number(value) <= TOPIC_DELIVERY_LIMIT_MAX) continue
      return `${name} must be from 1 to ${TOPIC_DELIVERY_LIMIT_MAX} in ${SHARE_TOPICS}`
    }
    const complaint =
      checkOne('group', name, value)?.message ?? checkGroup(new Map([[name, value]]), settings)
    if (complaint !== undefined) return complaint
  }
  return undefined
}

/** Checks that group settings are within the broker's corresponding `.min.` and `.max.` bounds. */
function checkGroup(overrides: Overrides, settings: Settings): string | undefined {
  const deadLetterTopic = overrides.get('errors.deadletterqueue.topic.name')?.trim() ?? ''
  if (deadLetterTopic.startsWith('__')) {
    return `The name of the dead-letter topic '${deadLetterTopic}' must not start with '__'`
  }
  const prefix = settings.raw('errors.deadletterqueue.topic.name.prefix') ?? ''
  if (deadLetterTopic !== '' && !deadLetterTopic.startsWith(prefix)) {
    return `The name of the dead-letter topic '${deadLetterTopic}' must start with '${prefix}'`
  }
  for (const [name, text] of overrides) {
    const setting = tables.group.get(name)
    if (setting === undefined || !/^[+-]?\d+$/.test(text.trim())) continue
    const value = Number(text)
    for (const bound of ['min', 'max'] as const) {
      const limitName = boundOf(setting, bound)
      if (limitName === undefined) continue
      const limit = settings.number(limitName)
      if (bound === 'min' && value < limit) {
        return `${name} must be greater than or equal to ${limitName}`
      }
      if (bound === 'max' && value > limit) {
        return `${name} must be less than or equal to ${limitName}`
      }
    }
  }
  return undefined
}
