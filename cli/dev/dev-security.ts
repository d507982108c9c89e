/**
 * Generates the credentials for `odradek dev --secure` in a `security` directory next to the nodes'
 * data: a CA, a certificate for each node, and a user with a password. The CA and the user are
 * reused across restarts.
 */
import { chmodSync, existsSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { realRandom } from '../../base/real/random.ts'
import { parseProperties } from '../../kafka/config/properties.ts'
import { newUuid } from '../../kafka/metadata/identity/meta-properties.ts'
import {
  CERTIFICATE_DAYS,
  createAuthority,
  issueForNode,
  readAuthority,
} from '../commands/security/authority.ts'
import {
  ADMIN,
  adminSettings,
  certificateSettings,
  firstUsers,
  MECHANISM,
  newKeyFile,
  newPassword,
  propertiesText,
  SECRETS_KEY,
} from '../deploy/init/secure-settings.ts'
import { readSettingsFile } from '../server/settings-file.ts'

export interface DevSecurity {
  /** The path of the CA certificate. */
  readonly authority: string
  /** The path of the client properties file, for Kafka's tools and for this CLI. */
  readonly clientFile: string
  readonly user: string
  readonly password: string
  readonly clusterId: string
}

const LOOPBACK = ['localhost', '127.0.0.1', '::1']

export function prepareSecurity(
  root: string,
  nodeIds: readonly number[],
  advertisedHost?: string,
): DevSecurity {
  const hosts = LOOPBACK.concat(advertisedHost ?? [])
  const folder = resolve(root, 'security')
  const authority = join(folder, 'ca.pem')
  const clientFile = join(folder, 'client.properties')
  const clusterId = clusterIdOf(root) ?? newUuid(realRandom)
  const issuer = readAuthority(folder) ?? createAuthority(folder, clusterId)
  for (const nodeId of nodeIds) {
    const certificate = issueForNode(issuer, { nodeId, clusterId, hosts }, CERTIFICATE_DAYS)
    writeSecret(certificateOf(folder, nodeId), certificate)
  }
  const secretsFile = keysIn(folder)
  if (!existsSync(secretsFile)) writeSecret(secretsFile, newKeyFile())
  const password = passwordIn(clientFile) ?? newPassword()
  const client = { ...adminSettings(password), 'ssl.truststore.location': authority }
  writeSecret(
    clientFile,
    propertiesText('Written by odradek dev --secure, for --command-config.', client),
  )
  return { authority, clientFile, user: ADMIN, password, clusterId }
}

/** The key file that encrypts secrets in the metadata log. */
const keysIn = (folder: string) => join(folder, SECRETS_KEY)

const certificateOf = (folder: string, nodeId: number) => join(folder, `node-${nodeId}.pem`)

/** Returns the settings with which nodes authenticate each other. */
export function linkSettings(
  root: string,
  nodeId: number,
  { authority, clusterId }: DevSecurity,
  protocol: string,
): Record<string, string> {
  const keystore = certificateOf(resolve(root, 'security'), nodeId)
  return certificateSettings({ clusterId, keystore, truststore: authority }, protocol)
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
    'sasl.first.users': firstUsers(password),
  }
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
  return parseProperties(readSettingsFile(file)).find((one) => one.name === name)?.value
}

/** Writes a file that only its owner can read, tightening the mode if it already exists. */
export function writeSecret(file: string, text: string): void {
  if (existsSync(file)) chmodSync(file, 0o600)
  writeFileSync(file, text, { mode: 0o600 })
}
