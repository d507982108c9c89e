/** odradek node unregister: the last step in decommissioning a node. */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { unregisterNode } from '../../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { registeredNodes } from '../../client/brokers.ts'
import { quorumOf } from '../../client/quorum.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printStatus } from '../../output.ts'

export function addUnregisterCommand(group: Command): void {
  withSharedOptions(
    group
      .command('unregister <node>')
      .description('Unregister a node that has been stopped permanently'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((node: string, options: SharedOptions & { yes?: boolean }) =>
      withCluster(options, async (cluster) => {
        const nodeId = int32(node, 'node')
        await expectRemovable(cluster, nodeId)
        await ask(`unregister node ${nodeId}?`, options.yes === true)
        await unregister(cluster, nodeId)
      }),
    )
}

export async function unregister(cluster: Cluster, brokerId: number): Promise<void> {
  await unregisterNode(remoteRequests(cluster), brokerId)
  printStatus(`unregistered node ${brokerId}`)
}

/** Throws UserError if the cluster still needs the node, or if it would register again. */
async function expectRemovable(cluster: Cluster, nodeId: number): Promise<void> {
  const broker = (await registeredNodes(cluster)).find(({ id }) => id === nodeId)
  if (broker === undefined) throw new UserError(`node ${nodeId} does not exist`, EXIT.notFound)
  const { currentVoters } = await quorumOf(cluster)
  const { topics } = await cluster.metadata(null)
  const held = topics
    .flatMap(({ partitions }) => partitions)
    .filter(({ replicaNodes }) => replicaNodes.includes(nodeId)).length
  const wrong = [
    [!broker.isFenced, `node ${nodeId} is running; stop it first`],
    [
      currentVoters.some(({ replicaId }) => replicaId === nodeId),
      `node ${nodeId} is a voter; run ` +
        `\`${commandOf('odradek cluster remove-voter', [nodeId])}\` first`,
    ],
    [
      held > 0,
      `node ${nodeId} has ${held} replicas; run ` +
        `\`${commandOf('odradek node empty', [nodeId])}\` first`,
    ],
  ] as const
  const found = wrong.find(([isWrong]) => isWrong)
  if (found !== undefined) throw new UserError(found[1], EXIT.usage)
}
