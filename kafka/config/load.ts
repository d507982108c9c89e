/**
 * Loads a node's settings. The order of precedence is flags, environment, file, profile, defaults.
 * An unknown name or invalid value fails startup with an error that gives its location and a fix.
 */
import { UserError } from '../../base/errors.ts'
import { nearestName } from '../../base/suggest.ts'
import { BROKER_SETTINGS } from './broker-settings.ts'
import { parseOverride } from './listener-overrides.ts'
import {
  hasPlaceholder,
  hintFor,
  isKubernetesServiceVariable,
  isRemoved,
  isUnsafeToIgnore,
  mistakeIn,
  settingName,
  unknownNameReason,
  warningFor,
} from './mistakes.ts'
import { Problems } from './problems.ts'
import { joinedProperties, parseProperties } from './properties.ts'
import { expectNoSecretIn, isSecretSetting, shownName, withoutUrlCredentials } from './secrets.ts'
import { brokerSetting, complaintOf, isPluginSetting, Settings } from './settings.ts'

export type Profile = 'dev' | 'test' | 'prod'

export interface SettingsSources {
  /** The contents of a properties file, and its path for use in messages. */
  readonly file?: { readonly path: string; readonly text: string }
  readonly environment?: Readonly<Record<string, string | undefined>>
  /** The parsed `--set key=value` flags. */
  readonly flags?: Readonly<Record<string, string>>
  readonly profile?: Profile
}

const FEW_PARTITIONS = '8'
/**
 * Variables for CLI commands. They are ignored, since a node may be started from the same shell.
 */
const CLI_VARIABLES: ReadonlySet<string> = new Set([
  'ODRADEK_BOOTSTRAP',
  'ODRADEK_COMMAND_CONFIG',
  'ODRADEK_LOG_LEVEL',
])

/** Returns a profile's settings. Explicit settings override them. */
export function profileSettings(profile: Profile): Readonly<Record<string, string>> {
  if (profile === 'prod') return {}
  return {
    'group.initial.rebalance.delay.ms': '0',
    'group.consumer.heartbeat.interval.ms': '500',
    'group.consumer.min.heartbeat.interval.ms': '500',
    'offsets.topic.num.partitions': FEW_PARTITIONS,
    'transaction.state.log.num.partitions': FEW_PARTITIONS,
    'share.coordinator.state.topic.num.partitions': FEW_PARTITIONS,
    'log.scrub.interval.ms': '10000',
  }
}

interface Given {
  readonly name: string
  readonly value: string
  /** The origin of the value, such as "line 3 of server.properties" or "the flag --set x". */
  readonly place: string
}

/** Merges and validates the settings from all sources. Throws UserError. */
export function loadSettings(sources: SettingsSources): Settings {
  const { text = '', path = '' } = sources.file ?? {}
  const joined = joinedProperties(text).filter(({ name }) => !isSecretSetting(name))
  // A stray backslash can join any line, such as a password, to a value that a message quotes.
  const withoutJoined = (message: string): string => {
    const found = joined.find(({ name }) => message.toLowerCase().includes(name.toLowerCase()))
    if (found === undefined) return message
    const subject = brokerSetting(found.name) === undefined ? 'the setting' : found.name
    return (
      `line ${found.line} of ${path}: ${subject} has a problem that is not shown, because a ` +
      'backslash joins the next line to it; remove the backslash or put the value on one line'
    )
  }
  const problems = new Problems()
  let settings: Settings | undefined
  problems.check(() => {
    settings = settingsOf(sources, withoutJoined, problems)
  })
  const messages = [...new Set([...problems.messages].map(withoutJoined))]
  if (messages.length === 0) return settings!
  if (messages.length > 1) messages.unshift(`the settings have ${messages.length} problems:`)
  throw new UserError(messages.join('\n  '))
}

function settingsOf(
  sources: SettingsSources,
  shown: (note: string) => string,
  problems: Problems,
): Settings {
  const { values, notes, rejected } = mergeSources(sources, problems)
  const nodeId = values.get('node.id') ?? values.get('broker.id')
  if (nodeId !== undefined) {
    values.set('node.id', nodeId)
    if (!values.has('broker.id')) values.set('broker.id', nodeId)
  }
  const origin = { notes, file: sources.file?.path, profile: sources.profile }
  const settings = new Settings(values, origin)
  const conflicts = new Problems()
  conflicts.check(() => notes.push(...settings.checkTogether(conflicts)))
  // A rejected setting has its default here, which may cause conflicts that the user does not have.
  for (const message of conflicts.messages) {
    const words = message.split(/[^\w.]+/)
    if (!rejected.some((name) => words.includes(name))) problems.add(message)
  }
  for (const [at, note] of notes.entries()) notes[at] = shown(note)
  return settings
}

