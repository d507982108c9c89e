/** odradek node status|drain|empty|unregister */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { DRAIN_HEADER, DRAIN_PATH } from '../../http/admin.ts'
import type { Cluster } from '../../kafka/client/cluster.ts'
import {
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { type Format, printRows, printStatus } from '../output.ts'
import { brokersOf } from './cluster.ts'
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
      { title: 'LEADS', value: (row) => row.leads },
      { title: 'REPLICAS', value: (row) => row.replicas },
      { title: 'OUT OF SYNC', value: (row) => row.outOfSync },
    ],
    format,
  )
}

async function drain(options: { http: string; timeout: string }): Promise<void> {
  const timeoutMs = wholeNumber(options.timeout, '--timeout')
  const url = `http://${options.http}${DRAIN_PATH}`
  let response: Response
  try {
    response = await fetch(url, {
      method: 'POST',
      headers: { [DRAIN_HEADER]: String(timeoutMs) },
      signal: AbortSignal.timeout(timeoutMs + 5000),
    })
  } catch (error) {
    throw new UserError(`cannot reach a node at ${url}`, EXIT.unreachable, { cause: error })
  }
  if (response.status === 504) {
    throw new UserError(`the node was not drained within ${timeoutMs} ms`, EXIT.timeout)
  }
  if (response.status !== 200)
    throw new UserError(`the node rejected the request: ${await response.text()}`)
  printStatus('the node is drained and no longer leads any partition')
}
