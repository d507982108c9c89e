/**
 * Makes the defaults of topics and groups the same on every broker, although each reads them from
 * its own file. A broker declares its values when it registers, and all apply one rule to them: a
 * setting that deletes data gets the value that keeps the most, and any other the most common one.
 */
import type { Setting } from './definition.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { brokerSetting, complaintOf, Settings } from './settings.ts'
import { effectiveValue } from './topic-log-config.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

/** The values that one broker's file sets, by the names of broker settings. */
export type Defaults = ReadonlyMap<string, string>

export interface Disagreement {
  /** The name of the broker setting. */
  readonly name: string
  /** The value of each broker, by its ID, and the one that applies. */
  readonly values: ReadonlyMap<number, string | null>
  readonly agreed: string | null
  /** The static settings that give that value. Undefined means that one is not set. */
  readonly statics: ReadonlyMap<string, string | undefined>
}

const OFFSETS_RETENTION = 'offsets.retention.minutes'
const CLEANUP_POLICY = 'cleanup.policy'
const SHARED: readonly Setting[] = [
  ...[...TOPIC_SETTINGS, ...GROUP_SETTINGS].filter(
    ({ synonyms, noEffect }) => synonyms.length > 0 && noEffect === undefined,
  ),
  { ...brokerSetting(OFFSETS_RETENTION)!, synonyms: [{ name: OFFSETS_RETENTION, times: 1 }] },
]
const NAMES = new Set(SHARED.flatMap(({ synonyms }) => synonyms.map(({ name }) => name)))

/** A higher value keeps more, and a negative one or none keeps everything. */
const LIMITS = new Set([
  'retention.ms',
  'retention.bytes',
  'delete.retention.ms',
  'min.compaction.lag.ms',
  OFFSETS_RETENTION,
])
const NO_OVERRIDES: Defaults = new Map()

/** Returns the valid defaults among `values`. Those of a later release may be unknown. */
export function defaultsIn(values: Iterable<readonly [string, string]>): Defaults {
  const isValid = ([name, value]: readonly [string, string]) =>
    NAMES.has(name) && complaintOf(brokerSetting(name)!, value) === undefined
  return new Map([...values].filter(isValid))
}

export function disagreementsOf(brokers: ReadonlyMap<number, Defaults>): Disagreement[] {
  const declared = [...brokers]
    .sort(([one], [other]) => one - other)
    .map(([nodeId, defaults]) => ({ nodeId, settings: new Settings(defaults) }))
  return SHARED.flatMap((setting): Disagreement | [] => {
    const values = declared.map(
      ({ settings }) => effectiveValue(setting, NO_OVERRIDES, settings)?.trim() ?? null,
    )
    const comparable = setting.name === CLEANUP_POLICY ? values.map(sortedList) : values
    if (new Set(comparable).size < 2) return []
    const agreed = agreedOf(setting.name, comparable)
    const names = setting.synonyms.map(({ name }) => name)
    const winner = declared[comparable.indexOf(agreed)]?.settings.statics
    return {
      name: names[0]!,
      values: new Map(declared.map(({ nodeId }, at) => [nodeId, comparable[at]!])),
      agreed,
      statics: new Map(names.map((name) => [name, winner ? winner.get(name) : agreed!])),
    }
  })
}

const itemsOf = (list: string | null): string[] =>
  (list ?? '').split(',').flatMap((item) => item.trim() || [])

const sortedList = (list: string | null): string => itemsOf(list).sort().join()

/** Of equally good values, the first wins. */
function agreedOf(name: string, values: readonly (string | null)[]): string | null {
  if (name === CLEANUP_POLICY) {
    const [first, ...others] = values.map(itemsOf)
    return first!.filter((policy) => others.every((one) => one.includes(policy))).join()
  }
  const rankOf = LIMITS.has(name)
    ? (value: string | null) => (value === null || Number(value) < 0 ? Infinity : Number(value))
    : (value: string | null) => values.filter((other) => other === value).length
  return values.reduce((best, value) => (rankOf(value) > rankOf(best) ? value : best))
}
