/**
 * Reads a Kafka client properties file, for the option `configFile` and for --command-config.
 * Errors are UserErrors, whose messages never include a password.
 */

import { readFileSync } from 'node:fs'
import type { RequestOptions } from 'node:https'
import { fileURLToPath } from 'node:url'
import { messageOf, UserError } from '../../../base/errors.ts'
import { asTrustAnchors, normalizePem } from '../../../base/pem.ts'
import { propertiesIn, type SettingNames } from '../../../base/properties.ts'
import { whyUnusable } from '../../../base/real/tls.ts'
import { clientIdentity } from '../../../base/security/client-identity.ts'
import type { ClientSecurity } from '../../../base/security/client-security.ts'
import { checkKeysUrl } from '../../../base/security/issuer-keys.ts'
import { parseJaas } from '../../../base/security/jaas.ts'
import { KeyStoreError, readKeyStore } from '../../../base/security/key-store.ts'
import { isMechanism, MECHANISMS } from '../../../base/security/mechanisms.ts'
import { decodeText } from '../../../base/text.ts'

export type Security = ClientSecurity<{ readonly tokenFile: string }>

export interface ClientConfig extends Security {
  /** The value of `bootstrap.servers`. */
  readonly brokers?: string | undefined
}

const PROTOCOLS: readonly string[] = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL']
const USAGE = 2
/** The prefix of the JAAS options that are SASL extensions (KIP-342). */
const EXTENSION = 'extension_'
const URL_ENCODE = 'sasl.oauthbearer.header.urlencode'
const SECRET =
  '(?:ssl|sasl)[._][\\w.]*?(?:password|secret|jaas[._]config|keystore[._]key|certificates|chain)'
const SECRET_NAME = new RegExp(`${SECRET}$`, 'i')
const SECRET_ASSIGNMENT = new RegExp(`(${SECRET})[ \\t=:]`, 'i')
const NAMES: SettingNames = {
  isKnown: (name) => /^(bootstrap|sasl|security|ssl)(\.[a-z]+)+$/.test(name),
  isSecret: (name) => SECRET_NAME.test(name),
}

/** Settings other than the brokers, TLS and SASL are ignored. */
export function readConfigFile(file: string): ClientConfig {
  const settings = settingsIn(file)
  const protocol = (settings.get('security.protocol') ?? 'PLAINTEXT').trim().toUpperCase()
  if (!PROTOCOLS.includes(protocol)) {
    const expected = PROTOCOLS.join(', ')
    throw new UserError(`${file}: security.protocol must be one of ${expected}`, USAGE)
  }
  return {
    brokers: settings.get('bootstrap.servers')?.trim() || undefined,
    trust: protocol.endsWith('SSL') ? trustIn(file, settings) : undefined,
    login: protocol.startsWith('SASL_') ? loginIn(file, settings) : undefined,
  }
}

/** Returns the TLS settings in the form of `https.request`. */
export function httpsOptionsOf({ trust }: Security): RequestOptions {
  const { authorities, checksHost, identity } = trust ?? {}
  return {
    ...(authorities && { ca: asTrustAnchors(authorities) }),
    ...(authorities && !checksHost && { checkServerIdentity: () => undefined }),
    ...(identity && { cert: identity.chain, key: identity.key }),
  }
}

type Properties = ReadonlyMap<string, string>

function settingsIn(file: string): Properties {
  const properties = propertiesIn(textOf(file), NAMES)
  for (const { name, value, line } of properties) {
    // A later error would quote the value.
    const secret = NAMES.isSecret(name) ? undefined : SECRET_ASSIGNMENT.exec(value)?.[1]
    if (secret === undefined) continue
    const problem = `the value on line ${line} includes the setting ${secret}`
    throw new UserError(`${file}: ${problem}; put each setting on its own line`, USAGE)
  }
  return new Map(properties.map(({ name, value }) => [name, value]))
}

function trustIn(file: string, settings: Properties): Security['trust'] {
  const authorities = fromStore(file, 'ssl.truststore', () => authoritiesIn(settings))
  const identity = fromStore(file, 'ssl.keystore', () => identityIn(settings))
  const reason = identity && whyUnusable(identity)
  if (reason) throw new UserError(`${file}: cannot use ssl.keystore: ${reason}`, USAGE)
  const checksHost = settings.get('ssl.endpoint.identification.algorithm')?.trim() !== ''
  return { authorities, checksHost, identity }
}

function fromStore<T>(file: string, store: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof KeyStoreError)) throw error
    throw new UserError(`${file}: cannot use ${store}: ${error.message}`, USAGE, { cause: error })
  }
}

