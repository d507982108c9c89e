/** Authenticates to a node's HTTP endpoints with the same credentials as for the Kafka protocol. */

import { tokenOf } from '../../libraries/client/connection.ts'
import { isLoopback } from '../commands/support/doctor-checks.ts'
import { accessOf } from './client-properties.ts'

/**
 * Returns the headers for a request to `address` (HOST:PORT). The endpoints are not encrypted, so
 * credentials are sent only to loopback addresses. Throws UserError, whose message never includes a
 * password.
 */
export async function httpHeaders(
  address: string,
  commandConfig?: string,
): Promise<Record<string, string>> {
  const host = address.replace(/:\d+$/, '').replace(/^\[|\]$/g, '')
  const login = isLoopback(host) ? accessOf(commandConfig).login : undefined
  if (login === undefined) return {}
  if (login.mechanism === 'OAUTHBEARER') return { authorization: `Bearer ${await tokenOf(login)}` }
  const pair = Buffer.from(`${login.user}:${login.password}`).toString('base64')
  return { authorization: `Basic ${pair}` }
}
