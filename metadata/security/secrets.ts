/**
 * Encrypts the secrets in the metadata: SCRAM credentials and password settings. If a key file is
 * configured, they are encrypted (sealed) before being proposed, so the log, snapshots and images
 * never hold plaintext. They are decrypted (opened) only at the point of use.
 */
import { brokerSetting } from '../../config/settings.ts'
import type { ScramCredential } from '../../security/scram.ts'
import { isSealed, type Vault } from '../../security/vault.ts'
import {
  type ConfigOverrides,
  type MetadataImage,
  parseConfigKey,
  parseUserKey,
} from '../image/image.ts'
import { type MetadataRecord, noOpRecord, type RecordOf } from '../image/records.ts'

/** Encrypted values share a prefix, so they can be recognized in base64 too. */
const asText = (sealed: Buffer) => sealed.toString('base64')
const ofText = (text: string) => Buffer.from(text, 'base64')

const PURPOSES = {
  storedKey: 'stored key',
  serverKey: 'server key',
  login: 'login secret',
} as const
const purposeOfUser = (name: string, mechanism: number, what: string) =>
  JSON.stringify([what, mechanism, name])
const purposeOfSetting = (name: string) => JSON.stringify(['setting', name])

const isPassword = (name: string) => brokerSetting(name)?.type === 'PASSWORD'

/** Returns the record with its secrets encrypted. */
export function sealRecord(record: MetadataRecord, vault: Vault): MetadataRecord {
  switch (record.type) {
    case 'UserScramCredentialRecord': {
      const { name, mechanism, storedKey, serverKey } = record
      const seal = (secret: Buffer, what: string) =>
        isSealed(secret) ? secret : vault.seal(secret, purposeOfUser(name, mechanism, what))
      return {
        ...record,
        storedKey: seal(storedKey, PURPOSES.storedKey),
        serverKey: seal(serverKey, PURPOSES.serverKey),
      }
    }
    case 'ConfigRecord': {
      const { name, value } = record
      if (value === null || !isPassword(name) || isSealed(ofText(value))) return record
      return { ...record, value: asText(vault.seal(Buffer.from(value), purposeOfSetting(name))) }
    }
    case 'NoOpRecord': {
      const { loginSecret } = record
      if (loginSecret === null || isSealed(ofText(loginSecret))) return record
      const sealed = vault.seal(Buffer.from(loginSecret), PURPOSES.login)
      return { ...record, loginSecret: asText(sealed) }
    }
    default:
      return record
  }
}

/** Detects an encrypted secret, which older releases would mistake for plaintext. */
export function hasSealed(record: MetadataRecord): boolean {
  if (record.type === 'UserScramCredentialRecord') return isSealed(record.storedKey)
  const text =
    record.type === 'ConfigRecord' && isPassword(record.name)
      ? record.value
      : record.type === 'NoOpRecord'
        ? record.loginSecret
        : null
  return text !== null && isSealed(ofText(text))
}

/** Decrypts a credential. Returns undefined if none of this node's keys fits. */
export function openCredential(
  user: { readonly name: string; readonly mechanism: number },
  credential: ScramCredential,
  vault: Vault | undefined,
): ScramCredential | undefined {
  if (!isSealed(credential.storedKey)) return credential
  const open = (secret: Buffer, what: string) =>
    vault?.open(secret, purposeOfUser(user.name, user.mechanism, what))
  const storedKey = open(credential.storedKey, PURPOSES.storedKey)
  const serverKey = open(credential.serverKey, PURPOSES.serverKey)
  if (storedKey === undefined || serverKey === undefined) return undefined
  return { ...credential, storedKey, serverKey }
}

export function openLoginSecret(text: string, vault: Vault | undefined): string | undefined {
  const sealed = ofText(text)
  return isSealed(sealed) ? vault?.open(sealed, PURPOSES.login)?.toString() : text
}

/** Decrypts password settings, omitting those that cannot be decrypted. */
export function openOverrides(
  overrides: ConfigOverrides,
  vault: Vault | undefined,
): ConfigOverrides {
  const isEncryptedPassword = ([name, value]: readonly [string, string]) =>
    isPassword(name) && isSealed(ofText(value))
  if (![...overrides].some(isEncryptedPassword)) return overrides
  return new Map(
    [...overrides].flatMap(([name, value]) => {
      if (!isEncryptedPassword([name, value])) return [[name, value] as const]
      const opened = vault?.open(ofText(value), purposeOfSetting(name))
      return opened === undefined ? [] : [[name, opened.toString()] as const]
    }),
  )
}

/**
 * Returns up to `limit` plaintext records for secrets that are not encrypted with the newest key.
 * The controller encrypts them when it proposes them. Secrets that cannot be decrypted are skipped.
 */
export function staleSecrets(image: MetadataImage, vault: Vault, limit: number): MetadataRecord[] {
  const records: MetadataRecord[] = []
  for (const [key, credential] of image.users.entries()) {
    if (records.length >= limit) return records
    if (vault.isFresh(credential.storedKey)) continue
    const user = parseUserKey(key)
    const opened = openCredential(user, credential, vault)
    if (opened === undefined) continue
    const record: RecordOf<'UserScramCredentialRecord'> = {
      type: 'UserScramCredentialRecord',
      ...user,
      ...opened,
    }
    records.push(record)
  }
  const { loginSecret } = image
  if (loginSecret !== undefined && !vault.isFresh(ofText(loginSecret))) {
    const opened = openLoginSecret(loginSecret, vault)
    if (opened !== undefined) records.push(noOpRecord({ loginSecret: opened }))
  }
  for (const [key, overrides] of image.configs.entries()) {
    const { type: resourceType, name: resourceName } = parseConfigKey(key)
    for (const [name, value] of overrides) {
      if (!isPassword(name) || vault.isFresh(ofText(value))) continue
      const opened = openOverrides(new Map([[name, value]]), vault).get(name)
      if (opened === undefined) continue
      records.push({ type: 'ConfigRecord', resourceType, resourceName, name, value: opened })
    }
  }
  return records.slice(0, limit)
}
