/** odradek cluster add-voter|remove-voter: changes the voters of a running quorum (KIP-853). */

import type { Command } from 'commander'
import { hostPort } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import { DUPLICATE_VOTER, INVALID_REQUEST, VOTER_NOT_FOUND } from '../../../base/wire/errors.ts'
import type { RebalancePlan } from '../../../base/wire/messages/rebalance.ts'
import type { PlacementNode, PlacementState } from '../../../kafka/metadata/placement/layout.ts'
import { addVoter, removeVoter } from '../../../libraries/client/admin/nodes.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { hasCode } from '../../../libraries/client/errors.ts'
import { quorumOf } from '../../client/quorum.ts'
import {
  EXIT,
  int32,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { printStatus } from '../../output.ts'

const RETRY_MS = 200
const RETRY_FOR_MS = 5000
/** The last two mean that an earlier attempt has succeeded. */
const MOMENTARY = [INVALID_REQUEST, DUPLICATE_VOTER, VOTER_NOT_FOUND]

export function addVoterCommands(group: Command): void {
  withSharedOptions(
    group
      .command('add-voter <node>')
      .description('Promote an observer to a voter of the metadata quorum'),
  ).action((node: string, options: SharedOptions) =>
    withCluster(options, (cluster) => promote(cluster, int32(node, 'node'))),
  )
  withSharedOptions(
    group
      .command('remove-voter <node>')
      .description('Remove a voter from the metadata quorum, for example to decommission it'),
  ).action((node: string, options: SharedOptions) =>
    withCluster(options, (cluster) => demote(cluster, int32(node, 'node'))),
  )
}

async function promote(cluster: Cluster, id: number): Promise<void> {
  const { currentVoters } = await quorumOf(cluster)
  if (currentVoters.some(({ replicaId }) => replicaId === id)) {
    throw new UserError(`node ${id} is already a voter`, EXIT.usage)
  }
  await changeVoters(cluster, [id], [])
}

async function demote(cluster: Cluster, id: number): Promise<void> {
  const { currentVoters } = await quorumOf(cluster)
  if (!currentVoters.some(({ replicaId }) => replicaId === id)) {
    throw new UserError(`node ${id} is not a voter`, EXIT.usage)
  }
  await changeVoters(cluster, [], [id])
}

export const voterIdsOf = async (cluster: Cluster): Promise<number[]> =>
  (await quorumOf(cluster)).currentVoters.map(({ replicaId }) => replicaId)

export const without = (ids: readonly number[], others: readonly number[]): number[] =>
  ids.filter((id) => !others.includes(id))

export const nodesOf = ({ nodes }: RebalancePlan): PlacementNode[] =>
  nodes.map(({ nodeId: id, rack, host, state }) => ({
    id,
    rack,
    host,
    state: state as PlacementState,
  }))

/** Adds and then removes voters, one at a time, and prints the resulting setting. */
export async function changeVoters(
  cluster: Cluster,
  added: readonly number[],
  removed: readonly number[],
): Promise<void> {
  if (added.length + removed.length === 0) return
  for (const id of added) await setVoter(cluster, id, true)
  for (const id of removed) await setVoter(cluster, id, false)
  const { currentVoters, nodes } = await quorumOf(cluster)
  const ids = currentVoters.map(({ replicaId }) => replicaId).sort((a, b) => a - b)
  const changes = [
    ...added.map((id) => `node ${id} is now a voter`),
    ...removed.map((id) => `node ${id} is no longer a voter`),
  ]
  printStatus(`${changes.join('; ')}; voters: ${ids.join(', ')}`)
  const addresses = ids.map((id) => {
    const listener = nodes.find(({ nodeId }) => nodeId === id)?.listeners[0]
    return `${id}@${listener === undefined ? 'HOST:PORT' : hostPort(listener)}`
  })
  printStatus(
    'write this to the settings of every node, so that one with a new disk finds the cluster ' +
      `(no restart is needed):\n  controller.quorum.voters=${addresses.join(',')}`,
  )
  for (const id of removed) printStatus(`if node ${id} stays, also set process.roles=broker on it`)
}

/** The leader rejects a change for a moment after an election, and while a new voter catches up. */
async function setVoter(cluster: Cluster, voterId: number, shouldVote: boolean): Promise<void> {
  const deadlineMs = cluster.clock.monotonicMs() + Math.min(cluster.options.timeoutMs, RETRY_FOR_MS)
  for (;;) {
    const { currentVoters, observers } = await quorumOf(cluster)
    const voter = currentVoters.find(({ replicaId }) => replicaId === voterId)
    if ((voter !== undefined) === shouldVote) return
    const member = voter ?? observers.findLast(({ replicaId }) => replicaId === voterId)
    if (member === undefined) {
      throw new UserError(
        `node ${voterId} is not an observer of the metadata quorum; start it, and check that ` +
          '`odradek cluster quorum` lists it',
        EXIT.usage,
      )
    }
    const change = shouldVote ? addVoter : removeVoter
    try {
      await change(remoteRequests(cluster), {
        voterId,
        voterDirectoryId: member.replicaDirectoryId,
      })
      return
    } catch (error) {
      if (!hasCode(error, MOMENTARY) || cluster.clock.monotonicMs() >= deadlineMs) throw error
      await cluster.pause(RETRY_MS)
    }
  }
}
