/**
 * odradek cluster rebalance, and the steps that it shares with the commands that resize a cluster.
 */
import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import type { Cluster } from '../../../client/cluster.ts'
import type { RebalancePlan } from '../../../kafka/api/messages/rebalance.ts'
import {
  cancelRebalance,
  type Goal,
  planRebalance,
  rebalanceStatus,
  startRebalance,
} from '../../client/rebalance.ts'
import {
  EXIT,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printStatus } from '../../output.ts'
import { counted, printPlan } from './plan-output.ts'
import { followRebalance } from './progress.ts'

const DEFAULT_THROTTLE = '20MB'
const UNITS = ['', 'k', 'm', 'g']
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
  const count = await cancelRebalance(cluster)
  printStatus(count === 0 ? 'no rebalance is in progress' : `cancelled ${counted(count, 'move')}`)
}

export async function rebalance(cluster: Cluster, format: Format, options: MoveOptions) {
  const moves = await Moves.plan(cluster, format, rebalanceGoal([], options), options)
  if (moves.count === 0 && !moves.isInProgress) return printStatus('the cluster is balanced')
  if (options.dryRun === true) return
  if (moves.count > 0) await ask(`make ${counted(moves.count, 'move')}?`, options.yes === true)
  await moves.start()
  await moves.finish()
}

export function rebalanceGoal(joiningNodes: readonly number[], options: MoveOptions): Goal {
  const { replicationFactor: text } = options
  const replicationFactor =
    text === undefined ? 0 : numberIn(text, '--replication-factor', 1, REPLICATION_FACTOR_MAX)
  return { goal: 'rebalance', leavingNodes: [], joiningNodes, replicationFactor }
}

/** A plan that has been shown to the user. */
export class Moves {
  readonly plan: RebalancePlan
  /** Whether an earlier plan has moves left, which this one takes over. */
  readonly isInProgress: boolean
  readonly #cluster: Cluster
  readonly #joiningNodes: readonly number[]
  readonly #throttleBytesPerSecond: number
  readonly #waits: boolean

  static async plan(cluster: Cluster, format: Format, goal: Goal, options: MoveOptions) {
    const chosen = bytesPerSecond(options.throttle ?? DEFAULT_THROTTLE)
    const status = await rebalanceStatus(cluster)
    const isInProgress = status.moves.length > 0
    const rate =
      isInProgress && options.throttle === undefined ? status.throttleBytesPerSecond : chosen
    const plan = await planRebalance(cluster, goal)
    printPlan(plan, rate, format)
    const started = status.moves.filter(({ hasStarted }) => hasStarted).length
    if (started > 0) printStatus(`${counted(started, 'move')} in progress will continue`)
    return new Moves({ cluster, plan, goal, rate, isInProgress, waits: options.wait === true })
  }

  private constructor(deps: {
    cluster: Cluster
    plan: RebalancePlan
    goal: Goal
    rate: number
    isInProgress: boolean
    waits: boolean
  }) {
    this.plan = deps.plan
    this.isInProgress = deps.isInProgress
    this.#cluster = deps.cluster
    this.#joiningNodes = deps.goal.joiningNodes
    this.#throttleBytesPerSecond = deps.rate
    this.#waits = deps.waits
  }

  get count(): number {
    return this.plan.moves.length
  }

  /** `leavingNodes` are removed from the cluster, and not only emptied. */
  start(leavingNodes: readonly number[] = []): Promise<void> {
    return startRebalance(this.#cluster, {
      moves: this.plan.moves,
      throttleBytesPerSecond: this.#throttleBytesPerSecond,
      leavingNodes,
      joiningNodes: this.#joiningNodes,
    })
  }

  /** Follows the moves to their end if the user wants to wait. */
  async finish(): Promise<void> {
    if (this.count === 0 && !this.isInProgress) return
    if (!this.#waits) {
      printStatus(
        'the moves continue in the background; `odradek partition moves` lists them, and ' +
          '`odradek cluster rebalance --cancel` cancels them',
      )
      return
    }
    await followRebalance(this.#cluster, this.plan.moves)
    printStatus('all moves are complete')
  }
}

/** Parses a rate such as `20MB`, `64MiB/s` or a number of bytes. Throws UserError. */
export function bytesPerSecond(text: string): number {
  const lower = text.trim().toLowerCase()
  if (lower === 'none') return Number.MAX_SAFE_INTEGER
  const [, number, unit = '', binary] =
    /^(\d+(?:\.\d+)?) ?(?:([kmg])(i)?)?b?(?:\/s)?$/.exec(lower) ?? []
  const rate = Math.floor(
    Number(number) * (binary === undefined ? 1000 : 1024) ** UNITS.indexOf(unit),
  )
  if (rate >= 1000 && Number.isSafeInteger(rate)) return rate
  const message = `--throttle must be none or at least 1KB, such as 100MB, not '${text}'`
  throw new UserError(message, EXIT.usage)
}
