/** Creates the verifier for OAUTHBEARER tokens; undefined if the mechanism is not configured. */
import type { World } from '../../base/world.ts'
import type { Settings } from '../../config/settings.ts'
import { TokenVerifier } from '../../security/tokens.ts'

export function tokensOf(settings: Settings, { clock, fetch }: World): TokenVerifier | undefined {
  const issuer = settings.optionalText('sasl.oauthbearer.expected.issuer')
  const isEnabled = settings.list('sasl.enabled.mechanisms').includes('OAUTHBEARER')
  if (issuer === null || !isEnabled || fetch === undefined) return undefined
  return new TokenVerifier(
    {
      issuer,
      audiences: settings.list('sasl.oauthbearer.expected.audience'),
      keysUrl: settings.optionalText('sasl.oauthbearer.jwks.endpoint.url') ?? undefined,
      userClaim: settings.text('sasl.oauthbearer.sub.claim.name'),
      skewSeconds: settings.number('sasl.oauthbearer.clock.skew.seconds'),
      refreshMs: settings.number('sasl.oauthbearer.jwks.endpoint.refresh.ms'),
    },
    { clock, fetch },
  )
}
