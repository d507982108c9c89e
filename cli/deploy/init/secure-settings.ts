/** The settings of a secure cluster and its clients, for `cluster init` and `dev --secure`. */
import { realRandom } from '../../../base/real/random.ts'

export const ADMIN = 'admin'
export const SCRAPER = 'metrics'
export const MECHANISM = 'SCRAM-SHA-512'
export const SECRETS_KEY = 'secrets.key'
const PASSWORD_BYTES = 24
const KEY_BYTES = 32

export interface LinkFiles {
  readonly clusterId: string
  readonly keystore: string
  readonly truststore: string
}

/** Returns a password that needs no escaping in any of the generated files. */
export const newPassword = (): string => realRandom.bytes(PASSWORD_BYTES).toString('base64url')

/** Returns the text of a new `secrets.key.file`. */
export const newKeyFile = (): string => `${realRandom.bytes(KEY_BYTES).toString('base64')}\n`

/** Returns the settings with which nodes authenticate each other. `protocol` is for clients. */
export function certificateSettings(files: LinkFiles, protocol: string): Record<string, string> {
  return {
    'cluster.id': files.clusterId,
    'listener.security.protocol.map': `${protocol}:${protocol},CONTROLLER:SSL`,
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': files.keystore,
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': files.truststore,
  }
}

/** Returns the value of `sasl.first.users`. */
export function firstUsers(adminPassword: string, scraperPassword?: string): string {
  const users = [`name=${ADMIN},password=${adminPassword}`]
  if (scraperPassword) users.push(`name=${SCRAPER},password=${scraperPassword},scrape=true`)
  return users.map((fields) => `${MECHANISM}=[${fields}]`).join(',')
}

/** Returns the administrator's client settings, except for the CA. */
export function adminSettings(password: string): Record<string, string> {
  const module = 'org.apache.kafka.common.security.scram.ScramLoginModule'
  return {
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': MECHANISM,
    'sasl.jaas.config': `${module} required username="${ADMIN}" password="${password}";`,
    'ssl.truststore.type': 'PEM',
  }
}

export function propertiesText(comment: string, settings: Record<string, string>): string {
  const escaped = (value: string) => value.replaceAll('\\', '\\\\').replaceAll('\n', '\\n')
  const lines = Object.entries(settings).map(([name, value]) => `${name}=${escaped(value)}\n`)
  return `# ${comment}\n${lines.join('')}`
}
