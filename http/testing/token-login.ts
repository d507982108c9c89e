/** An identity provider for tests of token login, and the settings that make a node trust it. */
import { TestIssuer } from '../../base/security/testing/token-issuer.ts'

export const TOKEN_AUDIENCE = 'kafka'
const ISSUER = 'shop'

export class TokenLogin {
  readonly #issuer = new TestIssuer()

  /** `publish` stores the public keys, and returns their URL. */
  settings(publish: (keySet: string) => string): Record<string, string> {
    return {
      'sasl.oauthbearer.expected.issuer': ISSUER,
      'sasl.oauthbearer.expected.audience': TOKEN_AUDIENCE,
      'sasl.oauthbearer.jwks.endpoint.url': publish(this.#issuer.keySet),
    }
  }

  /** Returns a token of the user alice. */
  token(audience: string): string {
    return this.#issuer.token({ iss: ISSUER, aud: audience }, Date.now())
  }
}
