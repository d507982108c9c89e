/** odradek node add|remove|empty */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import type { RebalancePlan } from '../../../base/wire/messages/rebalance.ts'
import { planVoters, type VoterGoal } from '../../../kafka/metadata/placement/voters.ts'
import {
  type Goal,
  planRebalance,
  rebalanceStatus,
  tryPlanning,
} from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { registeredNodes } from '../../client/brokers.ts'
import { EXIT, int32, type SharedOptions, withCluster } from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printStatus } from '../../output.ts'
import {
  type MoveOptions,
  Moves,
  rebalanceGoal,
  withMoveOptions,
  withReplicationFactor,
} from './rebalance.ts'
import { unregister } from './unregister.ts'
import { changeVoters, nodesOf, voterIdsOf, without } from './voter.ts'

/** The smallest quorum that survives a failure. */
const VOTERS_MIN = 3
const POLL_MS = 250

interface AddOptions extends MoveOptions {
  readonly voter?: boolean
}

export function addResizeCommands(group: Command): void {
  const define = (name: string, description: string) =>
    withMoveOptions(group.command(`${name} <node...>`).description(description))
  const action =
    (run: typeof addNodes) => (texts: string[], options: SharedOptions & AddOptions) => {
      const ids = texts.flatMap((text) => text.split(',')).map((id) => int32(id, 'a node ID'))
      return withCluster(options, (cluster, format) =>
        run(cluster, format, [...new Set(ids)], options),
      )
    }
  withReplicationFactor(
    define(
      'add',
      'Give started nodes their share of the replicas, and votes if the quorum is small',
    ),
  )
    .option('--voter', 'Make the nodes voters, even if the quorum already has three')
    .action(action(addNodes))
  define(
    'remove',
    'Move the replicas and the votes of nodes elsewhere, and unregister them once they stop',
  ).action(action(removeNodes))
  define('empty', 'Move all replicas off nodes that stay in the cluster').action(action(emptyNodes))
}

export async function addNodes(
  cluster: Cluster,
  format: Format,
  ids: readonly number[],
  options: AddOptions,
): Promise<void> {
  await whenRunning(cluster, ids)
  const moves = await Moves.plan(cluster, format, rebalanceGoal(ids, options), options)
  const voters = await voterIdsOf(cluster)
  const nodes = nodesOf(moves.plan)
  const goal = { voters, preferred: ids, mayExchange: true }
  const grown = planVoters(nodes, { ...goal, count: VOTERS_MIN })
  // A quorum grows to three or not at all, because two voters stop if either of them fails.
  const needed = grown.length >= VOTERS_MIN ? grown : voters
  const after = options.voter === true ? [...new Set([...voters, ...ids])] : needed
  const promoted = without(after, voters)
  const demoted = without(voters, after)
  const instead = demoted.length > 0 ? `, instead of ${demoted.join(', ')}` : ''
  if (promoted.length > 0) printStatus(`new voters: ${promoted.join(', ')}${instead}`)
  if (options.dryRun === true) return
  await ask(`add ${nodesText(ids)}?`, options.yes === true)
  await changeVoters(cluster, promoted, demoted)
  await moves.start()
  await moves.finish()
  printStatus(`added ${nodesText(ids)}`)
}

export async function removeNodes(
  cluster: Cluster,
  format: Format,
  ids: readonly number[],
  options: MoveOptions,
): Promise<void> {
  await expectRegistered(cluster, ids)
  const plan = () => Moves.plan(cluster, format, emptyGoal(ids), { ...options, wait: true })
  const voters = await voterIdsOf(cluster)
  const demoted = voters.filter((id) => ids.includes(id))
  const staying = without(voters, ids)
  // Removed voters are replaced, except that an even quorum shrinks to the odd number below.
  const count =
    voters.length % 2 === 0 && voters.length > VOTERS_MIN ? voters.length - 1 : voters.length
  const goal = { voters: staying, count }
  if (staying.length < count && options.dryRun !== true) await awaitSaferVoters(cluster, ids, goal)
  let moves = await plan()
  expectEmptied(moves.plan, ids)
  const after = planVoters(nodesOf(moves.plan), goal)
  const promoted = without(after, staying)
  if (after.length === 0) throw new UserError('no running node would be left as a voter')
  if (demoted.length > 0) {
    await expectMajorityRunning(cluster, after)
    const risk = after.length < VOTERS_MIN ? ', so the cluster stops if one of them fails' : ''
    printStatus(`the voters become ${after.join(', ')}${risk}`)
  }
  if (options.dryRun === true) return
  await ask(`remove ${nodesText(ids)}?`, options.yes === true)
  if (demoted.length > 0) await changeVoters(cluster, promoted, demoted)
  await moves.start(ids)
  await moves.finish()
  // Topics that were created while the user was reading the plan may have replicas there too.
  while (await hasReplicas(cluster, ids)) {
    moves = await plan()
    expectEmptied(moves.plan, ids)
    await moves.start(ids)
    await moves.finish()
  }
  for (const { id, isFenced } of await registeredNodes(cluster)) {
    if (!ids.includes(id)) continue
    if (isFenced) await unregister(cluster, id)
    else printStatus(`node ${id} can now be stopped for good; it is then unregistered`)
  }
}

