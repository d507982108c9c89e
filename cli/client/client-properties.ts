/**
 * Reads the TLS and SASL settings of a command from a Kafka client properties file, the same file
 * that Kafka's tools accept with --command-config.
 */
import { readFileSync } from 'node:fs'
import { UserError } from '../../base/errors.ts'
import type { Network } from '../../base/network.ts'
import { RealNetwork, realNetwork } from '../../base/real/network.ts'
import { realRandom } from '../../base/real/random.ts'
import { parseProperties } from '../../config/properties.ts'
import type { Login } from '../../kafka/client/connection.ts'
import { isPasswordMechanism, PASSWORD_MECHANISMS } from '../../security/mechanisms.ts'

export interface Access {
  readonly network: Network
  readonly login: Login | undefined
}

const PROTOCOLS: readonly string[] = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
const USAGE = 2

/** Loads the file. Throws UserError, whose message never includes a password. */
export function accessOf(file: string | undefined): Access {
  if (file === undefined) return { network: realNetwork, login: undefined }
  const settings = new Map(parseProperties(textOf(file)).map(({ name, value }) => [name, value]))
  const protocol = (settings.get('security.protocol') ?? 'PLAINTEXT').trim().toUpperCase()
  if (!PROTOCOLS.includes(protocol)) {
    const expected = PROTOCOLS.join(', ')
    throw new UserError(`${file}: security.protocol must be one of ${expected}`, USAGE)
  }
  return {
    network: protocol.endsWith('SSL') ? encrypted(file, settings) : realNetwork,
    login: protocol.startsWith('SASL_') ? loginIn(file, settings) : undefined,
  }
}

function encrypted(file: string, settings: ReadonlyMap<string, string>): Network {
  if (settings.has('ssl.keystore.location') || settings.has('ssl.keystore.key')) {
    const message = 'the CLI does not support client certificates; remove ssl.keystore.*'
    throw new UserError(`${file}: ${message}`, USAGE)
  }
  const location = settings.get('ssl.truststore.location')
  if (location !== undefined && settings.get('ssl.truststore.type')?.toUpperCase() !== 'PEM') {
    const hint = 'set ssl.truststore.type=PEM and use a PEM file of CA certificates'
    throw new UserError(`${file}: only PEM truststores are supported; ${hint}`, USAGE)
  }
  const given = settings.get('ssl.truststore.certificates')
  const authorities = location === undefined ? given : textOf(location)
  const checksHost = settings.get('ssl.endpoint.identification.algorithm')?.trim() !== ''
  return new RealNetwork({ trust: { authorities, checksHost } })
}

function loginIn(file: string, settings: ReadonlyMap<string, string>): Login {
  const mechanism = settings.get('sasl.mechanism')?.trim() ?? ''
  if (!isPasswordMechanism(mechanism)) {
    throw new UserError(
      `${file}: sasl.mechanism must be one of ${PASSWORD_MECHANISMS.join(', ')}`,
      USAGE,
    )
  }
  const jaas = settings.get('sasl.jaas.config') ?? ''
  const user = optionIn(jaas, 'username')
  const password = optionIn(jaas, 'password')
  if (user === undefined || password === undefined) {
    const example = 'sasl.jaas.config=MODULE required username="NAME" password="PASSWORD";'
    throw new UserError(`${file}: no username and password found; set ${example}`, USAGE)
  }
  return { mechanism, user, password, random: realRandom }
}

/** Reads a `name="value"` option from a JAAS configuration, in which a backslash is an escape. */
function optionIn(jaas: string, name: string): string | undefined {
  const match = new RegExp(`\\s${name}\\s*=\\s*(?:"((?:[^"\\\\]|\\\\.)*)"|([^\\s;"]+))`).exec(jaas)
  return match?.[1]?.replace(/\\(.)/g, '$1') ?? match?.[2]
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8')
  } catch (error) {
    const reason = error instanceof Error ? error.message : String(error)
    throw new UserError(`cannot read ${path}: ${reason}`, USAGE, { cause: error })
  }
}