function authoritiesIn(settings: Properties): string | undefined {
  const location = settings.get('ssl.truststore.location')?.trim()
  const passwords = { store: settings.get('ssl.truststore.password'), key: undefined }
  const pem = location
    ? readKeyStore(bytesOf(location), passwords).authorities
    : settings.get('ssl.truststore.certificates')
  if (pem === undefined) return undefined
  if (pem.includes('CERTIFICATE-----')) return normalizePem(pem)
  throw new KeyStoreError('it contains no CA certificate')
}

function identityIn(settings: Properties): { chain: string; key: string } | undefined {
  const location = settings.get('ssl.keystore.location')?.trim()
  const store = settings.get('ssl.keystore.password')
  const password = settings.get('ssl.key.password')
  if (location) {
    const pem = readKeyStore(bytesOf(location), { store, key: password })
    return clientIdentity(pem, password ?? store)
  }
  const chain = settings.get('ssl.keystore.certificate.chain') ?? ''
  const key = settings.get('ssl.keystore.key') ?? ''
  return chain === '' && key === '' ? undefined : clientIdentity({ chain, key }, password)
}

function tokenSourceIn(file: string, settings: Properties, jaas: Properties) {
  const setting = 'sasl.oauthbearer.token.endpoint.url'
  const url = settings.get(setting)?.trim() ?? ''
  if (url === '') throw new UserError(`${file}: OAUTHBEARER requires ${setting}`, USAGE)
  if (/^file:(?:\/\/\/|\/(?!\/))/.test(url)) return { tokenFile: fileURLToPath(url) }
  const fault = checkKeysUrl(url)
  if (fault !== undefined) throw new UserError(`${file}: ${setting} ${fault}`, USAGE)
  const prefix = 'sasl.oauthbearer.client.credentials.client'
  const clientId = settings.get(`${prefix}.id`)?.trim() ?? jaas.get('clientId')
  const clientSecret = settings.get(`${prefix}.secret`)?.trim() ?? jaas.get('clientSecret')
  if (clientId === undefined || clientSecret === undefined) {
    const hint = `set ${prefix}.id and ${prefix}.secret`
    throw new UserError(`${file}: no OAuth client credentials found; ${hint}`, USAGE)
  }
  const scope = settings.get('sasl.oauthbearer.scope')?.trim() ?? jaas.get('scope')
  const encodes = settings.get(URL_ENCODE)?.trim().toLowerCase() ?? 'false'
  if (encodes !== 'true' && encodes !== 'false') {
    throw new UserError(`${file}: ${URL_ENCODE} must be true or false`, USAGE)
  }
  const sent = encodes === 'true' ? formEncoded : String
  return { tokenEndpoint: url, clientId: sent(clientId), clientSecret: sent(clientSecret), scope }
}

/** RFC 6749, 2.3.1. */
const formEncoded = (text: string): string => `${new URLSearchParams({ '': text })}`.slice(1)

function loginIn(file: string, settings: Properties): Security['login'] {
  const mechanism = settings.get('sasl.mechanism')?.trim() ?? ''
  if (!isMechanism(mechanism)) {
    throw new UserError(`${file}: sasl.mechanism must be one of ${MECHANISMS.join(', ')}`, USAGE)
  }
  const jaas = jaasOptionsIn(file, settings)
  if (mechanism === 'OAUTHBEARER') {
    const extensions = [...jaas].flatMap(([name, value]) =>
      name.startsWith(EXTENSION) ? [[name.slice(EXTENSION.length), value]] : [],
    )
    const source = tokenSourceIn(file, settings, jaas)
    return {
      mechanism,
      source,
      ...(extensions.length > 0 && { extensions: Object.fromEntries(extensions) }),
    }
  }
  const user = jaas.get('username')
  const password = jaas.get('password')
  if (user === undefined || password === undefined) {
    const example = 'sasl.jaas.config=MODULE required username="NAME" password="PASSWORD";'
    throw new UserError(`${file}: no username and password found; set ${example}`, USAGE)
  }
  return { mechanism, user, password }
}

function jaasOptionsIn(file: string, settings: Properties): Properties {
  const text = settings.get('sasl.jaas.config')?.trim() ?? ''
  if (text === '') return new Map()
  // Unlike in Kafka, the final semicolon may be missing.
  const isUnterminated = !text.replace(/"(?:[^"\\]|\\.)*"/g, '').includes(';')
  return parseJaas(`${file}: sasl.jaas.config`, isUnterminated ? `${text};` : text).options
}

export const textOf = (path: string): string => decodeText(bytesOf(path), path)

function bytesOf(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    const reason = messageOf(error)
    throw new UserError(`cannot read ${path}: ${reason}`, USAGE, { cause: error })
  }
}
