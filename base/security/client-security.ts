/** A client's TLS and SASL settings as plain data, which a command can pass to the nodes. */
import type { PasswordMechanism } from './mechanisms.ts'
import type { ClientCredentials } from './token-source.ts'

export interface ClientSecurity<Token = { readonly token: string }> {
  readonly trust?:
    | {
        readonly authorities: string | undefined
        readonly checksHost: boolean
        readonly identity?: { readonly chain: string; readonly key: string } | undefined
      }
    | undefined
  readonly login?:
    | { readonly mechanism: PasswordMechanism; readonly user: string; readonly password: string }
    | {
        readonly mechanism: 'OAUTHBEARER'
        readonly source: ClientCredentials | Token
        readonly extensions?: Readonly<Record<string, string>>
      }
    | undefined
}
