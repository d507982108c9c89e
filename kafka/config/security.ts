/**
 * Rejects security settings that cannot be enforced. A node that started anyway would be open while
 * its operator believed it to be secured.
 */
import { UserError } from '../../base/errors.ts'
import { checkKeysUrl, isFileUrl } from '../../base/security/issuer-keys.ts'
import { parseJaas } from '../../base/security/jaas.ts'
import { isMechanism, MECHANISMS } from '../../base/security/mechanisms.ts'
import { principalRules } from '../../base/security/principal-rules.ts'
import { firstUsersOf } from './first-users.ts'
import {
  ALTERNATIVE_SOURCES,
  CONNECTION_LIMITS,
  type ListenerOverride,
  overrideName,
  parseOverride,
  withoutPrefix,
} from './listener-overrides.ts'
import type { Problems } from './problems.ts'

/** The getters of `Settings` that these checks use. */
interface SettingValues {
  readonly statics: ReadonlyMap<string, string>
  isSet(name: string): boolean
  text(name: string): string
  optionalText(name: string): string | null
  boolean(name: string): boolean
  list(name: string): readonly string[]
  forListener(listener: string, mechanism?: string): SettingValues
}

/** A listener of this node. */
export interface SecuredListener {
  readonly name: string
  readonly protocol: string
  readonly isController: boolean
}

const REAUTH = 'connections.max.reauth.ms'
const PROTOCOLS = 'ssl.enabled.protocols'
const TLS_VERSIONS: readonly string[] = ['TLSv1.2', 'TLSv1.3']
const OBSOLETE_VERSIONS: readonly string[] = ['TLSv1.1', 'TLSv1', 'SSLv3', 'SSLv2', 'SSLv2Hello']
const JAAS = 'sasl.jaas.config'
const CLIENT_AUTH = 'ssl.client.auth'
const PLAIN_MODULE = 'org.apache.kafka.common.security.plain.PlainLoginModule'
const KAFKA_SECURITY = 'org.apache.kafka.common.security'

/** Settings that name a Java class, with the classes whose behaviour is built in. */
const BUILT_IN_CLASSES: Readonly<Record<string, readonly string[]>> = {
  'principal.builder.class': [`${KAFKA_SECURITY}.authenticator.DefaultKafkaPrincipalBuilder`],
  'ssl.engine.factory.class': [`${KAFKA_SECURITY}.ssl.DefaultSslEngineFactory`],
  'sasl.oauthbearer.jwt.validator.class': [
    `${KAFKA_SECURITY}.oauthbearer.DefaultJwtValidator`,
    `${KAFKA_SECURITY}.oauthbearer.BrokerJwtValidator`,
  ],
  'sasl.server.callback.handler.class': [
    `${KAFKA_SECURITY}.plain.internals.PlainServerCallbackHandler`,
    `${KAFKA_SECURITY}.scram.internals.ScramServerCallbackHandler`,
    `${KAFKA_SECURITY}.oauthbearer.OAuthBearerValidatorCallbackHandler`,
    `${KAFKA_SECURITY}.oauthbearer.secured.OAuthBearerValidatorCallbackHandler`,
  ],
}

/** Whether a setting, given without a prefix, configures the security of a listener. */
const isListenerSecurity = (setting: string): boolean =>
  /^(ssl|sasl)\./.test(setting) || setting === REAUTH || setting === 'principal.builder.class'

/** Whether a setting configures listeners or their security, which a node reads only at startup. */
export function isReadAtStartup(name: string): boolean {
  const setting = withoutPrefix(name)
  if (setting === 'listeners' || setting === 'listener.security.protocol.map') return true
  return isListenerSecurity(setting)
}

