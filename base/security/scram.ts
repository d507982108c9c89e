/** SCRAM credentials (RFC 5802, RFC 7677), which clients and the broker both derive. */
import { createHash, createHmac, pbkdf2 } from 'node:crypto'
import type { ScramMechanism } from './mechanisms.ts'

/** A stored credential. It can verify a password but does not reveal it. */
export interface ScramCredential {
  readonly salt: Buffer
  readonly storedKey: Buffer
  readonly serverKey: Buffer
  readonly iterations: number
  /** Present if the user's password was later set for the other mechanism. */
  readonly successor?: Successor
}

/**
 * The hash of a user's newer password, stored with the older credential of the other mechanism.
 * Salted hashes do not show whether two passwords are the same, so PLAIN checks the client's
 * password against both. The successor is kept when the newer credential is deleted, because the
 * replaced password would otherwise become valid again.
 */
export type Successor = Pick<ScramCredential, 'salt' | 'storedKey' | 'iterations'>

interface Variant {
  /** Kafka's code for the mechanism in requests and records. */
  readonly code: number
  readonly hash: 'sha256' | 'sha512'
  readonly keyBytes: number
}

export const SCRAM: Readonly<Record<ScramMechanism, Variant>> = {
  'SCRAM-SHA-256': { code: 1, hash: 'sha256', keyBytes: 32 },
  'SCRAM-SHA-512': { code: 2, hash: 'sha512', keyBytes: 64 },
}

/** Kafka's limits on the iteration count. The minimum is also the default of its tools. */
export const ITERATIONS_MIN = 4096
export const ITERATIONS_MAX = 16_384

export const SALT_BYTES = 24

/** Returns the mechanism with this code, or undefined if there is none. */
export function scramOfCode(code: number): ScramMechanism | undefined {
  const names = Object.keys(SCRAM) as ScramMechanism[]
  return names.find((name) => SCRAM[name].code === code)
}

/** Returns the code of the other SCRAM mechanism. */
export const otherScramCode = (code: number): number =>
  SCRAM[scramOfCode(code) === 'SCRAM-SHA-256' ? 'SCRAM-SHA-512' : 'SCRAM-SHA-256'].code

/** Derives the salted password with PBKDF2, off the event loop. */
export function saltPassword(
  mechanism: ScramMechanism,
  password: string,
  { salt, iterations }: Pick<ScramCredential, 'salt' | 'iterations'>,
): Promise<Buffer> {
  const { hash, keyBytes } = SCRAM[mechanism]
  return new Promise((resolve, reject) => {
    pbkdf2(password, salt, iterations, keyBytes, hash, (error, key) =>
      error === null ? resolve(key) : reject(error),
    )
  })
}

export function credentialOf(
  mechanism: ScramMechanism,
  saltedPassword: Buffer,
  { salt, iterations }: Pick<ScramCredential, 'salt' | 'iterations'>,
): ScramCredential {
  const { hash } = SCRAM[mechanism]
  const clientKey = hmac(hash, saltedPassword, 'Client Key')
  const storedKey = createHash(hash).update(clientKey).digest()
  return { salt, iterations, storedKey, serverKey: hmac(hash, saltedPassword, 'Server Key') }
}

/** The credential, owner and expiry time of a delegation token. */
export interface TokenCredential {
  readonly credential: ScramCredential
  /** The user as whom the client is authenticated. */
  readonly owner: string
  readonly endsAtMs: number
  /** Returns true if the token has expired or was revoked since it was looked up. */
  isRevoked?(): boolean
}

/** Returns the HMAC of a delegation token. Its base64 form is the client's SCRAM password. */
export const hmacOfToken = (secret: string, id: string): Buffer =>
  createHmac('sha512', secret).update(id).digest()

/** Unescapes `=2C` (comma) and `=3D` (equals sign). Returns undefined for any other use of `=`. */
export function unescapeName(name: string): string | undefined {
  if (/=(?!2C|3D)/.test(name)) return undefined
  return name.replaceAll('=2C', ',').replaceAll('=3D', '=')
}

export function hmac(hash: Variant['hash'], key: Buffer, text: string): Buffer {
  return createHmac(hash, key).update(text).digest()
}
