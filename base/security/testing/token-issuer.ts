/** An identity provider for tests, with one ES256 key. */
import { generateKeyPairSync, sign } from 'node:crypto'

const encode = (value: object) => Buffer.from(JSON.stringify(value)).toString('base64url')

export class TestIssuer {
  readonly #pair = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  /** The JSON Web Key Set that verifies the tokens. */
  readonly keySet = JSON.stringify({ keys: [this.#pair.publicKey.export({ format: 'jwk' })] })

  /** Returns a token for the user `alice` that is valid for an hour. */
  token(
    claims: { readonly iss: string; readonly aud: string; readonly sub?: string },
    nowMs: number,
  ): string {
    const iat = Math.floor(nowMs / 1000)
    const payload = { sub: 'alice', ...claims, iat, exp: iat + 3600 }
    const signed = `${encode({ alg: 'ES256' })}.${encode(payload)}`
    const key = { key: this.#pair.privateKey, dsaEncoding: 'ieee-p1363' } as const
    return `${signed}.${sign('sha256', Buffer.from(signed), key).toString('base64url')}`
  }
}