/** Explains why a dynamic value would not take effect, or returns undefined if it would. */
export function whyNotDynamic(
  name: string,
  settings: Pick<SettingValues, 'list'>,
): string | undefined {
  if (/^ssl\.(key|trust)store\./.test(withoutPrefix(name))) {
    return 'replace the contents of the configured file, which the node reloads within ten seconds'
  }
  if (isReadAtStartup(name)) return 'change it in the configuration file and restart the node'
  const override = parseOverride(name)
  if (override === undefined) return undefined
  const { listener, setting } = override
  if (!CONNECTION_LIMITS.includes(setting)) return 'it cannot be set for a single listener'
  if (settings.list('controller.listener.names').some((one) => one.toUpperCase() === listener)) {
    return 'connection limits apply only to client listeners'
  }
  const expected = overrideName(listener, setting)
  return name === expected ? undefined : `use ${expected}`
}

/** The Kafka authorizer whose semantics Odradek implements. */
export const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'

/** Returns the principals in `super.users`. */
export function superUsersIn(settings: Pick<SettingValues, 'text'>): string[] {
  const users = settings.text('super.users').split(';')
  return users.map((user) => user.trim()).filter((user) => user !== '')
}

/** `isPlaintext` is true if no listener has any security. */
function checkAuthorizer(settings: SettingValues, isPlaintext: boolean): void {
  const name = settings.text('authorizer.class.name').trim()
  if (name !== '' && name !== AUTHORIZER) {
    throw new UserError(`authorizer.class.name: Java classes cannot be loaded; use ${AUTHORIZER}`)
  }
  const idle = ['super.users', 'allow.everyone.if.no.acl.found'].find((one) => settings.isSet(one))
  if (name === '' && isPlaintext && idle !== undefined) {
    throw new UserError(
      `${idle} has no effect while authorization is disabled; set ` +
        `authorizer.class.name=${AUTHORIZER}, or remove it`,
    )
  }
  const odd = superUsersIn(settings).find((user) => !/^[^:]+:./.test(user))
  if (odd !== undefined) {
    throw new UserError(
      `super.users: invalid principal '${odd}'; use TYPE:NAME, such as User:${odd}`,
    )
  }
}

/**
 * Validates the security settings of each listener. `knownNames` includes listeners that only other
 * nodes have. Returns notes about the settings that do not apply to this node.
 */
export function checkSecurity(
  settings: SettingValues,
  listeners: readonly SecuredListener[],
  knownNames: ReadonlySet<string>,
  problems: Problems,
): string[] {
  const secured = listeners.filter(({ protocol }) => protocol !== 'PLAINTEXT')
  const notes: string[] = []
  problems.check(() => checkAuthorizer(settings, secured.length === 0))
  problems.check(() => firstUsersOf(settings))
  for (const [name, value] of settings.statics) {
    const override = parseOverride(name)
    if (secured.length > 0) {
      problems.check(() => checkClass(name, value))
      if (override !== undefined) problems.check(() => checkOverride(name, override, knownNames))
    }
    const listener = listeners.find((one) => one.name === override?.listener)
    const reason = override && whyIgnored(override, listener)
    if (reason !== undefined) notes.push(`${name} has no effect: ${reason}.`)
  }
  if (settings.isSet(JAAS)) {
    const example = `listener.name.NAME.plain.${JAAS}`
    notes.push(`${JAAS} has no effect without a prefix, as in Kafka; use ${example}.`)
  }
  problems.check(() => checkBetweenNodes(settings, secured))
  problems.check(() => checkClientAuth(settings, secured))
  for (const listener of secured) notes.push(...checkListener(settings, listener, problems))
  return notes
}

/**
 * Returns the passwords by user name from a listener's JAAS configuration for PLAIN, or undefined
 * if it defines no users. Throws UserError.
 */
export function plainUsersOf(
  settings: Pick<SettingValues, 'statics'>,
  listener: string,
): ReadonlyMap<string, string> | undefined {
  const name = overrideName(listener, JAAS, 'PLAIN')
  const text = settings.statics.get(name)
  if (text === undefined) return undefined
  const { module, options } = parseJaas(name, text)
  if (module !== PLAIN_MODULE) {
    throw new UserError(`${name}: Java classes cannot be loaded; use ${PLAIN_MODULE}`)
  }
  const users = new Map<string, string>()
  for (const [option, password] of options) {
    if (option.startsWith('user_')) users.set(option.slice('user_'.length), password)
  }
  return users.size === 0 ? undefined : users
}

