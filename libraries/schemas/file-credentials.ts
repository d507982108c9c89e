/** Authenticates requests to a registry with the SASL credentials of a client properties file. */
import { isLoopbackHost } from '../../base/address.ts'
import { UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import { tokenSupplier } from '../../base/security/token-source.ts'
import { type Security, textOf } from '../client/options/config-file.ts'
import { basicAuthorization, isHttpUrl } from './http-transport.ts'

/**
 * Returns a function that provides the Authorization header. Throws UserError if the credentials
 * would cross the network unencrypted.
 */
export function authorizationOf(
  { login }: Security,
  urls: readonly string[],
): () => Promise<string | undefined> {
  if (login === undefined) return async () => undefined
  const exposed = urls
    .filter(isHttpUrl)
    .map((one) => new URL(one))
    .find((url) => url.protocol === 'http:' && !url.username && !isLoopbackHost(url.hostname))
  if (exposed !== undefined) {
    throw new UserError(
      `${exposed.origin} does not use https://, so it cannot get the credentials of configFile`,
    )
  }
  if (login.mechanism !== 'OAUTHBEARER')
    return async () => basicAuthorization(login.user, login.password)
  const token = tokenSupplier(login.source, { clock: realClock, fetch, readText: textOf })
  return async () => `Bearer ${await token()}`
}
