/** Creates the verifiers for OAUTHBEARER tokens. */

import { anyVerifier, type TokenOptions, TokenVerifier } from '../../base/security/tokens.ts'
import type { World } from '../../base/world.ts'
import type { Settings } from '../../kafka/config/settings.ts'

type TokenWorld = Pick<World, 'clock' | 'fetch' | 'readText'>

/** Returns undefined if the mechanism is not configured. */
export function tokensOf(settings: Settings, world: TokenWorld): TokenVerifier | undefined {
  const options = optionsOf(settings)
  const { clock, fetch, readText } = world
  if (options === undefined || fetch === undefined) return undefined
  return new TokenVerifier(options, { clock, fetch, readText })
}

/** The HTTP endpoints accept a token if the node's own settings or any client listener do. */
export function httpTokensOf(
  settings: Settings,
  world: TokenWorld,
): Pick<TokenVerifier, 'verify'> | undefined {
  const ofListeners = settings.clientListeners
    .filter(({ name }) => settings.securityOf(name).mechanisms.includes('OAUTHBEARER'))
    .map(({ name }) => settings.forListener(name, 'OAUTHBEARER'))
  const distinct = new Map(
    [settings, ...ofListeners].map((one) => [JSON.stringify(optionsOf(one)), one]),
  )
  const verifiers = [...distinct.values()].flatMap((one) => tokensOf(one, world) ?? [])
  return verifiers.length === 0 ? undefined : anyVerifier(verifiers)
}

function optionsOf(settings: Settings): TokenOptions | undefined {
  const issuer = settings.optionalText('sasl.oauthbearer.expected.issuer')
  const isEnabled = settings.list('sasl.enabled.mechanisms').includes('OAUTHBEARER')
  if (issuer === null || !isEnabled) return undefined
  return {
    issuer,
    audiences: settings.list('sasl.oauthbearer.expected.audience'),
    keysUrl: settings.optionalText('sasl.oauthbearer.jwks.endpoint.url') ?? undefined,
    userClaim: settings.text('sasl.oauthbearer.sub.claim.name'),
    skewSeconds: settings.number('sasl.oauthbearer.clock.skew.seconds'),
    refreshMs: settings.number('sasl.oauthbearer.jwks.endpoint.refresh.ms'),
  }
}
