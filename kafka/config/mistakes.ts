/**
 * Detects common configuration mistakes and explains how to fix them. A setting that is meant to
 * protect something is rejected if Odradek would not enforce it.
 */

import { jaasTexts } from '../../base/security/jaas.ts'
import type { Setting } from './definition.ts'
import { withoutPrefix } from './listener-overrides.ts'
import { addressCounts, unmatchableAddress } from './validators.ts'

const ZOOKEEPER_ONLY = 'it was removed along with ZooKeeper in Kafka 4; remove this setting'

/** Settings that no longer exist, most of them Kafka's, matched by prefix. */
const REMOVED: readonly (readonly [pattern: RegExp, why: string])[] = [
  [/^zookeeper\./, 'like Kafka 4, Odradek does not use ZooKeeper; remove this setting'],
  [
    /^(inter\.broker\.protocol|log\.message\.format)\.version$/,
    'nodes negotiate versions automatically, as in Kafka 4; remove this setting',
  ],
  [
    /^(host\.name|port|advertised\.(host\.name|port))$/,
    'use listeners=PLAINTEXT://HOST:PORT, and advertised.listeners for the address clients use',
  ],
  [/^(password\.encoder\..*|control\.plane\.listener\.name)$/, ZOOKEEPER_ONLY],
  [/^(reserved\.broker\.max\.id|broker\.id\.generation\.enable)$/, ZOOKEEPER_ONLY],
  [
    /^log\.message\.timestamp\.difference\.max\.ms$/,
    'as in Kafka 4, use log.message.timestamp.before.max.ms and ' +
      'log.message.timestamp.after.max.ms',
  ],
  [
    /^listener\.name\.[^.]+\.(?!(plain|scram-sha-\d+|oauthbearer)\.)[^.]+\.sasl\./,
    'the mechanism in the name must be plain, scram-sha-256, scram-sha-512 or oauthbearer',
  ],
  [
    /^config\.providers\./,
    'config providers are not supported; remove this setting and use literal values',
  ],
  [
    /^http\.(login|insecure)$/,
    'HTTP needs a login if, and only if, a client listener authenticates; remove this setting',
  ],
]

/**
 * Removed settings that are errors even in the environment, where unknown names are usually ignored
 * because other programs may use them.
 */
const UNSAFE_TO_IGNORE = /^(zookeeper\.connect|advertised\.(host\.name|port)|http\.login)$/

/** Matches the variables that Kubernetes injects for a service named `odradek` or `kafka`. */
const KUBERNETES_SERVICE = /_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP)(_|$)/

const NO_JAVA_CLASSES = 'Java classes cannot be loaded, so this restriction would not be enforced'

/** Protective settings that are not implemented, with the reason for rejecting each. */
const PROTECTIONS: Readonly<Record<string, string>> = {
  'create.topic.policy.class.name': NO_JAVA_CLASSES,
  'alter.config.policy.class.name': NO_JAVA_CLASSES,
  'client.quota.callback.class': NO_JAVA_CLASSES,
  'cordoned.log.dirs':
    'new replicas would still be placed there; remove the directory from log.dirs instead',
}

const PATHS: ReadonlySet<string> = new Set(['log.dir', 'log.dirs', 'metadata.log.dir'])

export const isRemoved = (name: string): boolean => REMOVED.some(([pattern]) => pattern.test(name))

/** Explains why a setting name is unknown, if there is a known explanation. */
export function unknownNameReason(name: string): string | undefined {
  const gone = REMOVED.find(([pattern]) => pattern.test(name))
  if (gone !== undefined) return gone[1]
  if (!/^[\w-]+([._][\w-]+)+$/.test(name))
    return 'each line must have the form NAME=VALUE, such as node.id=1'
  const variable = /^(?:export\s+)?(?:KAFKA_CFG_|KAFKA_|ODRADEK_)([A-Z0-9_]+)$/.exec(name)
  if (variable === null) return undefined
  return `this is an environment variable name; in a file, use ${settingName(variable[1]!)}`
}

/** Whether an unknown setting is too important to be ignored. */
export const isUnsafeToIgnore = (name: string, value: string): boolean =>
  value.trim() !== '' && UNSAFE_TO_IGNORE.test(name)

export const isKubernetesServiceVariable = (variable: string, value: string): boolean =>
  KUBERNETES_SERVICE.test(variable) || /^(tcp|udp):\/\//.test(value)

