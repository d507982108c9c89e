/** odradek node status|drain|empty|unregister */

import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import type { Cluster } from '../../client/cluster.ts'
import { DRAIN_HEADER, DRAIN_PATH, DRAIN_TOKEN_HEADER } from '../../http/admin.ts'
import { readDrainToken } from '../../http/drain-token.ts'
import { httpUrlOf } from '../client/http-address.ts'
import { httpHeaders } from '../client/http-auth.ts'
import {
  commandConfigOption,
  EXIT,
  type SharedOptions,
  timeoutOf,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { type Format, printRows, printStatus } from '../output.ts'
import { brokersOf } from './cluster.ts'
import { isLoopback } from './doctor-checks.ts'
import { addEmptyCommand } from './empty-node.ts'
import { addUnregisterCommand } from './unregister.ts'

const DEFAULT_HTTP = '127.0.0.1:9644'

export function addNodeCommands(program: Command): void {
  const group = program
    .command('node')
    .description('Show the status of nodes, or drain, empty or unregister a node')
  withSharedOptions(
    group
      .command('status')
      .description('Show the state of each node and its leader and replica counts'),
  ).action((options: SharedOptions) => withCluster(options, status))
  group
    .command('drain')
    .description('Move leadership away from the node on this machine before stopping it')
    .option('--http <address>', 'HTTP address (http.address) of the node', DEFAULT_HTTP)
    .option('--timeout <ms>', 'Maximum time to wait for the drain, in milliseconds', '60000')
    .addOption(commandConfigOption())
    .action(drain)
  addEmptyCommand(group)
  addUnregisterCommand(group)
}

async function status(cluster: Cluster, format: Format): Promise<void> {
  const response = await brokersOf(cluster)
  const { topics } = await cluster.metadata(null)
  const partitions = topics.flatMap((topic) => topic.partitions)
  const rows = response.brokers.map(({ brokerId, host, port, isFenced }) => ({
    node: brokerId,
    address: `${host}:${port}`,
    state: isFenced ? 'fenced' : 'running',
    leads: partitions.filter((one) => one.leaderId === brokerId).length,
    replicas: partitions.filter((one) => one.replicaNodes.includes(brokerId)).length,
    outOfSync: partitions.filter(
      (one) => one.replicaNodes.includes(brokerId) && !one.isrNodes.includes(brokerId),
    ).length,
  }))
  printRows(
    rows,
    [
      { title: 'NODE', value: (row) => row.node },
      { title: 'KAFKA', value: (row) => row.address },
      { title: 'STATE', value: (row) => row.state },
      { title: 'LEADERS', value: (row) => row.leads },
      { title: 'REPLICAS', value: (row) => row.replicas },
      { title: 'OUT OF SYNC', value: (row) => row.outOfSync },
    ],
    format,
  )
}

interface DrainOptions {
  readonly http: string
  readonly timeout: string
  readonly commandConfig?: string
}

async function drain(options: DrainOptions): Promise<void> {
  const timeoutMs = timeoutOf(options.timeout)
  const url = new URL(DRAIN_PATH, httpUrlOf(options.http))
  const post = async (credentials: Record<string, string>) => {
    try {
      return await fetch(url, {
        method: 'POST',
        headers: { [DRAIN_HEADER]: String(timeoutMs), ...credentials },
        redirect: 'manual',
        signal: AbortSignal.timeout(timeoutMs + 5000),
      })
    } catch (error) {
      throw new UserError(`cannot reach a node at ${url}`, EXIT.unreachable, { cause: error })
    }
  }
  let response = await post({})
  if (response.status === 401) {
    const token = await tokenFor(response, url)
    response = await post(
      token === undefined
        ? await httpHeaders(url.host, options.commandConfig)
        : { [DRAIN_TOKEN_HEADER]: token },
    )
  }
  if (response.status === 401) {
    throw new UserError(
      'the node requires authentication: run this command as the operating system user of the ' +
        'node, or pass --command-config for a user with the Alter permission on the cluster',
      EXIT.denied,
    )
  }
  if (response.status === 504) {
    throw new UserError(`the node was not drained within ${timeoutMs} ms`, EXIT.timeout)
  }
  if (response.status !== 200) {
    const exitCode = response.status === 403 ? EXIT.denied : EXIT.failure
    throw new UserError(`the node rejected the request: ${await response.text()}`, exitCode)
  }
  printStatus('the node is drained and no longer leads any partition')
}

/** Reads the drain token from the file that a node on this machine names in its 401 response. */
async function tokenFor(response: Response, { hostname, port }: URL): Promise<string | undefined> {
  const body = (await response.json().catch(() => null)) as { tokenFile?: unknown } | null
  const file = body?.tokenFile
  if (typeof file !== 'string' || !isLoopback(hostname.replace(/^\[|\]$/g, ''))) return undefined
  return readDrainToken(file, Number(port || 80))
}
