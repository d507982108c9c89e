/**
 * SASL/OAUTHBEARER (RFC 7628, KIP-255): the client presents a token signed by an identity provider.
 */
import type { Exchange, Step } from './mechanisms.ts'
import { unescapeName } from './scram.ts'
import { TokenRejected, type TokenVerifier } from './tokens.ts'

const HEADER = /^n,(?:a=([^,]*))?,$/
const BEARER = /^auth=Bearer +([\w-]+\.[\w-]+\.[\w-]*)$/i
/** Terminates the header, each key-value pair and the whole message. */
const END = '\x01'
/**
 * RFC 7628 sends a failure as a challenge. The exchange ends once the client has acknowledged it.
 */
const INVALID = Buffer.from('{"status":"invalid_token"}')

export class TokenExchange implements Exchange {
  readonly #tokens: Pick<TokenVerifier, 'verify'>
  #failure: string | undefined

  constructor(tokens: Pick<TokenVerifier, 'verify'>) {
    this.#tokens = tokens
  }

  async step(message: Buffer): Promise<Step> {
    if (this.#failure !== undefined) return { kind: 'refused', reason: this.#failure }
    const [header = '', ...pairs] = message.toString('utf8').split(END)
    const names = HEADER.exec(header)
    const isWhole = pairs.length > 2 && pairs.splice(-2).join('') === ''
    const token = pairs.map((pair) => BEARER.exec(pair)?.[1]).find((one) => one !== undefined)
    if (names === null || !isWhole || token === undefined) {
      return { kind: 'refused', reason: 'malformed OAUTHBEARER message' }
    }
    const authorizationId = names[1] ?? ''
    try {
      const { user, endsAtMs } = await this.#tokens.verify(token)
      // Some clients escape the name as in SCRAM, and others do not.
      if (
        authorizationId === '' ||
        authorizationId === user ||
        unescapeName(authorizationId) === user
      ) {
        return { kind: 'done', answer: Buffer.alloc(0), user, endsAtMs }
      }
      this.#failure = 'the authorization ID does not match the subject of the token'
    } catch (error) {
      if (!(error instanceof TokenRejected)) throw error
      if (error.isRetriable) return { kind: 'refused', reason: error.message, isRetriable: true }
      this.#failure = error.message
    }
    return { kind: 'next', answer: INVALID }
  }
}
