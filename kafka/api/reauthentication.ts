/** SASL re-authentication (KIP-368), as handlers see it. */
export interface ReauthenticationResult {
  readonly errorCode: number
  readonly errorMessage: string | null
  readonly authBytes: Buffer
  /** 0 if the session does not expire. */
  readonly sessionLifetimeMs: number
}

export interface Reauthentication {
  /** Whether the client authenticated with a delegation token (KIP-48). */
  readonly isByToken: boolean
  begin(mechanism: string): { readonly errorCode: number; readonly mechanisms: readonly string[] }
  step(message: Buffer): Promise<ReauthenticationResult>
}
