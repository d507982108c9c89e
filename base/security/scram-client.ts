/**
 * The client side of SCRAM authentication, in which both sides prove that they hold the credential.
 */
import { timingSafeEqual } from 'node:crypto'
import type { ScramMechanism } from './mechanisms.ts'
import { credentialOf, hmac, ITERATIONS_MIN, SCRAM, saltPassword } from './scram.ts'

export interface Login {
  readonly mechanism: ScramMechanism
  readonly user: string
  readonly password: string
  /** If true, `user` is a delegation token ID and `password` is the token's HMAC in base64. */
  readonly isToken?: boolean
}

const NONCE_BYTES = 24
/** Limits the CPU time that a server can demand through its iteration count. */
const ACCEPTED_ITERATIONS_MAX = 1_000_000

interface Keys {
  readonly clientKey: Buffer
  readonly storedKey: Buffer
  readonly serverKey: Buffer
}

/**
 * Caches the keys derived from a password, which is the most expensive part of authentication. All
 * connections share them while the server's salt stays the same (RFC 5802, 5.1).
 */
export class ScramKeys {
  #derivedFrom = ''
  #keys: Promise<Keys> | undefined

  of(
    { mechanism, password }: Login,
    salted: { readonly salt: Buffer; readonly iterations: number },
  ): Promise<Keys> {
    const { salt, iterations } = salted
    const derivedFrom = JSON.stringify([mechanism, password, salt.toString('base64'), iterations])
    if (this.#keys === undefined || this.#derivedFrom !== derivedFrom) {
      this.#derivedFrom = derivedFrom
      this.#keys = saltPassword(mechanism, password, salted).then((key) => {
        const clientKey = hmac(SCRAM[mechanism].hash, key, 'Client Key')
        return { clientKey, ...credentialOf(mechanism, key, salted) }
      })
    }
    return this.#keys
  }
}

export class ScramClient {
  readonly #credentials: Login
  readonly #keys: ScramKeys
  readonly #nonce: string
  #signature: Buffer | undefined

  constructor(login: Login, randomBytes: (count: number) => Buffer, keys = new ScramKeys()) {
    this.#credentials = login
    this.#keys = keys
    this.#nonce = randomBytes(NONCE_BYTES).toString('base64')
  }

  first(): Buffer {
    return Buffer.from(`n,,${this.#bare()}`)
  }

  /** Returns the client-final message. Throws if the server-first message is malformed. */
  async last(serverFirst: Buffer): Promise<Buffer> {
    const text = serverFirst.toString()
    const match = /^r=([^,]+),s=([A-Za-z0-9+/=]+),i=(\d{1,9})$/.exec(text)
    const iterations = Number(match?.[3])
    const isOurs = match !== null && match[1]!.length > this.#nonce.length
    const isGood = iterations >= ITERATIONS_MIN && iterations <= ACCEPTED_ITERATIONS_MAX
    if (!isOurs || !isGood || !match[1]!.startsWith(this.#nonce)) {
      throw new Error('the broker sent a malformed SCRAM server-first message')
    }
    const { mechanism } = this.#credentials
    const salt = Buffer.from(match[2]!, 'base64')
    const keys = await this.#keys.of(this.#credentials, { salt, iterations })
    const withoutProof = `c=biws,r=${match[1]}`
    const signed = `${this.#bare()},${text},${withoutProof}`
    const proof = hmac(SCRAM[mechanism].hash, keys.storedKey, signed)
    for (let at = 0; at < proof.length; at++) proof[at] = proof[at]! ^ keys.clientKey[at]!
    this.#signature = hmac(SCRAM[mechanism].hash, keys.serverKey, signed)
    return Buffer.from(`${withoutProof},p=${proof.toString('base64')}`)
  }

  /** Verifies the server's signature, which proves that the server holds the credential. */
  isProof(serverLast: Buffer): boolean {
    const proof = Buffer.from(/^v=([^,]+)/.exec(serverLast.toString())?.[1] ?? '', 'base64')
    const signature = this.#signature
    return (
      signature !== undefined &&
      proof.length === signature.length &&
      timingSafeEqual(proof, signature)
    )
  }

  #bare(): string {
    const name = this.#credentials.user.replaceAll('=', '=3D').replaceAll(',', '=2C')
    const extension = this.#credentials.isToken === true ? ',tokenauth=true' : ''
    return `n=${name},r=${this.#nonce}${extension}`
  }
}
