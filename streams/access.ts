/** The connection settings of an application: bootstrap servers, TLS and SASL credentials. */
import { readFileSync } from 'node:fs'
import { UserError } from '../base/errors.ts'
import { realClock } from '../base/real/clock.ts'
import { RealNetwork } from '../base/real/network.ts'
import { realRandom } from '../base/real/random.ts'
import type { TlsTrust } from '../base/real/tls.ts'
import { awaitBrokers } from '../client/bootstrap.ts'
import { Cluster } from '../client/cluster.ts'
import type { SaslCredentials } from '../client/connection.ts'
import { clientIdentity } from '../security/client-identity.ts'
import { checkKeysUrl } from '../security/issuer-keys.ts'
import { KeyStoreError } from '../security/key-store.ts'
import { tokenSupplier } from '../security/token-source.ts'
import type { ConnectionOptions, Login, OAuthLogin, TlsOptions } from './connection-options.ts'
import { durationMs } from './duration.ts'

/** Contains only plain values, so that it can be passed to a worker thread. */
export interface Access {
  readonly clientId: string
  readonly bootstrap: readonly string[]
  readonly trust: TlsTrust | undefined
  readonly login: Required<Login> | OAuthLogin | undefined
  readonly connectTimeoutMs: number
}

const REQUEST_TIMEOUT_MS = 15_000
const CONNECT_TIMEOUT = '30s'
const ADDRESS = /^(\[[0-9a-fA-F:.]+(%[\w.-]+)?\]|[^\s:]+):\d{1,5}$/
const MECHANISMS: readonly Login['mechanism'][] = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN']

/**
 * Validates the connection options. Throws UserError, whose message never includes the password.
 */
export function accessOf(clientId: string, options: ConnectionOptions): Access {
  const { brokers, tls, sasl, login = sasl, connectTimeout = CONNECT_TIMEOUT } = options
  if (sasl !== undefined && login !== sasl) {
    throw new UserError('sasl and login are two names for the same option; use only sasl')
  }
  return {
    connectTimeoutMs: durationMs(connectTimeout),
    clientId,
    bootstrap: addressesOf(brokers),
    trust: trustOf(tls),
    login: login && (login.mechanism === 'OAUTHBEARER' ? oauthLoginOf(login) : loginOf(login)),
  }
}

export function clusterOf({ clientId, bootstrap, trust, login }: Access): Cluster {
  return new Cluster(
    { network: new RealNetwork({ trust }), clock: realClock },
    {
      bootstrap,
      clientId,
      timeoutMs: REQUEST_TIMEOUT_MS,
      login: login && clientLoginOf(login),
    },
  )
}

/**
 * Waits until a broker is up, or for the connect timeout. `onWaiting` receives a message for the
 * user if none is up yet. Failures are left for the first request to report.
 */
export async function untilBrokerIsUp(
  cluster: Cluster,
  { bootstrap, connectTimeoutMs }: Access,
  onWaiting: (message: string) => void,
): Promise<void> {
  await awaitBrokers(cluster, connectTimeoutMs, () => {
    const at = bootstrap.join(',')
    onWaiting(`no broker is reachable at ${at}; waiting up to ${connectTimeoutMs / 1000} s for one`)
  })
}

function clientLoginOf(login: Required<Login> | OAuthLogin): SaslCredentials {
  if (login.mechanism !== 'OAUTHBEARER') return { ...login, random: realRandom }
  const readText = (path: string) => readFileSync(path, 'utf8')
  const token = tokenSupplier(login, { clock: realClock, fetch, readText })
  return { mechanism: login.mechanism, token }
}

function addressesOf(brokers: string | readonly string[]): string[] {
  const given = typeof brokers === 'string' ? brokers.split(',') : brokers
  const addresses = given.map((one) => one.trim())
  const invalid = addresses.find((address) => !ADDRESS.test(address))
  if (invalid === undefined && addresses.length > 0) return addresses
  throw new UserError(
    `brokers must be a list of 'HOST:PORT' or '[IPV6]:PORT', not '${invalid ?? ''}'`,
  )
}

function trustOf(tls: ConnectionOptions['tls'] = false): TlsTrust | undefined {
  if (typeof tls === 'boolean')
    return tls ? { authorities: undefined, checksHost: true } : undefined
  const identity = identityOf(tls)
  const authorities = tls.ca === undefined && identity !== undefined ? undefined : String(tls.ca)
  if (authorities === undefined || authorities.includes('-----BEGIN ')) {
    return { authorities, checksHost: true, ...(identity && { identity }) }
  }
  throw new UserError("tls.ca must contain PEM certificates, as in { ca: readFileSync('ca.pem') }")
}

function identityOf({ cert, key, passphrase }: TlsOptions): TlsTrust['identity'] {
  if (cert === undefined && key === undefined) return undefined
  try {
    return clientIdentity({ chain: String(cert), key: String(key) }, passphrase)
  } catch (error) {
    if (!(error instanceof KeyStoreError)) throw error
    throw new UserError(`cannot use the pair of tls.cert and tls.key: ${error.message}`)
  }
}

function oauthLoginOf(login: OAuthLogin): OAuthLogin {
  const { mechanism } = login
  const isText = (value: unknown) => typeof value === 'string' && value !== ''
  if ('token' in login && isText(login.token)) return { mechanism, token: login.token }
  if ('tokenFile' in login && isText(login.tokenFile)) {
    return { mechanism, tokenFile: login.tokenFile }
  }
  if ('tokenEndpoint' in login && isText(login.clientId) && isText(login.clientSecret)) {
    const { tokenEndpoint, clientId, clientSecret, scope } = login
    const fault = checkKeysUrl(tokenEndpoint)
    if (fault !== undefined) throw new UserError(`sasl.tokenEndpoint ${fault}`)
    return { mechanism, tokenEndpoint, clientId, clientSecret, ...(scope && { scope }) }
  }
  throw new UserError(
    'OAUTHBEARER authentication requires a token, a tokenFile, or a tokenEndpoint with a ' +
      'clientId and a clientSecret',
  )
}

function loginOf({ user, password, mechanism = 'SCRAM-SHA-512' }: Login): Required<Login> {
  if (!user || !password) throw new UserError('sasl requires both a user and a password')
  if (MECHANISMS.includes(mechanism)) return { user, password, mechanism }
  const expected = [...MECHANISMS, 'OAUTHBEARER'].join(', ')
  throw new UserError(`sasl.mechanism must be one of ${expected}, not '${mechanism}'`)
}
