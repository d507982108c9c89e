/** Authenticates requests to a registry with the SASL credentials of a client properties file. */
import { isLoopbackHost } from '../../base/address.ts'
import { UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import { tokenSupplier } from '../../base/security/token-source.ts'
import { type Security, textOf } from '../client/options/config-file.ts'
import { FilePassword } from '../client/options/file-password.ts'
import { type HttpOptions, isHttpUrl } from './http-transport.ts'

/**
 * Returns the transport's options for the credentials in `file`. Throws UserError if they
 * would cross the network unencrypted.
 */
export function authorizationOf(
  file: string,
  { login }: Security,
  urls: readonly string[],
): Pick<HttpOptions, 'authorization' | 'password'> {
  if (login === undefined) return {}
  const exposed = urls
    .filter(isHttpUrl)
    .map((one) => new URL(one))
    .find((url) => url.protocol === 'http:' && !url.username && !isLoopbackHost(url.hostname))
  if (exposed !== undefined) {
    throw new UserError(
      `${exposed.origin} does not use https://, so it cannot get the credentials of configFile`,
    )
  }
  if (login.mechanism !== 'OAUTHBEARER') return { password: new FilePassword(file, login) }
  const token = tokenSupplier(login.source, { clock: realClock, fetch, readText: textOf })
  return { authorization: async () => `Bearer ${await token()}` }
}