function checkClass(name: string, value: string): void {
  const builtIn = BUILT_IN_CLASSES[withoutPrefix(name)]
  if (builtIn === undefined || value === '' || builtIn.includes(value)) return
  throw new UserError(
    `${name}: Java classes cannot be loaded, so the checks of ${value} would not be enforced; ` +
      'remove this setting to start without them',
  )
}

/** Rejects a security override that is misspelled, or that could not apply to any listener. */
function checkOverride(
  name: string,
  { listener, mechanism, setting }: ListenerOverride,
  knownNames: ReadonlySet<string>,
): void {
  if (!isListenerSecurity(setting)) return
  if (!knownNames.has(listener)) {
    throw new UserError(
      `${name}: there is no listener ${listener} in listeners or listener.security.protocol.map`,
    )
  }
  if (setting === 'ssl.links.optional' || setting === 'sasl.first.users') {
    throw new UserError(`${name}: this setting cannot differ between listeners; use ${setting}`)
  }
  if (setting === JAAS && mechanism === undefined) {
    const example = overrideName(listener, JAAS, 'PLAIN')
    throw new UserError(`${name}: the name must include the mechanism, as in ${example}`)
  }
  const isOfListener =
    setting.startsWith('ssl.') ||
    setting === 'sasl.enabled.mechanisms' ||
    (setting.startsWith('sasl.oauthbearer.') && mechanism !== 'OAUTHBEARER')
  if (mechanism !== undefined && isOfListener) {
    const expected = overrideName(listener, setting)
    throw new UserError(`${name}: this setting does not depend on ${mechanism}; use ${expected}`)
  }
}

/** Explains why an override does not apply to `listener`, or returns undefined if it does. */
function whyIgnored(
  { listener: name, mechanism, setting }: ListenerOverride,
  listener: SecuredListener | undefined,
): string | undefined {
  if (listener === undefined) return `this node has no listener ${name}`
  const { protocol, isController } = listener
  if (CONNECTION_LIMITS.includes(setting) && mechanism === undefined) {
    return isController ? 'connection limits apply only to client listeners' : undefined
  }
  if (!isListenerSecurity(setting)) return 'it cannot be set for a single listener'
  const isTls = setting.startsWith('ssl.')
  if (!protocol.includes(isTls ? 'SSL' : 'SASL')) return `the listener uses ${protocol}`
  if (isController && !/^ssl\.(key|truststore|enabled\.protocols)/.test(setting)) {
    return 'it applies only to client listeners, and nodes always use mutual TLS'
  }
  return undefined
}

function checkBetweenNodes(settings: SettingValues, secured: readonly SecuredListener[]): void {
  const protocol = settings.text('security.inter.broker.protocol')
  if (protocol === 'PLAINTEXT' || secured.some(({ isController }) => isController)) return
  throw new UserError(
    `security.inter.broker.protocol=${protocol}: traffic between nodes uses the controller ` +
      'listener; add CONTROLLER:SSL to listener.security.protocol.map, or remove this setting',
  )
}

/** As in Kafka, `ssl.client.auth` applies to a SASL_SSL listener only with a prefix (KIP-684). */
function checkClientAuth(settings: SettingValues, secured: readonly SecuredListener[]): void {
  const demand = settings.text(CLIENT_AUTH)
  if (demand === 'none' || secured.some(({ protocol }) => protocol === 'SSL')) return
  const missed = secured.find(({ name, protocol }) => {
    return protocol === 'SASL_SSL' && !settings.isSet(overrideName(name, CLIENT_AUTH))
  })
  if (missed === undefined) return
  throw new UserError(
    `${CLIENT_AUTH}=${demand} has no effect, because it applies only to SSL listeners and not ` +
      `to SASL_SSL. Remove it, or set ${overrideName(missed.name, CLIENT_AUTH)}=${demand}`,
  )
}