interface Merged {
  /** The valid values. */
  readonly values: Map<string, string>
  readonly notes: string[]
  /** The settings whose values are invalid or whose names are misspelled. */
  readonly rejected: readonly string[]
}

function mergeSources(sources: SettingsSources, problems: Problems): Merged {
  const notes: string[] = []
  const given = [
    ...fromFile(sources.file),
    ...fromEnvironment(sources.environment ?? {}, notes),
    ...fromFlags(sources.flags ?? {}),
  ]
  notes.push(...repeatedIn(sources.file))
  const values = new Map<string, string>(Object.entries(profileSettings(sources.profile ?? 'prod')))
  const places = new Map<string, string>()
  const rejected: string[] = []
  for (const { name, value, place } of given) {
    // A file that is not text would have a problem on every line, so its first one is thrown.
    if (/\p{Cc}/u.test(name) && rejected.length === 0) check(name, value, place)
    const isValid = problems.check(() => {
      // The rest of a secret may follow a line with a mistake, so such text is not quoted.
      if (rejected.length > 0 && !isSettingLike(name, value)) {
        throw new UserError(`${place} is not a setting`)
      }
      const note = check(name, value, place)
      if (note !== undefined && !notes.includes(note)) notes.push(note)
    })
    if (!isValid) {
      rejected.push(brokerSetting(name)?.name ?? nearestSetting(name) ?? name)
      continue
    }
    // Listener names are not case-sensitive, and the rest of a valid name is in lower case.
    const key = parseOverride(name) === undefined ? name : name.toLowerCase()
    values.set(key, value.trim())
    places.set(key, place)
  }
  // Only final values are checked, so that the environment can replace a placeholder in the file.
  for (const [name, place] of places) {
    if (problems.check(() => checkLiteral(name, values.get(name)!, place))) continue
    values.delete(name)
    rejected.push(name)
  }
  return { values, notes, rejected }
}

function isSettingLike(name: string, value: string): boolean {
  const isKnown = brokerSetting(name) !== undefined || isPluginSetting(name) || isRemoved(name)
  return isKnown || (/^[a-z]+(\.[\w-]+)+$/.test(name) && value !== '')
}

/** The message omits the value, which may also contain real secrets. */
function checkLiteral(name: string, value: string, place: string): void {
  const setting = brokerSetting(name)
  // Without a listener prefix, `sasl.jaas.config` is ignored.
  if (setting === undefined || name === 'sasl.jaas.config') return
  if (!hasPlaceholder(setting, value)) return
  throw new UserError(
    `${place}: ${name} contains a \${...} or $(...) placeholder, but config providers are not ` +
      'supported and variables are not expanded; use the literal value, in the file or in the ' +
      'environment',
  )
}

function fromFile(file: SettingsSources['file']): Given[] {
  if (file === undefined) return []
  return parseProperties(file.text).map(({ name, value, line }, at, all) => {
    const place = `line ${line} of ${file.path}`
    const previous = all[at - 1]?.name ?? ''
    // A secret that continues on the next line without a backslash is taken for a name.
    if (isSecretSetting(previous) && !isSettingLike(name, value)) {
      const advice = `if it continues ${previous}, end the line before it with a backslash`
      throw new UserError(`${place} is not a setting; ${advice}`)
    }
    return { name, value, place }
  })
}

/** Warns about duplicate keys, since users may not expect the last one to win, as in Kafka. */
function repeatedIn(file: SettingsSources['file']): string[] {
  if (file === undefined) return []
  const lines = new Map<string, number[]>()
  for (const { name, line } of parseProperties(file.text)) {
    lines.set(name, [...(lines.get(name) ?? []), line])
  }
  return [...lines]
    .filter(([, places]) => places.length > 1)
    .map(([name, places]) => {
      return `${name} is set on lines ${places.join(', ')} of ${file.path}; the last value applies.`
    })
}

const fromFlags = (flags: Readonly<Record<string, string>>): Given[] =>
  Object.entries(flags).map(([name, value]) => ({ name, value, place: `--set ${shownName(name)}` }))

