/** Resolves the value of a group setting from the group's overrides and the broker's settings. */
import { assert } from '../../base/assert.ts'
import { SHARE_TOPICS, topicOverridesOf } from '../../base/wire/queue/share-topics.ts'
import type { Setting } from './definition.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { brokerSetting, type Settings } from './settings.ts'
import { effectiveValue } from './topic-log-config.ts'

/** For a single topic, this setting has its own range instead of the broker's bounds. */
export const DELIVERY_LIMIT = 'share.delivery.count.limit'

const byName = new Map(GROUP_SETTINGS.map((setting) => [setting.name, setting]))

/** Returns the name of the broker setting that bounds a group setting, if there is one. */
export function boundOf(setting: Setting, bound: 'min' | 'max'): string | undefined {
  const name = setting.synonyms[0]?.name.replace(/^(group\.[a-z]+)\./, `$1.${bound}.`)
  return name !== undefined && brokerSetting(name) !== undefined ? name : undefined
}

/**
 * Returns the effective value. A group's own value is clamped to the broker's bounds, which may
 * have changed since the value was set. With a `topic`, its entries in `share.topics` come first.
 */
export function groupSettingValue(
  name: string,
  overrides: ReadonlyMap<string, string>,
  settings: Settings,
  topic?: string,
): string {
  const setting = byName.get(name)
  assert(setting !== undefined, `${name} is a group setting`)
  const own = topic && topicOverridesOf(overrides.get(SHARE_TOPICS), topic).get(name)
  if (own && name === DELIVERY_LIMIT) return own
  const hasOwn = Boolean(topic) && own !== undefined
  const value = hasOwn ? own! : (effectiveValue(setting, overrides, settings) ?? '').trim()
  if (!hasOwn && !overrides.has(name)) return value
  const min = boundOf(setting, 'min')
  if (min !== undefined && Number(value) < settings.number(min)) return settings.text(min)
  const max = boundOf(setting, 'max')
  if (max !== undefined && Number(value) > settings.number(max)) return settings.text(max)
  return value
}
