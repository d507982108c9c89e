/**
 * Settings for a single listener: `listener.name.LISTENER.SETTING`, and for some SASL settings
 * `listener.name.LISTENER.MECHANISM.SETTING` (KIP-103, KIP-226).
 */

export interface ListenerOverride {
  /** The listener's name, in upper case. */
  readonly listener: string
  /** The SASL mechanism in upper case, or undefined if the override is for the whole listener. */
  readonly mechanism: string | undefined
  /** The name of the overridden setting. */
  readonly setting: string
}

const OVERRIDE =
  /^listener\.name\.([^.]+)\.(?:(plain|scram-sha-256|scram-sha-512|oauthbearer|gssapi)\.)?(.+)$/i

/** The limits that a listener can have in addition to those of the broker. */
export const CONNECTION_LIMITS: readonly string[] = [
  'max.connections',
  'max.connections.per.ip',
  'max.connections.per.ip.overrides',
  'max.connection.creation.rate',
]

/** Each pair is two ways to give the same material. Overriding one way hides the other. */
export const ALTERNATIVE_SOURCES: readonly (readonly [readonly string[], readonly string[]])[] = [
  [['ssl.keystore.location'], ['ssl.keystore.certificate.chain', 'ssl.keystore.key']],
  [['ssl.truststore.location'], ['ssl.truststore.certificates']],
]

/** Returns undefined if the name has no listener prefix. */
export function parseOverride(name: string): ListenerOverride | undefined {
  const match = OVERRIDE.exec(name)
  if (match === null) return undefined
  const [, listener, mechanism, setting] = match
  return {
    listener: listener!.toUpperCase(),
    mechanism: mechanism?.toUpperCase(),
    setting: setting!,
  }
}

/** Removes any listener and mechanism prefix. */
export const withoutPrefix = (name: string): string => parseOverride(name)?.setting ?? name

export function overrideName(listener: string, setting: string, mechanism?: string): string {
  const prefix = mechanism === undefined ? listener : `${listener}.${mechanism}`
  return `listener.name.${prefix.toLowerCase()}.${setting}`
}

/** Returns `values` as they apply to one listener, and optionally to one of its mechanisms. */
export function applyOverrides(
  values: ReadonlyMap<string, string>,
  listener: string,
  mechanism?: string,
): Map<string, string> {
  const ofListener = new Map<string, string>()
  const ofMechanism = new Map<string, string>()
  for (const [name, value] of values) {
    const override = parseOverride(name)
    if (override?.listener !== listener) continue
    if (override.mechanism === undefined) ofListener.set(override.setting, value)
    else if (override.mechanism === mechanism) ofMechanism.set(override.setting, value)
  }
  const inherited = new Map(values)
  const hide = (names: readonly string[], by: readonly string[]) => {
    if (by.some((name) => ofListener.has(name))) for (const name of names) inherited.delete(name)
  }
  for (const [files, inline] of ALTERNATIVE_SOURCES) {
    hide(files, inline)
    hide(inline, files)
  }
  // A separate key file belongs to the certificate next to which it is configured.
  hide(['ssl.keystore.key.location'], ['ssl.keystore.location', 'ssl.keystore.key'])
  return new Map([...inherited, ...ofListener, ...ofMechanism])
}
