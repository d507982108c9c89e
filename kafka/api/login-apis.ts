/** APIs served only on listeners that authenticate clients: SASL and delegation tokens. */
import { saslHandshake } from './17-sasl-handshake.ts'
import { saslAuthenticate } from './36-sasl-authenticate.ts'
import { createDelegationToken } from './38-create-delegation-token.ts'
import { renewDelegationToken } from './39-renew-delegation-token.ts'
import { expireDelegationToken } from './40-expire-delegation-token.ts'
import { describeDelegationToken } from './41-describe-delegation-token.ts'
import type { Api } from './define.ts'

export const loginApis: readonly Api[] = [
  saslHandshake,
  saslAuthenticate,
  createDelegationToken,
  renewDelegationToken,
  expireDelegationToken,
  describeDelegationToken,
]
