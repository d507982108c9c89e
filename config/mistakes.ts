/**
 * Detects common configuration mistakes and explains how to fix them. A setting that is meant to
 * protect something is rejected if Odradek would not enforce it.
 */
import type { Setting } from './definition.ts'

/** Kafka settings that were removed with ZooKeeper or before Kafka 4.0, matched by prefix. */
const GONE: readonly (readonly [pattern: RegExp, why: string])[] = [
  [/^zookeeper\./, 'there is no ZooKeeper here, nor in Kafka 4: remove it'],
  [
    /^(inter\.broker\.protocol|log\.message\.format)\.version$/,
    'versions are agreed on by the nodes themselves, as in Kafka 4: remove it',
  ],
  [
    /^(host\.name|port|advertised\.(host\.name|port))$/,
    'write listeners=PLAINTEXT://HOST:PORT, and advertised.listeners for what clients connect to',
  ],
  [
    /^(password\.encoder\..*|reserved\.broker\.max\.id|broker\.id\.generation\.enable|control\.plane\.listener\.name)$/,
    'it ended with ZooKeeper, in Kafka 4 too: remove it',
  ],
  [
    /^log\.message\.timestamp\.difference\.max\.ms$/,
    'as in Kafka 4 there are log.message.timestamp.before.max.ms and ...after.max.ms in its place',
  ],
  [
    /^listener\.name\.[^.]+\.[^.]+\.sasl\./,
    'all listeners log in the users that the cluster keeps: remove it, and write sasl.enabled.mechanisms ' +
      'and sasl.first.users',
  ],
  [
    /^config\.providers\./,
    'values are read as they are written: remove it, and write the values out',
  ],
]

/**
 * Removed settings that are errors even in the environment, where unknown names are usually ignored
 * because other programs may use them.
 */
const MISSED = /^(zookeeper\.connect|advertised\.(host\.name|port))$/

/** Matches the variables that Kubernetes injects for a service named `odradek` or `kafka`. */
const OF_SERVICE = /_SERVICE_(HOST|PORT)(_|$)|_PORT_\d+_(TCP|UDP)(_|$)/

const CLASS_OF_JVM = 'classes of the JVM can not be loaded, and without it everything is allowed'

/** Protective settings that are not implemented, with the reason for rejecting each. */
const PROTECTIONS: Readonly<Record<string, string>> = {
  'create.topic.policy.class.name': CLASS_OF_JVM,
  'alter.config.policy.class.name': CLASS_OF_JVM,
  'client.quota.callback.class': CLASS_OF_JVM,
  'cordoned.log.dirs':
    'new replicas would go there all the same: take the directory out of log.dirs',
}

const PATHS: ReadonlySet<string> = new Set(['log.dir', 'log.dirs', 'metadata.log.dir'])

/** Explains why a setting name is unknown, if there is a known explanation. */
export function unknownNameReason(name: string): string | undefined {
  const gone = GONE.find(([pattern]) => pattern.test(name))
  if (gone !== undefined) return gone[1]
  if (!/^[\w-]+([._][\w-]+)+$/.test(name)) return 'a line is NAME=VALUE, such as node.id=1'
  const variable = /^(?:export\s+)?(?:KAFKA_CFG_|KAFKA_|ODRADEK_)([A-Z0-9_]+)$/.exec(name)
  if (variable === null) return undefined
  return `that is a name for the environment; in a file write ${settingName(variable[1]!)}`
}

/** Whether an unknown setting is too important to be ignored. */
export const isMissed = (name: string, value: string): boolean =>
  value.trim() !== '' && MISSED.test(name)

export const isOfService = (variable: string, value: string): boolean =>
  OF_SERVICE.test(variable) || /^(tcp|udp):\/\//.test(value)

/** Converts a variable name such as `LOG_RETENTION_MS` to `log.retention.ms`. */
export const settingName = (variable: string) => variable.toLowerCase().replaceAll('_', '.')

/** Explains why an otherwise valid value must be a mistake, or returns undefined. */
export function mistakeIn(name: string, value: string): string | undefined {
  const protection = PROTECTIONS[name]
  if (protection !== undefined && value.trim() !== '') {
    return `${protection}. Remove it if that is all right`
  }
  if (name === 'security.inter.broker.protocol' && value.trim().toUpperCase() !== 'PLAINTEXT') {
    return (
      'nodes talk over the controller listener: remove it, and write CONTROLLER:SSL in ' +
      'listener.security.protocol.map'
    )
  }
  if (!PATHS.has(name)) return undefined
  for (const path of value.split(',').map((one) => one.trim())) {
    const mistake = mistakeInPath(path)
    if (mistake !== undefined) return mistake
  }
  return undefined
}

/** Returns a warning for a value that is valid but probably not what the user intended. */
export function remarkOn({ name, type }: Setting, value: string): string | undefined {
  if (type === 'PASSWORD' || PATHS.has(name)) return undefined
  const text = value.trim()
  if (/^\$\{[^}]+\}$/.test(text)) return 'variables are not replaced: write the value out'
  if (/^(["']).*\1$/.test(text)) return 'the quotes are a part of it: leave them out'
  return /\s#/.test(text) ? 'a comment needs a line of its own' : undefined
}

function mistakeInPath(path: string): string | undefined {
  const literally = `it would be taken literally, for a folder below the working directory. `
  if (/^["'“”‘’]|["'“”‘’]$/.test(path))
    return `${literally}A file of settings has no quotes: leave them out`
  if (/\s#/.test(path)) return `${literally}A comment needs a line of its own`
  if (/^~/.test(path))
    return `${literally}Write the home directory in full, or ./~ for such a folder`
  if (/^file:/i.test(path)) return `${literally}Write the path alone`
  if (/\$[{(]?\w|%\w+%|`/.test(path))
    return `${literally}Variables are not replaced: write the path in full`
  if (/^[A-Za-z]:(?![\\/])/.test(path)) {
    return `a backslash means something else in such a file: write C:/data or C:\\\\data`
  }
  return undefined
}

/** Suggests what may be wrong with a value that failed validation. */
export function hintFor(value: string): string {
  if (/^(["']).*\1$/.test(value.trim())) return '; leave the quotes out'
  if (/\s#/.test(value)) return '; a comment needs a line of its own'
  if (/\$\{/.test(value)) return '; variables are not replaced'
  if (/^[\d_.]*\d ?[a-z]{1,3}$/i.test(value.trim())) return '; write the number without a unit'
  return ''
}