/**
 * Converts a variable name such as `LOG_RETENTION_MS` to `log.retention.ms`. As in Kafka's
 * container image, two underscores stand for one underscore, and three for a hyphen.
 */
export const settingName = (variable: string) =>
  variable.toLowerCase().replace(/_{1,3}/g, (run) => '._-'[run.length - 1]!)

/** Explains why an otherwise valid value must be a mistake, or returns undefined. */
export function mistakeIn(name: string, value: string): string | undefined {
  const protection = PROTECTIONS[name]
  if (protection !== undefined && value.trim() !== '') {
    return `${protection}. Remove this setting to start without it`
  }
  if (!PATHS.has(name)) return undefined
  for (const path of value.split(',').map((one) => one.trim())) {
    const mistake = mistakeInPath(path)
    if (mistake !== undefined) return mistake
  }
  return undefined
}

/** A config provider reference (KIP-297), such as `${file:/PATH:KEY}`. */
const PROVIDER_REFERENCE = /\$\{[^}]*:[^}]*\}/
const SHELL_VARIABLE = /\$\{[A-Za-z_][\w.]*\}/
/** Such as `${NAME:-default}`, or the `$(NAME)` that Kubernetes leaves if NAME is undefined. */
const WHOLE_PLACEHOLDER = /^(\$\{.*\}|\$\([A-Za-z_][\w.-]*\))$/s
const SECURITY_SETTING = /^(ssl|sasl|secrets)\.|^super\.users$/

/**
 * Whether a security setting contains a placeholder. Taken literally, it would be a secret or a
 * principal that anyone can guess.
 */
export function hasPlaceholder({ name, type, noEffect }: Setting, value: string): boolean {
  if (noEffect !== undefined) return false
  if (type !== 'PASSWORD') {
    return SECURITY_SETTING.test(withoutPrefix(name)) && PROVIDER_REFERENCE.test(value)
  }
  const patterns = [PROVIDER_REFERENCE, SHELL_VARIABLE, WHOLE_PLACEHOLDER]
  return secretsIn(name, value).some((secret) => patterns.some((one) => one.test(secret)))
}

/** Returns the parts of a password setting that can be secrets. JAAS comments are omitted. */
function secretsIn(name: string, value: string): string[] {
  if (name.endsWith('sasl.jaas.config')) return jaasTexts(value) ?? [value]
  if (name !== 'sasl.first.users') return [value]
  const passwords = [...value.matchAll(/password\s*=\s*"?([^",\]]*)/g)]
  return [value, ...passwords.map((match) => match[1]!.trim())]
}

/** Returns a warning for a value that is valid but probably not what the user intended. */
export function warningFor({ name, type, validator }: Setting, value: string): string | undefined {
  if (validator === addressCounts) return unmatchableAddress(value)
  if (type === 'PASSWORD' || PATHS.has(name)) return undefined
  const text = value.trim()
  if (/^\$\{[^}]+\}$/.test(text)) return 'variables are not expanded; use a literal value'
  if (/^(["']).*\1$/.test(text)) return 'the quotes are part of the value; remove them'
  return /\s#/.test(text) ? 'a comment must be on its own line' : undefined
}

function mistakeInPath(path: string): string | undefined {
  const literally = 'this would be used literally, as a path relative to the working directory. '
  if (/^["'“”‘’]|["'“”‘’]$/.test(path)) return `${literally}Remove the quotes`
  if (/\s#/.test(path)) return `${literally}A comment must be on its own line`
  if (/^~/.test(path))
    return `${literally}Use the full path of the home directory, or ./~ for a directory named ~`
  if (/^file:/i.test(path)) return `${literally}Remove the file: prefix`
  if (/\$[{(]?\w|%\w+%|`/.test(path))
    return `${literally}Variables are not expanded; use the full path`
  if (/^[A-Za-z]:(?![\\/])/.test(path)) {
    return 'a backslash is an escape character in a properties file; use C:/data or C:\\\\data'
  }
  return undefined
}

/** Suggests what may be wrong with a value that failed validation. */
export function hintFor(value: string): string {
  if (/^(["']).*\1$/.test(value.trim())) return '; remove the quotes'
  if (/\s#/.test(value)) return '; a comment must be on its own line'
  if (/\$\{/.test(value)) return '; variables are not expanded'
  if (/^[\d_.]*\d ?[a-z]{1,3}$/i.test(value.trim())) return '; use a number without a unit'
  return ''
}
