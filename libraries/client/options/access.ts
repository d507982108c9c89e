/** The connection settings of an application: bootstrap servers, TLS and SASL credentials. */
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { realClock } from '../../../base/real/clock.ts'
import { RealNetwork } from '../../../base/real/network.ts'
import { realRandom } from '../../../base/real/random.ts'
import type { TlsTrust } from '../../../base/real/tls-trust.ts'
import { checkKeysUrl } from '../../../base/security/issuer-keys.ts'
import { tokenSupplier } from '../../../base/security/token-source.ts'
import { awaitBrokers } from '../bootstrap.ts'
import { Cluster } from '../cluster.ts'
import type { SaslCredentials } from '../connection.ts'
import { persist } from '../retry.ts'
import { type ClientConfig, readConfigFile, textOf } from './config-file.ts'
import type { ConnectionOptions, Login, OAuthLogin } from './connection-options.ts'
import { durationMs } from './duration.ts'
import { FilePassword } from './file-password.ts'
import { trustOf } from './tls.ts'
import { text } from './values.ts'

type CheckedLogin = { [K in keyof Login]-?: NonNullable<Login[K]> }

/** A worker thread can receive it, apart from a token function and `checkServerIdentity`. */
export interface Access {
  readonly clientId: string
  readonly bootstrap: readonly string[]
  readonly trust: TlsTrust | undefined
  readonly login: CheckedLogin | OAuthLogin | undefined
  /** `configFile`, if the credentials come from it. */
  readonly loginFile?: string | undefined
  readonly connectTimeoutMs: number
}

const REQUEST_TIMEOUT_MS = 15_000
const TOKEN_MS_MIN = 1000
const CONNECT_TIMEOUT = '30s'
const ADDRESS = /^(\[[0-9a-fA-F:.]+(%[\w.-]+)?\]|[^\s:]+):\d{1,5}$/
const MECHANISMS: readonly Login['mechanism'][] = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN']
const PASSWORD_OPTIONS: OptionNames<Login> = {
  user: true,
  password: true,
  mechanism: true,
  delegationToken: true,
}
const OAUTH_OPTIONS = {
  mechanism: true,
  extensions: true,
  token: true,
  tokenFile: true,
  tokenEndpoint: true,
  clientId: true,
  clientSecret: true,
  scope: true,
}

/**
 * Validates the connection options. Throws UserError, whose message never includes the password.
 */
export function accessOf(clientId: string, options: ConnectionOptions): Access {
  const { configFile, tls, connectTimeout = CONNECT_TIMEOUT } = options
  const config = configFile === undefined ? {} : readConfigFile(text('configFile', configFile))
  const { brokers = config.brokers, sasl = saslOf(config) } = options
  if (brokers === undefined) {
    const other = configFile ? `bootstrap.servers in ${configFile}` : 'the option configFile'
    throw new UserError(
      `the option brokers is required, as in { brokers: 'localhost:9092' }, or ${other}`,
    )
  }
  return {
    connectTimeoutMs: durationMs(connectTimeout),
    clientId,
    bootstrap: addressesOf(brokers),
    trust: tls === undefined ? config.trust : trustOf(tls),
    login: sasl && (sasl.mechanism === 'OAUTHBEARER' ? oauthLoginOf(sasl) : loginOf(sasl)),
    loginFile: options.sasl === undefined ? configFile : undefined,
  }
}

function saslOf({ login }: ClientConfig): ConnectionOptions['sasl'] {
  if (login?.mechanism !== 'OAUTHBEARER') return login
  const { source, ...rest } = login
  if ('tokenFile' in source) return { ...rest, ...source }
  const { scope, ...credentials } = source
  return { ...rest, ...credentials, ...(scope && { scope }) }
}

/** A token function gets no longer than the connect timeout or `deliveryTimeoutMs`. */
export function clusterOf(access: Access, deliveryTimeoutMs = Infinity): Cluster {
  const { clientId, bootstrap, trust, login, connectTimeoutMs } = access
  const tokenMs = Math.max(TOKEN_MS_MIN, Math.min(connectTimeoutMs, deliveryTimeoutMs))
  return new Cluster(
    { network: new RealNetwork({ trust }), clock: realClock },
    {
      bootstrap,
      clientId,
      timeoutMs: REQUEST_TIMEOUT_MS,
      login: login && clientLoginOf(login, tokenMs, access.loginFile),
    },
  )
}

