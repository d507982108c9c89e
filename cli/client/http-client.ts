/**
 * The HTTP client of all commands, for nodes and schema registries. It takes its CAs and its
 * credentials from --command-config.
 *
 * Invariant: the credentials go only to a server of this cluster that has asked for them, and only
 * over TLS or the loopback interface.
 */

import type { IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import { text } from 'node:stream/consumers'
import { isLoopbackHost } from '../../base/address.ts'
import { CLUSTER_HEADER } from '../../http/api/common.ts'
import { type SaslCredentials, tokenOf } from '../../libraries/client/connection.ts'
import { httpsOptionsOf } from '../../libraries/client/options/config-file.ts'
import { basicAuthorization, httpRequest } from '../../libraries/schemas/http-transport.ts'
import { printStatus } from '../output.ts'
import { accessOf, securityOf } from './client-properties.ts'

const REDIRECTS_MAX = 5

/**
 * Decides whether a server is ours, from the cluster ID in its 401 response and from whether a CA
 * in the file has signed its certificate.
 */
type IsOwn = (clusterId: string | undefined, hasOwnCa: boolean) => boolean | Promise<boolean>

export const isCertificateError = (error: unknown): boolean =>
  /CERT|UNABLE_TO_VERIFY/.test(String((error as NodeJS.ErrnoException).code))

/** Whether a node rejected a request because this address serves only `/metrics/*` and probes. */
export const isMonitoringOnly = (response: { status: number; body: string }): boolean =>
  response.status === 403 && response.body.includes('NOT_SERVED_HERE')

export class HttpClient {
  readonly #file: string | undefined
  readonly #isOwn: IsOwn
  readonly #tlsByOrigin = new Map<string, RequestOptions>()
  /** The credentials for each origin that has asked for some, unless they are withheld. */
  readonly #logins = new Map<string, Promise<SaslCredentials | undefined>>()

  constructor(commandConfig: string | undefined, isOwn: IsOwn = () => true) {
    this.#file = commandConfig
    this.#isOwn = isOwn
  }

  async get(url: URL, timeoutMs: number) {
    const options = { signal: AbortSignal.timeout(timeoutMs) }
    let response = await this.request(url, options)
    for (let at = url, count = 0; response.headers.location && count < REDIRECTS_MAX; count++) {
      at = new URL(response.resume().headers.location!, at)
      // The user has not named the host that a redirect leads to.
      const isSameHost = at.hostname === url.hostname
      response = await (isSameHost ? this.request(at, options) : this.anonymous(at, options))
    }
    return { status: response.statusCode!, headers: response.headers, body: await text(response) }
  }

  /** Authenticates if the server requires it, unless `options` has credentials of its own. */
  async request(url: URL, options: RequestOptions, body?: string): Promise<IncomingMessage> {
    if ('authorization' in (options.headers ?? {})) return this.anonymous(url, options, body)
    let login = await this.#logins.get(url.origin)
    if (login === undefined) {
      const response = await this.anonymous(url, options, body)
      if (response.statusCode !== 401) return response
      if (!this.#logins.has(url.origin)) this.#logins.set(url.origin, this.#loginFor(url, response))
      login = await this.#logins.get(url.origin)
      if (login === undefined) return response
      response.resume()
    }
    const authorization =
      login.mechanism === 'OAUTHBEARER'
        ? `Bearer ${await tokenOf(login)}`
        : basicAuthorization(login.user, login.password)
    return this.anonymous(url, { ...options, headers: { ...options.headers, authorization } }, body)
  }

  /** Sends a request without the credentials of the file. */
  async anonymous(url: URL, options: RequestOptions, body?: string): Promise<IncomingMessage> {
    if (url.protocol !== 'https:') return httpRequest(url, options, body)
    const send = async (tls: RequestOptions) => {
      const response = await httpRequest(url, { ...tls, ...options }, body)
      this.#tlsByOrigin.set(url.origin, tls)
      return response
    }
    try {
      return await send(this.#tlsByOrigin.get(url.origin) ?? httpsOptionsOf(securityOf(this.#file)))
    } catch (error) {
      if (!isCertificateError(error)) throw error
      // A proxy or an external registry may have a certificate from one of the default CAs.
      return send({}).catch(() => Promise.reject(error))
    }
  }

  async #loginFor(url: URL, { headers }: IncomingMessage): Promise<SaslCredentials | undefined> {
    const { login } = accessOf(this.#file)
    if (login === undefined) return undefined
    const isPrivate = url.protocol === 'https:' || isLoopbackHost(url.hostname)
    const hasOwnCa = this.#tlsByOrigin.get(url.origin)?.ca !== undefined
    const clusterId = headers[CLUSTER_HEADER]?.toString()
    if (isPrivate && (await this.#isOwn(clusterId, hasOwnCa))) return login
    const reason = isPrivate
      ? 'is not known to belong to the cluster at --bootstrap'
      : 'does not use https://'
    printStatus(`warning: ${url.origin} ${reason}, so it gets no credentials from ${this.#file}`)
    return undefined
  }
}
