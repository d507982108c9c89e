/**
 * Builds the entries of DescribeConfigs (and CreateTopics v5+) responses: the effective value, its
 * source and its synonyms. Tools display these entries unchanged, so sources, order and omissions
 * follow Kafka (KIP-226, KIP-569) even where that is surprising. For example, a topic whose
 * retention comes from `log.retention.hours` has the correct value but the source "default".
 */
import { hostPort, WILDCARDS } from '../../base/address.ts'
import { REGISTRY_URL } from '../../base/wire/topic-meaning.ts'
import { BROKER_SETTINGS, brokerSynonyms } from './broker-settings.ts'
import { CLIENT_METRICS_SETTINGS } from './client-metrics-settings.ts'
import { type Setting, TYPE_CODES } from './definition.ts'
import { GROUP_SETTINGS } from './group-settings.ts'
import { administratorsOf, nodeSecurity } from './node-security.ts'
import { brokerSetting, type Settings, SOURCE } from './settings.ts'
import { effectiveValue, ignoresDefaultPolicy } from './topic-log-config.ts'
import { TOPIC_SETTINGS } from './topic-settings.ts'

export interface DescribedSynonym {
  readonly name: string
  readonly value: string | null
  readonly source: number
}

export interface DescribedSetting {
  readonly name: string
  readonly value: string | null
  readonly readOnly: boolean
  readonly configSource: number
  readonly isSensitive: boolean
  readonly synonyms: readonly DescribedSynonym[]
  readonly configType: number
  readonly documentation: string | null
}

/** The requested setting names. Null or an empty list means all settings. */
export type WantedNames = readonly string[] | null

type Overrides = ReadonlyMap<string, string>

function wanted(settings: readonly Setting[], names: WantedNames): readonly Setting[] {
  if (names === null || names.length === 0) return settings
  const set = new Set(names)
  return settings.filter((setting) => set.has(setting.name))
}

function row(
  setting: Setting,
  value: string | null,
  found: readonly DescribedSynonym[],
  readOnly = false,
): DescribedSetting {
  const isSensitive = setting.type === 'PASSWORD'
  const hide = (text: string | null) => (isSensitive ? null : text)
  return {
    name: setting.name,
    value: hide(value),
    readOnly,
    configSource: found[0]?.source ?? SOURCE.default,
    isSensitive,
    synonyms: found.map((one) => ({ ...one, value: hide(one.value) })),
    configType: TYPE_CODES[setting.type],
    documentation: setting.documentation,
  }
}

/**
 * Lists the broker's values for a setting and its synonyms, in layer precedence order. Synonyms
 * that precede the first entry for the setting itself are omitted.
 */
function brokerEntries(settings: Settings, name: string): DescribedSynonym[] {
  const found: DescribedSynonym[] = []
  for (const layer of settings.layers) {
    for (const relative of brokerSynonyms(name)) {
      const value = layer.get(relative)
      if (value !== undefined) found.push({ name: relative, value, source: layer.source })
    }
  }
  const first = found.findIndex((entry) => entry.name === name)
  return first === -1 ? [] : found.slice(first)
}

/** Describes a setting for which the resource's own value takes precedence over the broker's. */
function overriddenRow(
  setting: Setting,
  overrides: Overrides,
  ownSource: number,
  settings: Settings,
  inherited: readonly DescribedSynonym[],
): DescribedSetting {
  const own = overrides.get(setting.name)
  const value = effectiveValue(setting, overrides, settings)
  if (own === undefined) return row(setting, value, inherited)
  return row(setting, value, [{ name: setting.name, value: own, source: ownSource }, ...inherited])
}

export function describeTopic(
  overrides: Overrides,
  settings: Settings,
  names: WantedNames,
): DescribedSetting[] {
  return wanted(TOPIC_SETTINGS, names)
    .filter((setting) => !setting.isInternal || overrides.has(setting.name))
    .map((setting) => {
      const synonym = setting.synonyms[0]?.name
      const isIgnored =
        setting.name === 'cleanup.policy' && ignoresDefaultPolicy(overrides, settings)
      const inherited = synonym === undefined || isIgnored ? [] : brokerEntries(settings, synonym)
      return overriddenRow(setting, overrides, SOURCE.topic, settings, inherited)
    })
}