/** Reads variables such as `KAFKA_LOG_RETENTION_MS`. The `ODRADEK_` prefix takes precedence. */
function fromEnvironment(
  environment: Readonly<Record<string, string | undefined>>,
  notes: string[],
): Given[] {
  const found: Given[] = []
  // Container images use three prefixes. Later ones in this list override earlier ones.
  for (const prefix of ['KAFKA_CFG_', 'KAFKA_', 'ODRADEK_']) {
    for (const variable of Object.keys(environment).sort()) {
      const value = environment[variable]
      if (value === undefined || !/^[A-Z][A-Z0-9_]*$/.test(variable)) continue
      if (!variable.startsWith(prefix) || CLI_VARIABLES.has(variable)) continue
      if (isKubernetesServiceVariable(variable, value)) continue
      if (prefix === 'KAFKA_' && variable.startsWith('KAFKA_CFG_')) continue
      if (value.includes('-Djava.security.auth.login.config=')) {
        notes.push(
          `The JAAS file in ${variable} is not read, so its users cannot authenticate; define ` +
            'them in listener.name.NAME.plain.sasl.jaas.config.',
        )
        continue
      }
      const name = settingName(variable.slice(prefix.length))
      // Unknown KAFKA_ variables are not errors: other programs use them (KAFKA_HEAP_OPTS).
      const isOurs = prefix === 'ODRADEK_' || isUnsafeToIgnore(name, value)
      if (!isOurs && brokerSetting(name) === undefined) {
        notes.push(`The environment variable ${variable} matches no setting and is ignored.`)
        continue
      }
      found.push({ name, value, place: `the environment variable ${variable}` })
    }
  }
  // The Confluent and Apache images use CLUSTER_ID; Bitnami's uses KAFKA_KRAFT_CLUSTER_ID.
  const name = environment['CLUSTER_ID'] === undefined ? 'KAFKA_KRAFT_CLUSTER_ID' : 'CLUSTER_ID'
  const clusterId = environment[name]
  const isCluster = /^[A-Za-z0-9_-]{22}$/.test(clusterId ?? '')
  if (isCluster && !found.some(({ name }) => name === 'cluster.id')) {
    notes.push(`${name} is ignored; use ODRADEK_CLUSTER_ID to set the ID of a new cluster.`)
  }
  return found
}

/** Validates one setting and returns a note for the log, if there is one. Throws UserError. */
function check(name: string, value: string, place: string): string | undefined {
  expectNoSecretIn(name, value, place)
  const setting = brokerSetting(name)
  if (setting === undefined) {
    if (isPluginSetting(name)) return `${name} is a plugin setting and has no effect.`
    const reason = unknownNameReason(name)
    const more = reason === undefined ? suggestion(name) : `: ${reason}`
    throw new UserError(`${place}: unknown setting ${shownName(name)}${more}`)
  }
  if (setting.isDynamicOnly) {
    throw new UserError(`${place}: ${name} can only be set dynamically, not at startup`)
  }
  const complaint = complaintOf(setting, value)
  if (complaint !== undefined) {
    const rule = setting.validator?.describe() ?? setting.type.toLowerCase()
    if (value.trim() === '') {
      throw new UserError(`${place}: ${name} has no value; expected ${rule}`)
    }
    if (isSecretSetting(name)) throw new UserError(`${place}: ${name} is invalid; expected ${rule}`)
    const problem = withoutUrlCredentials(complaint.replace(/\.$/, ''))
    throw new UserError(`${place}: ${problem}; expected ${rule}${hintFor(value)}`)
  }
  const shown = isSecretSetting(name) ? name : `${name}=${withoutUrlCredentials(value.trim())}`
  const mistake = mistakeIn(setting.name, value)
  if (mistake !== undefined) throw new UserError(`${place}: ${shown}: ${mistake}`)
  const remark = warningFor(setting, value)
  if (remark !== undefined) return `${place}: ${shown}: ${remark}.`
  if (setting.noEffect === undefined) return undefined
  return `${name} is accepted but has no effect: ${setting.noEffect}`
}

function nearestSetting(name: string): string | undefined {
  const names = BROKER_SETTINGS.map((setting) => setting.name)
  return nearestName(settingName(name), names)
}

function suggestion(name: string): string {
  const nearest = nearestSetting(name)
  return nearest === undefined ? '' : `; did you mean ${nearest}?`
}
