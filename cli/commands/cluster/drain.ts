/** odradek node drain: moves leadership away from the node on this machine. */

import { text } from 'node:stream/consumers'
import type { Command } from 'commander'
import { isLoopbackHost } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import {
  DRAIN_HEADER,
  DRAIN_MAX_MS,
  DRAIN_TOKEN_HEADER,
  type DrainResult,
} from '../../../http/api/node.ts'
import { ROUTES, urlPathOf } from '../../../http/api/routes.ts'
import { readDrainToken } from '../../../http/server/drain-token.ts'
import { httpUrlOf } from '../../client/http-address.ts'
import { HttpClient } from '../../client/http-client.ts'
import { commandConfigOption, EXIT, timeoutOf } from '../../client/session.ts'
import { printStatus } from '../../output.ts'

const DEFAULT_HTTP = '127.0.0.1:9644'
/** How long the node may take to respond after the drain has timed out. */
const RESPONSE_MS = 5000

interface DrainOptions {
  readonly http: string
  readonly timeout: string
  readonly commandConfig?: string
}

export function addDrainCommand(group: Command): void {
  group
    .command('drain')
    .description('Move leadership away from the node on this machine before stopping it')
    .option('--http <address>', 'HTTP address (http.address) of the node', DEFAULT_HTTP)
    .option(
      '--timeout <ms>',
      'Maximum time to wait for the drain, in milliseconds or such as 2m',
      '60000',
    )
    .addOption(commandConfigOption())
    .action(drain)
}

async function drain(options: DrainOptions): Promise<void> {
  const timeoutMs = timeoutOf(options.timeout, DRAIN_MAX_MS)
  const url = new URL(urlPathOf(ROUTES.drain), httpUrlOf(options.http))
  const http = new HttpClient(options.commandConfig)
  let response = await post(http.anonymous.bind(http), url, timeoutMs)
  if (response.status === 401) {
    response = await post(http.request.bind(http), url, timeoutMs, tokenFor(response.body, url))
  }
  if (response.status === 401) {
    throw new UserError(
      'the node requires authentication: run this command as the operating system user of the ' +
        'node, or pass --command-config for a user with the Alter permission on the cluster',
      EXIT.denied,
    )
  }
  if (response.status === 504) {
    if (resultOf(response.body).hasSuccessor === false) {
      const reason = 'no other node is running, or the quorum has no leader'
      throw new UserError(`no node can take over the leadership: ${reason}`, EXIT.timeout)
    }
    throw new UserError(`the node was not drained within ${timeoutMs} ms`, EXIT.timeout)
  }
  if (response.status !== 200) {
    const exitCode = response.status === 403 ? EXIT.denied : EXIT.failure
    throw new UserError(`the node rejected the request: ${response.body}`, exitCode)
  }
  printStatus('the node is drained and no longer leads any partition')
  const { strandedPartitions = 0 } = resultOf(response.body)
  if (strandedPartitions === 0) return
  printStatus(
    'warning: partitions without another in-sync replica are offline until the node is ' +
      `restarted: ${strandedPartitions}`,
  )
}

/** A proxy may respond with something other than JSON. */
function resultOf(body: string): Partial<DrainResult> {
  try {
    return JSON.parse(body) ?? {}
  } catch {
    return {}
  }
}

async function post(send: HttpClient['request'], url: URL, timeoutMs: number, token?: string) {
  try {
    const response = await send(url, {
      method: 'POST',
      agent: false,
      headers: { [DRAIN_HEADER]: String(timeoutMs), ...(token && { [DRAIN_TOKEN_HEADER]: token }) },
      signal: AbortSignal.timeout(timeoutMs + RESPONSE_MS),
    })
    return { status: response.statusCode, body: await text(response) }
  } catch (error) {
    if (error instanceof UserError) throw error
    throw new UserError(`cannot reach a node at ${url}`, EXIT.unreachable, { cause: error })
  }
}

/** Reads the drain token from the file that a node on this machine names in its 401 response. */
function tokenFor(body: string, { hostname, port }: URL): string | undefined {
  let file: unknown
  try {
    file = JSON.parse(body)?.tokenFile
  } catch {
    return undefined
  }
  if (typeof file !== 'string' || !isLoopbackHost(hostname)) return undefined
  return readDrainToken(file, Number(port || 80))
}
