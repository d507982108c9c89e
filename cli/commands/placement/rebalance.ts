/**
 * odradek cluster rebalance, and the steps that it shares with the commands that resize a cluster.
 */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { counted } from '../../../base/units.ts'
import type { RebalancePlan, RebalanceStatus } from '../../../base/wire/messages/rebalance.ts'
import { planVoters } from '../../../kafka/metadata/placement/voters.ts'
import {
  cancelRebalance,
  DEFAULT_THROTTLE_RATE,
  type Goal,
  rebalanceStatus,
  startRebalance,
  tryPlanning,
} from '../../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { parseSize } from '../../../libraries/client/options/setting-units.ts'
import {
  EXIT,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printStatus } from '../../output.ts'
import { printPlan } from './plan-output.ts'
import { followRebalance, keyOf } from './progress.ts'
import { changeVoters, nodesOf, voterIdsOf, without } from './voter.ts'

const DEFAULT_THROTTLE = `${DEFAULT_THROTTLE_RATE / 1_000_000}MB`
const REPLICATION_FACTOR_MAX = 0x7fff

export interface MoveOptions {
  readonly yes?: boolean
  readonly wait?: boolean
  readonly dryRun?: boolean
  readonly throttle?: string
  readonly replicationFactor?: string
}

/** Adds the options of every command that moves replicas. */
export function withMoveOptions(command: Command): Command {
  return withSharedOptions(command)
    .option('--yes', 'Do not ask for confirmation')
    .option('--wait', 'Wait until all replicas have moved, and show the progress')
    .option('--dry-run', 'Show the plan and change nothing')
    .option(
      '--throttle <rate>',
      'Bytes per second that each node may send or receive, such as 100MB, or none ' +
        `(default: the rate of the rebalance in progress, or ${DEFAULT_THROTTLE})`,
    )
}

export function withReplicationFactor(command: Command): Command {
  return command.option(
    '--replication-factor <count>',
    'Also add replicas to every topic that has fewer than this',
  )
}

export function addRebalanceCommand(group: Command): void {
  const command = group
    .command('rebalance')
    .description('Even out replicas, leaders and disk usage, and complete the internal topics')
  withReplicationFactor(withMoveOptions(command))
    .option('--cancel', 'Cancel the rebalance in progress')
    .action((options: SharedOptions & MoveOptions & { cancel?: boolean }) =>
      withCluster(options, (cluster, format) =>
        options.cancel === true ? cancel(cluster, options) : rebalance(cluster, format, options),
      ),
    )
}

async function cancel(cluster: Cluster, { dryRun }: MoveOptions): Promise<void> {
  if (dryRun === true)
    throw new UserError('--cancel and --dry-run cannot be used together', EXIT.usage)
  const count = await cancelRebalance(remoteRequests(cluster))
  printStatus(count === 0 ? 'no rebalance is in progress' : `cancelled ${counted(count, 'move')}`)
}

export async function rebalance(cluster: Cluster, format: Format, options: MoveOptions) {
  const goal = rebalanceGoal([], options)
  const moves = await Moves.plan(cluster, format, goal, options, goal.replicationFactor === 0)
  const voters = await voterIdsOf(cluster)
  const nodes = moves.plan.obstacle === '' ? nodesOf(moves.plan) : []
  const after = planVoters(nodes, { voters, count: voters.length, mayExchange: true })
  const promoted = without(after, voters)
  const hasMoves = moves.count > 0 || moves.isInProgress
  if (promoted.length > 0) printStatus(`the voters become ${after.join(', ')}`)
  else if (!hasMoves) return printStatus('the cluster is balanced')
  if (options.dryRun === true) return
  if (moves.addsMoves) await ask(`make ${counted(moves.count, 'move')}?`, options.yes === true)
  else if (promoted.length > 0) await ask('change the voters?', options.yes === true)
  await changeVoters(cluster, promoted, without(voters, after))
  if (!hasMoves) return
  await moves.start()
  await moves.finish()
}

export function rebalanceGoal(joiningNodes: readonly number[], options: MoveOptions): Goal {
  const { replicationFactor: text } = options
  const replicationFactor =
    text === undefined ? 0 : numberIn(text, '--replication-factor', 1, REPLICATION_FACTOR_MAX)
  return { goal: 'rebalance', leavingNodes: [], joiningNodes, replicationFactor }
}

