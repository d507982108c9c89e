/** Writes and prints the settings with which a new user connects. */
import { existsSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { UserError } from '../../base/errors.ts'
import { readConfigFile } from '../../libraries/client/options/config-file.ts'
import { securityOf } from '../client/client-properties.ts'
import { keepOutOfGit } from '../commands/security/authority.ts'
import { MECHANISM, newPassword, propertiesText } from '../deploy/init/secure-settings.ts'
import { onFile, replaceFile } from '../private-files.ts'

const CLIENT_FILE = 'client.properties'
const CA_FILE = 'ca.pem'
const MODULE = 'org.apache.kafka.common.security.scram.ScramLoginModule'

/** A name can have any character, and must not lead out of the directory. */
const folderOf = (directory: string, user: string): string =>
  join(
    directory,
    encodeURIComponent(user).replace(/^\.|\*/g, (one) => (one === '.' ? '%2E' : '%2A')),
  )

export const clientFileOf = (directory: string, user: string): string =>
  join(folderOf(directory, user), CLIENT_FILE)

const headingOf = (clusterId: string | null): string =>
  `Cluster ${clusterId}: for --command-config, and the option configFile of the libraries.`

/** Throws UserError if a new password would replace one that another cluster may still accept. */
export function expectReplaceable(directory: string, user: string, clusterId: string | null): void {
  const file = clientFileOf(directory, user)
  if (!existsSync(file)) return
  if (onFile(file, () => readFileSync(file)).includes(headingOf(clusterId))) return
  throw new UserError(
    `${file} has a password for another cluster; give each cluster its own --dir, or ` +
      'delete the file',
  )
}

/** Generates a password, and saves it with the brokers and the CAs that this command uses. */
export function issuePassword(
  directory: string,
  user: string,
  { bootstrap, clusterId }: { bootstrap: readonly string[]; clusterId: string | null },
  commandConfig: string | undefined,
): string {
  const { trust, login } = securityOf(commandConfig)
  const password = newPassword()
  const mechanism = login?.mechanism.startsWith('SCRAM') ? login.mechanism : MECHANISM
  const quoted = `"${user.replace(/["\\]/g, '\\$&')}"`
  const text = propertiesText(headingOf(clusterId), {
    'bootstrap.servers': bootstrap.join(','),
    'security.protocol': trust === undefined ? 'SASL_PLAINTEXT' : 'SASL_SSL',
    'sasl.mechanism': mechanism,
    'sasl.jaas.config': `${MODULE} required username=${quoted} password="${password}";`,
    ...(trust?.authorities && {
      'ssl.truststore.type': 'PEM',
      'ssl.truststore.certificates': trust.authorities,
    }),
    ...(trust?.checksHost === false && { 'ssl.endpoint.identification.algorithm': '' }),
  })
  keepOutOfGit(directory, '*')
  if (trust?.authorities) replaceFile(join(folderOf(directory, user), CA_FILE), trust.authorities)
  replaceFile(clientFileOf(directory, user), text)
  return password
}

/** librdkafka reads neither a JAAS line nor a value of several lines. */
export function librdkafkaSettings(directory: string, user: string): string[] {
  const file = clientFileOf(directory, user)
  const { brokers, trust, login } = readConfigFile(file)
  if (login === undefined || login.mechanism === 'OAUTHBEARER') {
    throw new UserError(`${file} has no password`)
  }
  return [
    `bootstrap.servers=${brokers}`,
    `security.protocol=${trust === undefined ? 'SASL_PLAINTEXT' : 'SASL_SSL'}`,
    `sasl.mechanisms=${login.mechanism}`,
    `sasl.username=${login.user}`,
    `sasl.password=${login.password}`,
    ...(trust?.authorities
      ? [`ssl.ca.location=${resolve(folderOf(directory, user), CA_FILE)}`]
      : []),
    ...(trust?.checksHost === false ? ['ssl.endpoint.identification.algorithm=none'] : []),
  ]
}
