/** The connection settings of an application: bootstrap servers, TLS and SASL credentials. */
import { UserError } from '../base/errors.ts'
import { realClock } from '../base/real/clock.ts'
import { RealNetwork } from '../base/real/network.ts'
import { realRandom } from '../base/real/random.ts'
import type { TlsTrust } from '../base/real/tls.ts'
import { Cluster } from '../kafka/client/cluster.ts'
import type { Login, StartOptions } from './app.ts'

/** Contains only plain values, so that it can be passed to a worker thread. */
export interface Access {
  readonly clientId: string
  readonly bootstrap: readonly string[]
  readonly trust: TlsTrust | undefined
  readonly login: Required<Login> | undefined
}

const REQUEST_TIMEOUT_MS = 15_000
const ADDRESS = /^(\[[0-9a-fA-F:]+\]|[^\s:]+):\d{1,5}$/
const MECHANISMS: readonly Login['mechanism'][] = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN']

/**
 * Validates the connection options. Throws UserError, whose message never includes the password.
 */
export function accessOf(clientId: string, { brokers, tls, login }: StartOptions): Access {
  return {
    clientId,
    bootstrap: addressesOf(brokers),
    trust: trustOf(tls),
    login: login && loginOf(login),
  }
}

export function clusterOf({ clientId, bootstrap, trust, login }: Access): Cluster {
  return new Cluster(
    { network: new RealNetwork({ trust }), clock: realClock },
    {
      bootstrap,
      clientId,
      timeoutMs: REQUEST_TIMEOUT_MS,
      login: login && { ...login, random: realRandom },
    },
  )
}

function addressesOf(brokers: string | readonly string[]): string[] {
  const given = typeof brokers === 'string' ? brokers.split(',') : brokers
  const addresses = given.map((one) => one.trim())
  const invalid = addresses.find((address) => !ADDRESS.test(address))
  if (invalid === undefined && addresses.length > 0) return addresses
  throw new UserError(`brokers must be a list of 'HOST:PORT', not '${invalid ?? ''}'`)
}

function trustOf(tls: StartOptions['tls'] = false): TlsTrust | undefined {
  if (typeof tls === 'boolean')
    return tls ? { authorities: undefined, checksHost: true } : undefined
  const authorities = String(tls.ca)
  if (authorities.includes('-----BEGIN ')) return { authorities, checksHost: true }
  throw new UserError("tls.ca must contain PEM certificates, as in { ca: readFileSync('ca.pem') }")
}

function loginOf({ user, password, mechanism = 'SCRAM-SHA-512' }: Login): Required<Login> {
  if (!user || !password) throw new UserError('login requires both a user and a password')
  if (MECHANISMS.includes(mechanism)) return { user, password, mechanism }
  const expected = MECHANISMS.join(', ')
  throw new UserError(`login.mechanism must be one of ${expected}, not '${mechanism}'`)
}
