/**
 * Generates the credentials for `odradek dev --secure` in a `security` directory next to the nodes'
 * data: a CA, a certificate for each node, and a user with a password. The CA and the user are
 * reused across restarts.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { join, resolve } from 'node:path'
import { realRandom } from '../../base/real/random.ts'
import { makeAuthority, makeCertificate } from '../../base/security/certificate-maker.ts'
import { parseProperties } from '../../kafka/config/properties.ts'
import { newUuid } from '../../kafka/metadata/identity/meta-properties.ts'
import { identityUri } from '../../proto/certificates.ts'
import { addressBytes } from '../commands/security/certs.ts'

export interface DevSecurity {
  /** The path of the CA certificate. */
  readonly authority: string
  /** The path of the client properties file, for Kafka's tools and for this CLI. */
  readonly clientFile: string
  readonly user: string
  readonly password: string
  readonly clusterId: string
}

const USER = 'admin'
export const MECHANISM = 'SCRAM-SHA-512'
const AUTHORITY_NAME = 'odradek dev'
const AUTHORITY_DAYS = 7300
/** The validity of node certificates, which are reissued at each start. */
const NODE_DAYS = 825
const PASSWORD_BYTES = 18
const KEY_BYTES = 32
const SERIAL_BYTES = 16
const LOOPBACK = ['localhost', '127.0.0.1', '::1']

export function prepareSecurity(
  root: string,
  nodeIds: readonly number[],
  advertisedHost?: string,
): DevSecurity {
  const hosts = LOOPBACK.concat(advertisedHost ?? [])
  const folder = resolve(root, 'security')
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const authority = join(folder, 'ca.pem')
  const keyFile = join(folder, 'ca.key')
  const clientFile = join(folder, 'client.properties')
  const clusterId = clusterIdOf(root) ?? newUuid(realRandom)
  const common = () => ({ nowMs: Date.now(), serial: realRandom.bytes(SERIAL_BYTES) })
  if (!existsSync(keyFile) || !existsSync(authority)) {
    const made = makeAuthority({ ...common(), name: AUTHORITY_NAME, days: AUTHORITY_DAYS })
    writeSecret(keyFile, made.key)
    writeFileSync(authority, made.certificate)
  }
  const key = readFileSync(keyFile, 'utf8')
  for (const nodeId of nodeIds) {
    const names = {
      hosts: hosts.filter((host) => isIP(host) === 0),
      addresses: hosts.filter((host) => isIP(host) !== 0).map(addressBytes),
      uris: [identityUri({ nodeId, clusterId })],
    }
    const made = makeCertificate(
      { ...common(), name: `node ${nodeId}`, days: NODE_DAYS, names },
      { name: AUTHORITY_NAME, key },
    )
    writeSecret(certificateOf(folder, nodeId), made.key + made.certificate)
  }
  const secretsFile = keysIn(folder)
  if (!existsSync(secretsFile)) {
    writeSecret(secretsFile, `${realRandom.bytes(KEY_BYTES).toString('base64')}\n`)
  }
  const password = passwordIn(clientFile) ?? realRandom.bytes(PASSWORD_BYTES).toString('base64url')
  writeSecret(clientFile, clientProperties(authority, password))
  return { authority, clientFile, user: USER, password, clusterId }
}

/** The key file that encrypts secrets in the metadata log. */
const keysIn = (folder: string) => join(folder, 'secrets.key')

const certificateOf = (folder: string, nodeId: number) => join(folder, `node-${nodeId}.pem`)

/** Returns the settings with which nodes authenticate each other. */
export function linkSettings(
  root: string,
  nodeId: number,
  { authority, clusterId }: DevSecurity,
  protocol: string,
): Record<string, string> {
  return {
    'cluster.id': clusterId,
    'listener.security.protocol.map': `${protocol}:${protocol},CONTROLLER:SSL`,
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': certificateOf(resolve(root, 'security'), nodeId),
    'ssl.truststore.type': 'PEM',
    'ssl.truststore.location': authority,
  }
}

/** Returns the settings, other than listeners, that secure a node of `odradek dev`. */
export function secureSettings(
  root: string,
  nodeId: number,
  security: DevSecurity,
): Record<string, string> {
  const { user, password } = security
  return {
    ...linkSettings(root, nodeId, security, 'SASL_SSL'),
    'secrets.key.file': keysIn(resolve(root, 'security')),
    'super.users': `User:${user}`,
    // PLAIN is enabled for Sarama, which needs an extra library and an adapter for SCRAM.
    'sasl.enabled.mechanisms': `${MECHANISM},PLAIN`,
    'sasl.first.users': `${MECHANISM}=[name=${user},password=${password}]`,
  }
}

function clientProperties(authority: string, password: string): string {
  const login = 'org.apache.kafka.common.security.scram.ScramLoginModule'
  return [
    '# Written by odradek dev --secure, for --command-config.',
    'security.protocol=SASL_SSL',
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${authority.replaceAll('\\', '\\\\')}`,
    `sasl.mechanism=${MECHANISM}`,
    `sasl.jaas.config=${login} required username="${USER}" password="${password}";`,
    '',
  ].join('\n')
}

function passwordIn(clientFile: string): string | undefined {
  if (!existsSync(clientFile)) return undefined
  const config = settingIn(clientFile, 'sasl.jaas.config')
  return / password="([^"]+)"/.exec(config ?? '')?.[1]
}

/** Returns the ID of the existing cluster, or of one that was configured but never started. */
function clusterIdOf(root: string): string | undefined {
  return (
    settingIn(join(root, '1', 'meta.properties'), 'cluster.id') ??
    settingIn(join(root, 'node-1.properties'), 'cluster.id')
  )
}

function settingIn(file: string, name: string): string | undefined {
  if (!existsSync(file)) return undefined
  return parseProperties(readFileSync(file, 'utf8')).find((one) => one.name === name)?.value
}

/** Writes a file that only its owner can read, tightening the mode if it already exists. */
export function writeSecret(file: string, text: string): void {
  if (existsSync(file)) chmodSync(file, 0o600)
  writeFileSync(file, text, { mode: 0o600 })
}
