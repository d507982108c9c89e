/**
 * Rejects security settings that cannot be enforced. A node that started anyway would be open while
 * its operator believed it to be secured.
 */
import { UserError } from '../base/errors.ts'
import type { AuthorizerOptions } from '../security/authorizer.ts'
import { isMechanism, MECHANISMS } from '../security/mechanisms.ts'
import { principalRules } from '../security/principal-rules.ts'
import { faultOfUrl } from '../security/tokens.ts'

/** The getters of `Settings` that these checks use. */
interface SettingValues {
  readonly statics: ReadonlyMap<string, string>
  isSet(name: string): boolean
  text(name: string): string
  optionalText(name: string): string | null
  boolean(name: string): boolean
  list(name: string): readonly string[]
}

const OF_ONE_LISTENER = /^listener\.name\.[^.]+\.(?=(ssl|sasl|connections\.max\.reauth)\.)/

/** Security settings for which a dynamic change would not take effect. */
const AT_START: ReadonlySet<string> = new Set([
  'sasl.enabled.mechanisms',
  'ssl.cipher.suites',
  'ssl.client.auth',
  'ssl.enabled.protocols',
  'ssl.principal.mapping.rules',
])

/** Whether a security setting needs a restart. Any `listener.name.X.` prefix is ignored. */
export const protectsFromStart = (name: string): boolean =>
  AT_START.has(name.replace(OF_ONE_LISTENER, ''))

/** The Kafka authorizer whose semantics Odradek implements. */
export const AUTHORIZER = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'

/** Returns the authorizer options, or undefined if authorization is disabled. Throws UserError. */
export function authorizerOptionsOf(
  settings: Pick<SettingValues, 'text' | 'boolean' | 'isSet'>,
): AuthorizerOptions | undefined {
  const name = settings.text('authorizer.class.name').trim()
  if (name === '') {
    const idle = ['super.users', 'allow.everyone.if.no.acl.found'].find((one) =>
      settings.isSet(one),
    )
    if (idle === undefined) return undefined
    throw new UserError(
      `${idle} has no effect while authorization is disabled; set ` +
        `authorizer.class.name=${AUTHORIZER}, or remove it`,
    )
  }
  if (name !== AUTHORIZER) {
    throw new UserError(`authorizer.class.name: Java classes cannot be loaded; use ${AUTHORIZER}`)
  }
  const users = settings.text('super.users').split(';')
  const superUsers = new Set(users.map((user) => user.trim()).filter((user) => user !== ''))
  const odd = [...superUsers].find((user) => !/^[^:]+:./.test(user))
  if (odd !== undefined) {
    throw new UserError(
      `super.users: invalid principal '${odd}'; use TYPE:NAME, such as User:${odd}`,
    )
  }
  return { superUsers, allowsWithoutAcl: settings.boolean('allow.everyone.if.no.acl.found') }
}

/** Validates security settings for the client listeners' `protocols`. Throws UserError. */
export function checkSecurity(
  settings: Pick<SettingValues, 'text' | 'optionalText' | 'list' | 'statics'>,
  protocols: ReadonlySet<string | undefined>,
): void {
  const used = [...protocols].filter((protocol) => protocol !== undefined)
  if (used.every((protocol) => protocol === 'PLAINTEXT')) return
  const ofOne = [...settings.statics.keys()].find((name) => OF_ONE_LISTENER.test(name))
  if (ofOne !== undefined) {
    const name = ofOne.replace(OF_ONE_LISTENER, '')
    throw new UserError(`${ofOne}: this setting cannot differ between listeners; use ${name}`)
  }
  if (used.some((protocol) => protocol.endsWith('SSL'))) checkTls(settings, used)
  if (used.some((protocol) => protocol.startsWith('SASL_'))) checkLogin(settings)
}

function checkTls(settings: Pick<SettingValues, 'text' | 'list'>, used: readonly string[]): void {
  principalRules(settings.text('ssl.principal.mapping.rules'))
  const asks = settings.text('ssl.client.auth')
  if (asks !== 'none' && !used.includes('SSL')) {
    throw new UserError(
      `ssl.client.auth=${asks} has no effect, because it applies only to SSL listeners and ` +
        'not to SASL_SSL. Set ssl.client.auth=none, or use SSL for a listener in ' +
        'listener.security.protocol.map',
    )
  }
  if (settings.list('ssl.cipher.suites').length > 0) {
    throw new UserError(
      'ssl.cipher.suites is not supported; remove it. To allow only strong cipher suites, ' +
        'set ssl.enabled.protocols=TLSv1.3',
    )
  }
  const versions = settings.list('ssl.enabled.protocols')
  const odd = versions.find((version) => version !== 'TLSv1.2' && version !== 'TLSv1.3')
  if (odd === undefined && versions.length > 0) return
  throw new UserError(
    'ssl.enabled.protocols must be TLSv1.3, TLSv1.2, or both separated by a comma',
  )
}

function checkLogin(settings: Pick<SettingValues, 'list' | 'optionalText'>): void {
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
  const fault = faultOfUrl(url ?? issuer)
  if (fault === undefined) return
  const which = url === null ? 'sasl.oauthbearer.expected.issuer' : setting
  throw new UserError(`${which} ${fault}; the keys that verify tokens are fetched from this URL`)
}