/**
 * Waits for a broker and runs `prepare`, again after each temporary error. Both together get the
 * connect timeout. `onWaiting` receives a message for the user if no broker is up yet.
 */
export async function startUp<T>(
  cluster: Cluster,
  { bootstrap, connectTimeoutMs }: Access,
  onWaiting: (message: string) => void,
  prepare: () => Promise<T>,
): Promise<T> {
  const deadlineMs = cluster.clock.monotonicMs() + connectTimeoutMs
  await awaitBrokers(cluster, connectTimeoutMs, () => {
    const at = bootstrap.join(',')
    onWaiting(`no broker is reachable at ${at}; waiting up to ${connectTimeoutMs / 1000} s for one`)
  })
  return persist(cluster, deadlineMs, prepare)
}

function clientLoginOf(
  login: CheckedLogin | OAuthLogin,
  timeoutMs: number,
  path: string | undefined,
): SaslCredentials {
  if (login.mechanism !== 'OAUTHBEARER') {
    const { delegationToken: isToken, ...rest } = login
    const file = path === undefined ? undefined : new FilePassword(path, login)
    return { ...rest, isToken, random: realRandom, file }
  }
  const token = tokenSupplier(login, { clock: realClock, fetch, readText: textOf, timeoutMs })
  return { mechanism: login.mechanism, token, extensions: login.extensions }
}

function addressesOf(brokers: string | readonly string[]): string[] {
  const given = Array.isArray(brokers) ? brokers : String(brokers).split(',')
  const addresses = given.map((one) => String(one).trim())
  const invalid = addresses.find((address) => !ADDRESS.test(address))
  if (invalid === undefined && addresses.length > 0) return addresses
  throw new UserError(
    `brokers must be a list of 'HOST:PORT' or '[IPV6]:PORT', not '${invalid ?? ''}'`,
  )
}

function oauthLoginOf(login: OAuthLogin): OAuthLogin {
  checkOptionNames('sasl', login, OAUTH_OPTIONS)
  const common = { mechanism: login.mechanism, extensions: extensionsOf(login) }
  const isText = (value: unknown) => typeof value === 'string' && value !== ''
  if ('token' in login && (isText(login.token) || typeof login.token === 'function')) {
    return { ...common, token: login.token }
  }
  if ('tokenFile' in login && isText(login.tokenFile)) {
    return { ...common, tokenFile: login.tokenFile }
  }
  if ('tokenEndpoint' in login && isText(login.clientId) && isText(login.clientSecret)) {
    const { tokenEndpoint, clientId, clientSecret, scope } = login
    const fault = checkKeysUrl(tokenEndpoint)
    if (fault !== undefined) throw new UserError(`sasl.tokenEndpoint ${fault}`)
    return { ...common, tokenEndpoint, clientId, clientSecret, ...(scope && { scope }) }
  }
  throw new UserError(
    'OAUTHBEARER authentication requires a token, a tokenFile, or a tokenEndpoint with a ' +
      'clientId and a clientSecret',
  )
}

/** RFC 7628, 3.1. */
function extensionsOf({ extensions = {} }: OAuthLogin): Record<string, string> {
  for (const [name, value] of Object.entries(extensions)) {
    const isValue = typeof value === 'string' && /^[\x20-\x7e\t\r\n]+$/.test(value)
    if (isValue && /^[a-z]+$/i.test(name) && name !== 'auth') continue
    throw new UserError(
      `invalid SASL extension ${name}; a name has only letters and is not 'auth', and a value is ` +
        'printable ASCII',
    )
  }
  return { ...extensions }
}

function loginOf(login: Login): CheckedLogin {
  checkOptionNames('sasl', login, PASSWORD_OPTIONS)
  const { user, password, mechanism = 'SCRAM-SHA-512', delegationToken = false } = login
  if (!user || !password) throw new UserError('sasl requires both a user and a password')
  if (typeof user !== 'string' || typeof password !== 'string')
    throw new UserError('sasl.user and sasl.password must be strings')
  if (delegationToken && mechanism === 'PLAIN') {
    throw new UserError('sasl.delegationToken requires a SCRAM mechanism')
  }
  if (MECHANISMS.includes(mechanism)) return { user, password, mechanism, delegationToken }
  const expected = [...MECHANISMS, 'OAUTHBEARER'].join(', ')
  throw new UserError(`sasl.mechanism must be one of ${expected}, not '${mechanism}'`)
}
