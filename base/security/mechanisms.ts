/** The SASL mechanisms, named as in `sasl.enabled.mechanisms`. */

export type ScramMechanism = 'SCRAM-SHA-256' | 'SCRAM-SHA-512'
/** The mechanisms that authenticate with a username and password. */
export type PasswordMechanism = ScramMechanism | 'PLAIN'
export type Mechanism = PasswordMechanism | 'OAUTHBEARER'

const PASSWORD_MECHANISMS: readonly PasswordMechanism[] = [
  'SCRAM-SHA-256',
  'SCRAM-SHA-512',
  'PLAIN',
]
export const MECHANISMS: readonly Mechanism[] = [...PASSWORD_MECHANISMS, 'OAUTHBEARER']

export const isMechanism = (name: string): name is Mechanism =>
  (MECHANISMS as readonly string[]).includes(name)

export const isPasswordMechanism = (name: string): name is PasswordMechanism =>
  (PASSWORD_MECHANISMS as readonly string[]).includes(name)

/** The server side of one SASL authentication exchange. */
export interface Exchange {
  /** The user that the client has named, if it exists. Any other name may be a password. */
  readonly claimedUser?: string | undefined
  /** Handles a client message. It is called again only if the result is 'next'. */
  step(message: Buffer): Step | Promise<Step>
}

export type Step =
  | { readonly kind: 'next'; readonly answer: Buffer }
  | {
      readonly kind: 'done'
      readonly answer: Buffer
      readonly user: string
      /** The wall-clock time at which the credential expires. Undefined if it never does. */
      readonly endsAtMs?: number
      /** True if the client authenticated with a delegation token. */
      readonly isByToken?: boolean
      /** Returns true once the credential has been deleted or replaced. */
      readonly isRevoked?: () => boolean
    }
  /** `reason` is only logged. The client learns only that authentication failed. */
  | {
      readonly kind: 'refused'
      readonly reason: string
      /**
       * True if the credentials could not be checked. The connection is then closed without a
       * response, because clients retry after a disconnect but treat any SASL error as fatal.
       */
      readonly isRetriable?: boolean
    }