export async function emptyNodes(
  cluster: Cluster,
  format: Format,
  ids: readonly number[],
  options: MoveOptions,
): Promise<void> {
  await expectRegistered(cluster, ids)
  const moves = await Moves.plan(cluster, format, emptyGoal(ids), options)
  if (options.dryRun !== true) {
    const question = `move the replicas of ${nodesText(ids)} to other nodes?`
    if (moves.count > 0) await ask(question, options.yes === true)
    await moves.start()
    await whenOfflineMovesStarted(cluster)
    await moves.finish()
  }
  expectEmptied(moves.plan, ids)
}

const emptyGoal = (leavingNodes: readonly number[]): Goal => ({
  goal: 'empty',
  leavingNodes,
  joiningNodes: [],
  replicationFactor: 0,
})

const nodesText = (ids: readonly number[]): string =>
  `node${ids.length === 1 ? '' : 's'} ${ids.join(', ')}`

/** Waits for the nodes that would make the safest voters, in case they are only restarting. */
async function awaitSaferVoters(cluster: Cluster, leaving: readonly number[], goal: VoterGoal) {
  const nodes = nodesOf(await tryPlanning(remoteRequests(cluster), emptyGoal(leaving)))
  const possible = planVoters(nodes, goal)
  const allRunning = nodes.map((node) => ({
    ...node,
    state: node.state === 'down' ? 'available' : node.state,
  }))
  const absent = without(planVoters(allRunning, { ...goal, preferred: possible }), possible)
  // A quorum that has too few running candidates shrinks, which the command then says.
  if (absent.length === 0 || possible.length < goal.count) return
  printStatus(`waiting for ${nodesText(absent)}, to keep the voters in separate racks or hosts`)
  if ((await absentAfterWaiting(cluster, absent)) === undefined) return
  printStatus('giving up; run `odradek cluster rebalance` once all nodes are running')
}

function expectEmptied({ stuck }: RebalancePlan, ids: readonly number[]): void {
  if (stuck.length === 0) return
  for (const { topic, partitions } of stuck) {
    printStatus(`cannot move ${topic}:${partitions.join(',')}: every other live node has a replica`)
  }
  const count = stuck.reduce((sum, { partitions }) => sum + partitions.length, 0)
  throw new UserError(
    `${counted(count, 'replica')} cannot be moved off ${nodesText(ids)}; add a node first, or ` +
      'start the nodes that are down',
  )
}

async function expectMajorityRunning(cluster: Cluster, voters: readonly number[]): Promise<void> {
  const running = (await registeredNodes(cluster)).filter(({ isFenced }) => !isFenced)
  const down = voters.filter((id) => running.every((node) => node.id !== id))
  if (2 * down.length < voters.length) return
  throw new UserError(
    `the remaining voters would have no majority while these are down: ${down.join(', ')}; ` +
      'start or remove them first',
  )
}

async function expectRegistered(cluster: Cluster, ids: readonly number[]): Promise<void> {
  const known = [
    ...(await registeredNodes(cluster)).map(({ id }) => id),
    ...(await voterIdsOf(cluster)),
  ]
  const unknown = ids.find((id) => !known.includes(id))
  if (unknown !== undefined) throw new UserError(`node ${unknown} does not exist`, EXIT.notFound)
}

/** A node that has just been started may not have registered yet. */
async function whenRunning(cluster: Cluster, ids: readonly number[]): Promise<void> {
  const absent = await absentAfterWaiting(cluster, ids)
  if (absent === undefined) return
  throw new UserError(
    `node ${absent} has not joined the cluster, or is drained; start or restart it with the ` +
      "cluster's controller.quorum.voters, and check its log",
    EXIT.notFound,
  )
}

/** Returns a node that is still not running after the client's timeout, if there is one. */
async function absentAfterWaiting(cluster: Cluster, ids: readonly number[]) {
  const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
  for (;;) {
    const running = (await registeredNodes(cluster)).filter(({ isFenced }) => !isFenced)
    const absent = ids.find((id) => running.every((node) => node.id !== id))
    if (absent === undefined || cluster.clock.monotonicMs() >= deadlineMs) return absent
    await cluster.pause(POLL_MS)
  }
}

async function hasReplicas(cluster: Cluster, ids: readonly number[]): Promise<boolean> {
  const { nodes } = await planRebalance(remoteRequests(cluster), emptyGoal(ids))
  return nodes.some(({ nodeId, before }) => ids.includes(nodeId) && before.replicas > 0)
}

/** An unclean election can choose a new replica only after its reassignment has started. */
async function whenOfflineMovesStarted(cluster: Cluster): Promise<void> {
  for (;;) {
    const live = (await cluster.metadata([])).brokers.map(({ nodeId }) => nodeId)
    const isLive = (id: number) => live.includes(id)
    const { moves } = await rebalanceStatus(remoteRequests(cluster))
    const isDue = ({ from, to, hasStarted }: (typeof moves)[number]) =>
      !hasStarted && !from.some(isLive) && to.every((id) => from.includes(id) || isLive(id))
    if (!moves.some(isDue)) return
    await cluster.pause(POLL_MS)
  }
}
