/**
 * Encrypts secrets at rest, so that a disk or a backup does not reveal them. The key file has one
 * key per line. The first key encrypts, and any key can decrypt. To rotate a key, add the new one,
 * move it to the top once every node has it, and then remove the old one.
 *
 * Invariant: a secret encrypted for one purpose cannot be decrypted for another.
 */
import { createCipheriv, createDecipheriv, createHash, createHmac } from 'node:crypto'
import { UserError } from '../errors.ts'

const CIPHER = 'aes-256-gcm'
export const KEY_COMMAND = `node -p "crypto.randomBytes(32).toString('base64')"`
const KEY_BYTES = 32
const MARK = Buffer.from('sealed1:')
const ID_BYTES = 4
const NONCE_BYTES = 12
const TAG_BYTES = 16
const HEAD_BYTES = MARK.length + ID_BYTES + NONCE_BYTES

interface Key {
  /** Stored with each ciphertext to identify its key. */
  readonly id: Buffer
  readonly bytes: Buffer
}

export class Vault {
  readonly #keys: readonly Key[]

  /** Parses the text of a key file. Throws `UserError`, whose message never contains a key. */
  constructor(text: string) {
    const lines = text.split(/\r?\n/).map((line) => line.trim())
    this.#keys = lines
      .filter((line) => line !== '' && !line.startsWith('#'))
      .map((line) => {
        const bytes = Buffer.from(line, 'base64')
        if (bytes.length !== KEY_BYTES) {
          const how = `each line must be 32 bytes in base64, as printed by: ${KEY_COMMAND}`
          throw new UserError(`secrets.key.file contains an invalid key: ${how}`)
        }
        return { id: createHash('sha256').update(bytes).digest().subarray(0, ID_BYTES), bytes }
      })
    if (this.#keys.length === 0) throw new UserError('secrets.key.file contains no key')
  }

  /** The public IDs of the keys, starting with the one that encrypts. */
  get keyIds(): string[] {
    return this.#keys.map(({ id }) => id.toString('hex'))
  }

  seal(secret: Buffer, purpose: string): Buffer {
    const { id, bytes } = this.#keys[0]!
    // The nonce is derived from the secret, so it differs between secrets and needs no randomness.
    const nonce = createHmac('sha256', bytes)
      .update(`${purpose.length}:${purpose}`)
      .update(secret)
      .digest()
      .subarray(0, NONCE_BYTES)
    const cipher = createCipheriv(CIPHER, bytes, nonce).setAAD(Buffer.from(purpose))
    const sealed = Buffer.concat([cipher.update(secret), cipher.final()])
    return Buffer.concat([MARK, id, nonce, sealed, cipher.getAuthTag()])
  }

  /** Decrypts a secret. Returns undefined if no key matches or the purpose is different. */
  open(sealed: Buffer, purpose: string): Buffer | undefined {
    if (!isSealed(sealed) || sealed.length < HEAD_BYTES + TAG_BYTES) return undefined
    const id = sealed.subarray(MARK.length, MARK.length + ID_BYTES)
    const nonce = sealed.subarray(MARK.length + ID_BYTES, HEAD_BYTES)
    const end = sealed.length - TAG_BYTES
    for (const key of this.#keys.filter((one) => one.id.equals(id))) {
      const cipher = createDecipheriv(CIPHER, key.bytes, nonce, { authTagLength: TAG_BYTES })
      cipher.setAAD(Buffer.from(purpose)).setAuthTag(sealed.subarray(end))
      try {
        return Buffer.concat([cipher.update(sealed.subarray(HEAD_BYTES, end)), cipher.final()])
      } catch {
        // The ciphertext was modified or has a different purpose. Try the next key.
      }
    }
    return undefined
  }

  /** Returns true if the secret is encrypted with the current (first) key. */
  isFresh(secret: Buffer): boolean {
    const id = secret.subarray(MARK.length, MARK.length + ID_BYTES)
    return isSealed(secret) && id.equals(this.#keys[0]!.id)
  }
}

export const isSealed = (secret: Buffer): boolean =>
  secret.length > MARK.length && secret.subarray(0, MARK.length).equals(MARK)