export function describeGroup(
  overrides: Overrides,
  settings: Settings,
  names: WantedNames,
): DescribedSetting[] {
  const shown = GROUP_SETTINGS.filter(({ isInternal, name }) => !isInternal || overrides.has(name))
  return wanted(shown, names).map((setting) => {
    const synonym = setting.synonyms[0]?.name
    const inherited =
      synonym === undefined
        ? [{ name: setting.name, value: setting.default, source: SOURCE.default }]
        : brokerEntries(settings, synonym)
    return overriddenRow(setting, overrides, SOURCE.group, settings, inherited)
  })
}

export function describeClientMetrics(
  overrides: Overrides,
  settings: Settings,
  names: WantedNames,
): DescribedSetting[] {
  return wanted(CLIENT_METRICS_SETTINGS, names).map((setting) =>
    overriddenRow(setting, overrides, SOURCE.clientMetrics, settings, []),
  )
}

/** Describes a broker's settings or, with `isDefault`, only the cluster-wide defaults. */
export function describeBroker(
  settings: Settings,
  names: WantedNames,
  isDefault: boolean,
): DescribedSetting[] {
  const rows: DescribedSetting[] = []
  const overrides = settings.listenerOverrideNames.map((name) => ({
    ...brokerSetting(name)!,
    name,
  }))
  for (const setting of wanted([...BROKER_SETTINGS, ...overrides], names)) {
    const all = brokerEntries(settings, setting.name)
    const readOnly = setting.mode === 'read-only'
    if (isDefault) {
      const found = all.filter((entry) => entry.source === SOURCE.brokerDefault)
      const own = found.find((entry) => entry.name === setting.name)
      if (own !== undefined) rows.push(row(setting, own.value, found, readOnly))
      continue
    }
    const isHidden = setting.isInternal || setting.isDynamicOnly
    if (isHidden && !settings.isSet(setting.name)) continue
    const value = DERIVED.get(setting.name)?.(settings) ?? settings.raw(setting.name)
    rows.push(row(setting, value, all, readOnly))
  }
  return [...rows, ...unknownOfBroker(settings, names, isDefault)]
}

/** The settings whose default follows from other settings, which a client may be unable to read. */
const DERIVED = new Map([
  [REGISTRY_URL, registryUrlOf],
  [
    'super.users',
    (settings) => settings.text('super.users') || administratorsOf(settings).join(';'),
  ],
])

/** A client replaces the wildcard with the host by which it knows the broker. */
function registryUrlOf(settings: Settings): string {
  const given = settings.text('schema.registry.advertised.url')
  const address = settings.address('schema.registry.address')
  if (given !== '' || address === undefined) return given
  const scheme = nodeSecurity(settings).servesHttps ? 'https' : 'http'
  const host = WILDCARDS.includes(address.host) ? '0.0.0.0' : address.host
  return `${scheme}://${hostPort({ ...address, host })}`
}

/** Describes unknown settings. Their values are hidden, since they may be secrets of a plugin. */
function unknownOfBroker(
  settings: Settings,
  names: WantedNames,
  isDefault: boolean,
): DescribedSetting[] {
  const requested = new Set(names)
  const isWanted = (name: string) => requested.size === 0 || requested.has(name)
  return [...settings.unknownDynamicNames(isDefault)].filter(isWanted).map((name) => {
    const synonyms = settings.layers
      .filter(({ source }) => !isDefault || source === SOURCE.brokerDefault)
      .filter((layer) => layer.get(name) !== undefined)
      .map(({ source }) => ({ name, value: null, source }))
    return {
      name,
      value: null,
      readOnly: true,
      configSource: synonyms[0]!.source,
      isSensitive: true,
      synonyms,
      configType: 0,
      documentation: null,
    }
  })
}
