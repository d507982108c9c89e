/** Builds the security configuration of a client listener from the settings that apply to it. */

import { ownersBy } from '../../base/security/principal-rules.ts'
import type { World } from '../../base/world.ts'
import { plainUsersOf } from '../../kafka/config/security.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { ListenerSecurity } from '../../kafka/server/listener.ts'
import { tokensOf } from './oauth-verifier.ts'

export function listenerSecurity(settings: Settings, name: string, world: World): ListenerSecurity {
  const { isEncrypted, mechanisms, certificates: demand } = settings.securityOf(name)
  const rules = settings.forListener(name).text('ssl.principal.mapping.rules')
  const sessionMsMax = (mechanism: string) =>
    settings.forListener(name, mechanism).number('connections.max.reauth.ms')
  return {
    isEncrypted,
    mechanisms,
    ...(isEncrypted && { certificates: { demand, nameOf: ownersBy(rules) } }),
    plainUsers: mechanisms.includes('PLAIN') ? plainUsersOf(settings, name) : undefined,
    tokens: mechanisms.includes('OAUTHBEARER')
      ? tokensOf(settings.forListener(name, 'OAUTHBEARER'), world)
      : undefined,
    sessionMsMaxOf: new Map(mechanisms.map((mechanism) => [mechanism, sessionMsMax(mechanism)])),
  }
}
