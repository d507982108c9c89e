/** Explains why this client rejected the TLS certificate of a broker. */

const PROBLEMS: readonly (readonly [code: RegExp, text: string])[] = [
  [/^CERT_HAS_EXPIRED$/, 'has expired; replace it on the node'],
  [/^CERT_NOT_YET_VALID$/, 'is not valid yet; check the clocks'],
  [/^ERR_TLS_CERT_ALTNAME_INVALID$/, 'does not name this host; use a name that it has'],
  [
    /SELF_SIGNED_CERT|^UNABLE_TO_(GET_ISSUER|VERIFY)|^CERT_SIGNATURE_FAILURE$/,
    "is not signed by a CA that this client trusts; check the client's truststore",
  ],
]

/** Returns undefined unless a certificate has caused the error, or one of its causes. */
export function certificateProblem(error: unknown): string | undefined {
  if (typeof error !== 'object' || error === null) return undefined
  const { code, cause } = error as { code?: unknown; cause?: unknown }
  const text = PROBLEMS.find(([pattern]) => pattern.test(String(code)))?.[1]
  return text === undefined ? certificateProblem(cause) : `its TLS certificate ${text}`
}
