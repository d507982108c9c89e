/** User-facing messages for failures that suggest wrong connection options. */
import { isError, ServerIdentityError, UserError } from '../../../base/errors.ts'
import { TokenSourceError } from '../../../base/security/token-source.ts'
import type { Cluster } from '../cluster.ts'
import { ClientError } from '../errors.ts'

/** Returns undefined unless authentication failed or no broker has ever responded. */
export function explainConnection(error: unknown, cluster: Cluster): UserError | undefined {
  const at = cluster.options.bootstrap.join(',')
  if (error instanceof ClientError && error.code === 'denied') {
    const { login } = cluster.options
    if (login?.mechanism === 'OAUTHBEARER') {
      return new UserError(
        `authentication with an OAuth token failed at ${at} (${error.message})`,
        1,
        { code: 'denied' },
      )
    }
    const text = `authentication as ${login?.user} failed at ${at}`
    return new UserError(`${text} (${error.message}); check the user, password and mechanism`, 1, {
      code: 'denied',
    })
  }
  if (error instanceof ClientError && error.cause instanceof TokenSourceError) {
    const cause = error.cause.cause ?? error.cause
    return new UserError(`cannot get an OAuth token for ${at} (${error.message})`, 1, {
      code: 'denied',
      cause,
    })
  }
  if (error instanceof ClientError && !cluster.hasServed) return unreached(at, error)
  return undefined
}

/** Explains a failure before any broker has responded. */
function unreached(at: string, error: ClientError): UserError {
  let reason: Error = error
  let isHungUp = false
  for (let cause: unknown = error; isError(cause); cause = cause.cause) {
    reason = cause
    isHungUp ||= cause instanceof ClientError && ['closed', 'malformed'].includes(cause.code)
  }
  if (isHungUp) {
    return new UserError(
      `the brokers at ${at} closed the connection; if they require TLS or SASL, ` +
        'start with { tls: true, sasl: { user, password } }; if they require a client ' +
        'certificate, pass one that they trust in { tls: { cert, key } }',
      1,
      { code: 'unreachable' },
    )
  }
  if ((reason as { code?: unknown }).code === 'ERR_TLS_CERT_ALTNAME_INVALID') {
    return new UserError(
      `the TLS handshake with ${at} failed (${reason.message}); connect by a name that the ` +
        "certificate has, or pass that name, as in { tls: { ca, servername: 'NAME' } }",
      1,
      { code: 'tls', cause: reason },
    )
  }
  // The messages of these errors contain a host name, which may be `kafka-tls`.
  const { syscall } = reason as { syscall?: unknown }
  const hasHost =
    reason instanceof ClientError || syscall === 'connect' || syscall === 'getaddrinfo'
  const isFromTls = !hasHost && /certificate|TLS|SSL/i.test(reason.message)
  if (isFromTls || reason instanceof ServerIdentityError) {
    return new UserError(
      `the TLS handshake with ${at} failed (${reason.message}); check that the brokers serve ` +
        "TLS for this host name, and pass their CA, as in { tls: { ca: readFileSync('ca.pem') } }",
      1,
      { code: 'tls' },
    )
  }
  const text = `cannot reach a broker at ${at}; start a cluster with \`npx odradek dev\`, `
  return new UserError(`${text}or specify yours with { brokers: 'HOST:PORT' }`, 1, {
    code: 'unreachable',
  })
}
