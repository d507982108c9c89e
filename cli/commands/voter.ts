/** odradek cluster add-voter|remove-voter: changes the voters of a running quorum (KIP-853). */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { type Cluster, check } from '../../client/cluster.ts'
import { addRaftVoter } from '../../kafka/api/80-add-raft-voter.ts'
import { removeRaftVoter } from '../../kafka/api/81-remove-raft-voter.ts'
import { quorumOf } from '../client/quorum.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { printStatus } from '../output.ts'

export function addVoterCommands(group: Command): void {
  withSharedOptions(
    group
      .command('add-voter <node>')
      .description('Promote an observer to a voter of the metadata quorum'),
  ).action((node: string, options: SharedOptions) =>
    withCluster(options, (cluster) => addVoter(cluster, int32(node, 'node'))),
  )
  withSharedOptions(
    group
      .command('remove-voter <node>')
      .description('Remove a voter from the metadata quorum, for example to decommission it'),
  ).action((node: string, options: SharedOptions) =>
    withCluster(options, (cluster) => removeVoter(cluster, int32(node, 'node'))),
  )
}

async function addVoter(cluster: Cluster, voterId: number): Promise<void> {
  const { observers, currentVoters } = await quorumOf(cluster)
  if (currentVoters.some((one) => one.replicaId === voterId)) {
    throw new UserError(`node ${voterId} is already a voter`, EXIT.usage)
  }
  const observer = observers.find((one) => one.replicaId === voterId)
  if (observer === undefined) {
    throw new UserError(
      `node ${voterId} is not an observer of the metadata quorum; start it, and check that ` +
        '`odradek cluster quorum` lists it',
      EXIT.usage,
    )
  }
  const controller = await cluster.controller()
  const response = await controller.request(
    addRaftVoter,
    {
      clusterId: null,
      timeoutMs: cluster.options.timeoutMs,
      voterId,
      voterDirectoryId: observer.replicaDirectoryId!,
      // The other nodes get the address from the broker's registration.
      listeners: [],
      ackWhenCommitted: true,
    },
    cluster.options.timeoutMs,
  )
  check(response.errorCode, response.errorMessage ?? 'add-voter')
  await printVoters(cluster, `node ${voterId} is now a voter`)
}

async function removeVoter(cluster: Cluster, voterId: number): Promise<void> {
  const { currentVoters } = await quorumOf(cluster)
  const voter = currentVoters.find((one) => one.replicaId === voterId)
  if (voter === undefined) throw new UserError(`node ${voterId} is not a voter`, EXIT.usage)
  const controller = await cluster.controller()
  const response = await controller.request(
    removeRaftVoter,
    { clusterId: null, voterId, voterDirectoryId: voter.replicaDirectoryId! },
    cluster.options.timeoutMs,
  )
  check(response.errorCode, response.errorMessage ?? 'remove-voter')
  await printVoters(cluster, `node ${voterId} is no longer a voter`)
}

async function printVoters(cluster: Cluster, what: string): Promise<void> {
  const { currentVoters } = await quorumOf(cluster)
  const ids = currentVoters.map((one) => one.replicaId).sort((a, b) => a - b)
  printStatus(`${what}; voters: ${ids.join(', ')}`)
}