/** Returns notes about the listener's settings. */
function checkListener(
  all: SettingValues,
  listener: SecuredListener,
  problems: Problems,
): string[] {
  const { name, protocol, isController } = listener
  const settings = all.forListener(name)
  const check = (run: () => unknown) => problems.check(run, `listener ${name}: `)
  if (protocol.startsWith('SASL_')) {
    check(() => checkSasl(all.forListener(name, 'OAUTHBEARER')))
    if (settings.list('sasl.enabled.mechanisms').includes('PLAIN'))
      check(() => plainUsersOf(all, name))
  }
  if (!protocol.endsWith('SSL')) return []
  if (!isController || all.isSet(overrideName(name, 'ssl.cipher.suites'))) {
    check(() => principalRules(settings.text('ssl.principal.mapping.rules')))
    check(() => checkCiphers(settings))
  }
  const notes = ALTERNATIVE_SOURCES.flatMap(([[location], inline]) =>
    inline
      .filter((one) => settings.isSet(location!) && settings.isSet(one))
      .map((one) => `${one} has no effect on listener ${name}, because ${location} is set.`),
  )
  check(() => notes.push(...checkVersions(settings, name)))
  const ownAuth = overrideName(name, CLIENT_AUTH)
  if (protocol === 'SASL_SSL' && all.text(CLIENT_AUTH) !== 'none' && !all.isSet(ownAuth)) {
    notes.push(`${CLIENT_AUTH} has no effect on SASL_SSL listener ${name}; use ${ownAuth}.`)
  }
  return notes
}

function checkCiphers(settings: Pick<SettingValues, 'list'>): void {
  if (settings.list('ssl.cipher.suites').length > 0) {
    throw new UserError(
      'ssl.cipher.suites is not supported; remove it. To allow only strong cipher suites, ' +
        'set ssl.enabled.protocols=TLSv1.3',
    )
  }
}

/** Obsolete versions stay disabled, as they do in a current JVM. Returns a note about them. */
function checkVersions(settings: Pick<SettingValues, 'list'>, listener: string): string[] {
  const versions = settings.list(PROTOCOLS)
  const obsolete = versions.filter((version) => OBSOLETE_VERSIONS.includes(version))
  const enabled = versions.filter((version) => TLS_VERSIONS.includes(version))
  if (enabled.length === 0 || enabled.length + obsolete.length < versions.length) {
    throw new UserError(`${PROTOCOLS} must be TLSv1.3, TLSv1.2, or both separated by a comma`)
  }
  if (obsolete.length === 0) return []
  return [`${PROTOCOLS}: listener ${listener} does not enable the obsolete ${obsolete.join(', ')}.`]
}

function checkSasl(settings: Pick<SettingValues, 'list' | 'optionalText'>): void {
  const names = settings.list('sasl.enabled.mechanisms')
  const odd = names.find((name) => !isMechanism(name))
  if (odd !== undefined || names.length === 0) {
    throw new UserError(
      `sasl.enabled.mechanisms is ${odd ?? 'empty'}, but the supported mechanisms are ` +
        `${MECHANISMS.join(', ')}; for example, set sasl.enabled.mechanisms=SCRAM-SHA-512`,
    )
  }
  if (names.includes('OAUTHBEARER')) checkTokens(settings)
}

/** Requires an issuer and an audience, or tokens issued for other services would be accepted. */
function checkTokens(settings: Pick<SettingValues, 'list' | 'optionalText'>): void {
  const issuer = settings.optionalText('sasl.oauthbearer.expected.issuer')
  if (issuer === null || settings.list('sasl.oauthbearer.expected.audience').length === 0) {
    const name = issuer === null ? 'issuer' : 'audience'
    throw new UserError(
      `sasl.oauthbearer.expected.${name} is missing; OAUTHBEARER requires both the expected ` +
        'issuer and the expected audience of tokens',
    )
  }
  const setting = 'sasl.oauthbearer.jwks.endpoint.url'
  const url = settings.optionalText(setting)
  if (url !== null && isFileUrl(url)) return
  const fault = checkKeysUrl(url ?? issuer)
  if (fault === undefined) return
  const which = url === null ? 'sasl.oauthbearer.expected.issuer' : setting
  throw new UserError(`${which} ${fault}; the keys that verify tokens are fetched from this URL`)
}
