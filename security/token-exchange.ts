/** OAUTHBEARER (RFC 7628, KIP-255): the client shows a token that somebody else has signed. */
import type { Exchange, Step } from './mechanisms.ts'
import { unescapeName } from './scram.ts'
import { TokenRefused, type TokenVerifier } from './tokens.ts'

const HEADER = /^n,(?:a=([^,]*))?,$/
const BEARER = /^auth=Bearer +([\w-]+\.[\w-]+\.[\w-]*)$/i
/** Behind the header, each pair, and the whole. */
const END = '\x01'
/** By the RFC a refusal is a message that the client answers; then the login ends. */
const INVALID = Buffer.from('{"status":"invalid_token"}')

export class TokenExchange implements Exchange {
  readonly #tokens: Pick<TokenVerifier, 'verify'>
  #refusal: string | undefined

  constructor(tokens: Pick<TokenVerifier, 'verify'>) {
    this.#tokens = tokens
  }

  async step(message: Buffer): Promise<Step> {
    if (this.#refusal !== undefined) return { kind: 'refused', reason: this.#refusal }
    const [header = '', ...pairs] = message.toString('utf8').split(END)
    const names = HEADER.exec(header)
    const isWhole = pairs.length > 2 && pairs.splice(-2).join('') === ''
    const token = pairs.map((pair) => BEARER.exec(pair)?.[1]).find((one) => one !== undefined)
    if (names === null || !isWhole || token === undefined) {
      return { kind: 'refused', reason: 'its OAUTHBEARER message is malformed' }
    }
    const actsAs = names[1] ?? ''
    try {
      const { user, endsAtMs } = await this.#tokens.verify(token)
      // The name is escaped as in SCRAM, but not by every client.
      if (actsAs === '' || actsAs === user || unescapeName(actsAs) === user) {
        return { kind: 'done', answer: Buffer.alloc(0), user, endsAtMs }
      }
      this.#refusal = 'it asks to act as another user'
    } catch (error) {
      if (!(error instanceof TokenRefused)) throw error
      this.#refusal = error.message
    }
    return { kind: 'next', answer: INVALID }
  }
}
