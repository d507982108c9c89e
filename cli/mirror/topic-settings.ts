/** Chooses the settings that make a topic in one cluster behave like its original in the other. */
import { INVALID_CONFIG, POLICY_VIOLATION } from '../../base/wire/errors.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { createTopic } from '../../libraries/client/admin/topics.ts'
import type { ConfigValue } from '../../libraries/client/admin/types.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import type { Side } from './sides.ts'

/** With another value of one of these, records would be deleted that the original keeps. */
const ESSENTIAL = ['cleanup.policy', 'retention.ms', 'retention.bytes']
export const AGE_LIMIT = 'message.timestamp.before.max.ms'
const TIMESTAMP_LIMITS = [AGE_LIMIT, 'message.timestamp.after.max.ms']
/** These are copied even if the topic only inherits them from its broker. */
const INHERITED = [
  ...ESSENTIAL,
  ...TIMESTAMP_LIMITS,
  'compression.type',
  'delete.retention.ms',
  'max.compaction.lag.ms',
  'max.message.bytes',
  'message.timestamp.type',
  'min.cleanable.dirty.ratio',
  'min.compaction.lag.ms',
  'segment.bytes',
  'segment.ms',
]
/** These depend on a cluster's nodes. */
const OF_REPLICATION = /^min\.insync\.|^unclean\.leader\.|\.throttled\.replicas$|^corrupt\.skip\./
/** Before release 3.6, Kafka had one setting for both timestamp limits. */
export const OLD_TIMESTAMP_LIMIT = 'message.timestamp.difference.max.ms'
/** The source keeps its segment sizes, which may be smaller than this cluster allows. */
const INHERITED_BACK = [...INHERITED, OLD_TIMESTAMP_LIMIT].filter((it) => it !== 'segment.bytes')
/** A lower value of one of these deletes records sooner. */
const LIFETIMES = /retention\.(ms|bytes)$|compaction\.lag\.ms$|^segment\.(ms|bytes)$|dirty\.ratio$/

type Values = ReadonlyMap<string, Pick<ConfigValue, 'value'>>
type Changes = Record<string, string>

export interface TopicSettings {
  /** The original's effective settings. */
  readonly original: Values
  readonly changes: Changes
  /** Each names a setting and the reason. */
  readonly leftOut: readonly string[]
  readonly lacksEssential: boolean
}

/** Takes the changes that would delete records out of `changes`, and describes them. */
function withholdDeletions(changes: Changes, current: Values): string[] {
  const withheld: string[] = []
  const policy = current.get('cleanup.policy')?.value ?? ''
  const limitOf = (text: string | null | undefined) => (Number(text) < 0 ? Infinity : Number(text))
  const withhold = (name: string, value: string) => {
    withheld.push(`the setting ${name}=${value}, which could delete records in the source`)
    delete changes[name]
  }
  // If the policies are opposite, each deletes records that the other keeps, so neither may apply.
  const keepsAll = changes['cleanup.policy']
    ?.split(',')
    .every((one) => !policy.includes(one.trim()))
  for (const name of keepsAll ? ['retention.ms', 'retention.bytes'] : []) {
    const value = changes[name] ?? current.get(name)?.value ?? '-1'
    if (limitOf(value) < Infinity) withhold(name, value)
    if (current.get(name)?.value !== '-1') changes[name] = '-1'
  }
  for (const [name, value] of Object.entries(changes)) {
    const isShorter = LIFETIMES.test(name) && limitOf(value) < limitOf(current.get(name)?.value)
    const addsCleanup =
      name === 'cleanup.policy' &&
      !(keepsAll && value === 'delete') &&
      value.split(',').some((one) => !policy.includes(one.trim()))
    if (isShorter || addsCleanup || name.startsWith('remote.')) withhold(name, value)
  }
  return withheld
}

export class SettingsPlanner {
  readonly #from: Side
  readonly #to: Side
  #defaults: Promise<Values> | undefined
  /** Why the other cluster rejects a set of changes. Most topics have the same few sets. */
  readonly #rejections = new Map<string, Promise<string | undefined>>()

  constructor(from: Side, to: Side) {
    this.#from = from
    this.#to = to
  }

  async plan(topic: string, exists: boolean): Promise<TopicSettings> {
    const [original, current] = await Promise.all([
      readConfigs(this.#from.requests, { topic }),
      exists ? readConfigs(this.#to.requests, { topic }) : this.#defaultsFor(topic),
    ])
    const oldLimit = original.get(OLD_TIMESTAMP_LIMIT)
    if (!current.has(AGE_LIMIT) && original.has(AGE_LIMIT)) {
      original.set(OLD_TIMESTAMP_LIMIT, original.get(AGE_LIMIT)!)
      for (const name of TIMESTAMP_LIMITS) original.delete(name)
    } else if (oldLimit && !original.has(AGE_LIMIT)) {
      for (const name of TIMESTAMP_LIMITS) original.set(name, oldLimit)
      original.delete(OLD_TIMESTAMP_LIMIT)
    }
    const inherited = exists && this.#to.isSource ? INHERITED_BACK : INHERITED
    const leftOut: string[] = []
    const wanted: Changes = {}
    for (const name of new Set([...INHERITED, ...original.keys()])) {
      const { value = null, isOverride = false } = original.get(name) ?? {}
      if (value === null || !(isOverride || inherited.includes(name))) continue
      if (current.get(name)?.value === value && (exists || !isOverride)) continue
      const setting = `the setting ${name}=${value}`
      if (OF_REPLICATION.test(name)) {
        if (current.get(name)?.value !== value)
          leftOut.push(`${setting}, which concerns replication`)
      } else if (current.has(name)) wanted[name] = value
      else if (isOverride) leftOut.push(`${setting}, which ${this.#to.name} does not have`)
    }
    // Mutation test: mirror-back-shorter-retention
    if (exists && this.#to.isSource) leftOut.push(...withholdDeletions(wanted, current))
    if ((await this.#rejection(topic, exists, wanted)) === undefined) {
      return { original, changes: wanted, leftOut, lacksEssential: false }
    }
    const changes: Changes = {}
    for (const [name, value] of Object.entries(wanted)) {
      const rejection = await this.#rejection(topic, exists, { ...changes, [name]: value })
      if (rejection === undefined) changes[name] = value
      else leftOut.push(`the setting ${name}=${value} (${rejection})`)
    }
    const lacksEssential = ESSENTIAL.some((name) => name in wanted && !(name in changes))
    return { original, changes, leftOut, lacksEssential }
  }

  #defaultsFor(name: string): Promise<Values> {
    this.#defaults ??= createTopic(this.#to.requests, { name, partitions: 1 }, true).then(
      ({ configs }) => new Map([...configs].map((one) => [one.name, one])),
    )
    return this.#defaults
  }

  #rejection(name: string, exists: boolean, configs: Changes): Promise<string | undefined> {
    if (Object.keys(configs).length === 0) return Promise.resolve(undefined)
    const key = JSON.stringify([exists, configs])
    if (!this.#rejections.has(key)) {
      const { requests } = this.#to
      const validated = exists
        ? alterConfigs(requests, { topic: name }, configs, true)
        : createTopic(requests, { name, partitions: 1, configs }, true)
      const onError = (error: unknown) => {
        if (hasCode(error, [INVALID_CONFIG, POLICY_VIOLATION])) return error.message
        throw error
      }
      this.#rejections.set(
        key,
        validated.then(() => undefined, onError),
      )
    }
    return this.#rejections.get(key)!
  }
}
