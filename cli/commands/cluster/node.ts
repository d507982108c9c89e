/** odradek node status|drain|empty|unregister */

import type { Command } from 'commander'
import { statusOf } from '../../../kafka/metadata/fitness/status.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { brokersOf } from '../../client/brokers.ts'
import { type SharedOptions, withCluster, withSharedOptions } from '../../client/session.ts'
import { type Format, printRows } from '../../output.ts'
import { addResizeCommands } from '../placement/resize.ts'
import { addUnregisterCommand } from '../placement/unregister.ts'
import { addDrainCommand } from './drain.ts'

export function addNodeCommands(program: Command): void {
  const group = program
    .command('node')
    .description('Show the status of nodes, or add, remove, drain or empty them')
  withSharedOptions(
    group
      .command('status')
      .description('Show the state of each node and its leader and replica counts'),
  ).action((options: SharedOptions) => withCluster(options, status))
  addDrainCommand(group)
  addResizeCommands(group)
  addUnregisterCommand(group)
}

async function status(cluster: Cluster, format: Format): Promise<void> {
  const response = await brokersOf(cluster)
  const { topics } = await cluster.metadata(null)
  const partitions = topics.flatMap((topic) => topic.partitions)
  const rows = response.brokers.map(({ brokerId, host, port, isFenced }) => ({
    node: brokerId,
    address: `${host}:${port}`,
    state: statusOf({ isFenced }),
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