interface MovesDeps {
  readonly cluster: Cluster
  readonly goal: Goal
  readonly plan: RebalancePlan
  /** The unfinished moves of an earlier plan, whose result this plan starts from. */
  readonly earlier: RebalanceStatus['moves']
  readonly throttleBytesPerSecond: number
  readonly waits: boolean
}

/** A plan that has been shown to the user. */
export class Moves {
  readonly #deps: MovesDeps

  /** With `mayContinue`, the rebalance in progress is taken as it is if no new plan is possible. */
  static async plan(
    cluster: Cluster,
    format: Format,
    goal: Goal,
    options: MoveOptions,
    mayContinue = false,
  ): Promise<Moves> {
    const chosen = bytesPerSecond(options.throttle ?? DEFAULT_THROTTLE)
    const { moves: earlier, throttleBytesPerSecond: current } = await rebalanceStatus(
      remoteRequests(cluster),
    )
    const keepsRate = earlier.length > 0 && options.throttle === undefined
    const throttleBytesPerSecond = keepsRate ? current : chosen
    if (earlier.length > 0) printStatus(`${counted(earlier.length, 'earlier move')} not yet done`)
    let plan = await tryPlanning(remoteRequests(cluster), goal)
    const isRateChange = options.throttle !== undefined && options.yes !== true
    if (isRateChange && mayContinue && earlier.length > 0) {
      plan = { ...plan, obstacle: '--throttle without --yes changes only the rate' }
    }
    if (plan.obstacle === '') printPlan(plan, throttleBytesPerSecond, format)
    else if (mayContinue && earlier.length > 0) {
      printStatus(`continuing only those, because ${plan.obstacle}`)
      plan = { ...plan, moves: earlier.map((move) => ({ ...move, earlierTo: [], sizeBytes: 0 })) }
    } else throw new UserError(plan.obstacle)
    const waits = options.wait === true
    return new Moves({ cluster, goal, plan, earlier, throttleBytesPerSecond, waits })
  }

  private constructor(deps: MovesDeps) {
    this.#deps = deps
  }

  get plan(): RebalancePlan {
    return this.#deps.plan
  }

  get count(): number {
    return this.plan.moves.length
  }

  get isInProgress(): boolean {
    return this.#deps.earlier.length > 0
  }

  /** False if the plan only repeats moves that have already been confirmed. */
  get addsMoves(): boolean {
    const confirmed = new Set(this.#deps.earlier.map((move) => `${keyOf(move)} ${move.to}`))
    return this.plan.moves.some((move) => !confirmed.has(`${keyOf(move)} ${move.to}`))
  }

  /** `leavingNodes` are removed from the cluster, and not only emptied. */
  start(leavingNodes: readonly number[] = []): Promise<void> {
    const { cluster, goal, plan, throttleBytesPerSecond } = this.#deps
    const nodes = { leavingNodes, joiningNodes: goal.joiningNodes }
    return startRebalance(remoteRequests(cluster), {
      ...nodes,
      moves: plan.moves,
      throttleBytesPerSecond,
    })
  }

  /** Follows the moves to their end if the user wants to wait. */
  async finish(): Promise<void> {
    if (this.count === 0 && !this.isInProgress) return
    const { cluster, earlier, waits, goal } = this.#deps
    if (!waits) {
      printStatus(
        'the moves continue in the background; `odradek partition moves` lists them, and ' +
          '`odradek cluster rebalance --cancel` cancels them',
      )
      return
    }
    const started = earlier.filter(({ hasStarted }) => hasStarted)
    const all = new Map([...started, ...this.plan.moves].map((move) => [keyOf(move), move]))
    await followRebalance(cluster, [...all.values()], goal)
    printStatus('all moves are complete')
  }
}

/** Parses a rate such as `20MB`, `64MiB/s` or a number of bytes. Throws UserError. */
export function bytesPerSecond(text: string): number {
  const lower = text.trim().toLowerCase()
  if (lower === 'none') return Number.MAX_SAFE_INTEGER
  const rate = parseSize(lower.replace(/\/s$/, ''))
  if (rate >= 1000 && Number.isSafeInteger(rate)) return rate
  const message = `--throttle must be none or at least 1KB, such as 100MB, not '${text}'`
  throw new UserError(message, EXIT.usage)
}
