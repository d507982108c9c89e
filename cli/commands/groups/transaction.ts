/** odradek transaction list|describe|abort */

import type { Command } from 'commander'
import { inTime } from '../../../base/clock.ts'
import { UserError } from '../../../base/errors.ts'
import { TRANSACTIONAL_ID_NOT_FOUND } from '../../../base/wire/errors.ts'
import { abortHanging, findHanging } from '../../../libraries/client/admin/hanging.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import {
  abortTransaction,
  describeTransaction,
  transactionsOfNode,
} from '../../../libraries/client/admin/transactions.ts'
import type {
  HangingFilter,
  HangingSearch,
  HangingTransaction,
  TransactionDescription,
} from '../../../libraries/client/admin/types.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { ClientError, KafkaError } from '../../../libraries/client/errors.ts'
import { fromEachNode } from '../../client/each-node.ts'
import {
  durationIn,
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { type Format, printRows, printStatus } from '../../output.ts'

interface HangingOptions extends SharedOptions {
  readonly hanging?: boolean
  readonly topic?: string
  readonly partition?: string
  readonly producerId?: string
  readonly startOffset?: string
}

export function addTransactionCommands(program: Command): void {
  const group = program.command('transaction').description('List, describe or abort transactions')
  withFilterOptions(
    withSharedOptions(group.command('list').description('List transactions'))
      .option(
        '--open <seconds>',
        'List only transactions that have been open for longer than this, such as 5m',
      )
      .option('--hanging', 'List open transactions that no coordinator will complete'),
  ).action((options: HangingOptions & { open?: string }) => {
    const filter = filterOf(options)
    if (filter !== undefined && options.open !== undefined) {
      throw new UserError('--open and --hanging cannot be used together', EXIT.usage)
    }
    return withCluster(options, (cluster, format) =>
      filter === undefined
        ? list(cluster, options.open, format)
        : listHanging(cluster, filter, format),
    )
  })
  withSharedOptions(
    group
      .command('describe <id>')
      .description('Show the state, producer and partitions of a transaction'),
  ).action((id: string, options: SharedOptions) =>
    withCluster(options, (cluster, format) => describe(cluster, id, format)),
  )
  withFilterOptions(
    withSharedOptions(
      group.command('abort [id]').description('Abort a transaction and fence its producer'),
    ).option('--hanging', 'Abort hanging transactions instead of naming a transactional ID'),
  )
    .option('--yes', 'Do not ask for confirmation')
    .action((id: string | undefined, options: HangingOptions & { yes?: boolean }) => {
      const filter = filterOf(options)
      if ((id === undefined) === (filter === undefined)) {
        throw new UserError('Specify either a transactional ID or --hanging', EXIT.usage)
      }
      const isConfirmed = options.yes === true
      return withCluster(options, async (cluster) => {
        if (id !== undefined) await abort(cluster, id, isConfirmed)
        else if ((await abortAllHanging(cluster, filter!, isConfirmed)) === 0) {
          throw new UserError('No matching hanging transaction was found', EXIT.notFound)
        }
      })
    })
}

function withFilterOptions(command: Command): Command {
  return command
    .option('--topic <name>', 'With --hanging: only in this topic')
    .option('--partition <index>', 'With --hanging and --topic: only in this partition')
    .option('--producer-id <id>', 'With --hanging: only from this producer')
    .option('--start-offset <offset>', 'With --hanging and --partition: only at this offset')
}

/** Returns undefined without --hanging. Throws UserError for an invalid combination of options. */
function filterOf(options: HangingOptions): HangingFilter | undefined {
  const { hanging, topic, partition, producerId, startOffset } = options
  const dependencies = [
    ['--topic', topic, '--hanging', hanging],
    ['--producer-id', producerId, '--hanging', hanging],
    ['--partition', partition, '--topic', topic],
    ['--start-offset', startOffset, '--partition', partition],
  ] as const
  for (const [name, value, required, requiredValue] of dependencies) {
    if (value !== undefined && requiredValue === undefined) {
      throw new UserError(`${name} requires ${required}`, EXIT.usage)
    }
  }
  if (hanging !== true) return undefined
  const number = (text: string | undefined, name: string) =>
    text === undefined ? undefined : wholeNumber(text, name)
  return {
    topic,
    partition: number(partition, '--partition'),
    producerId: number(producerId, '--producer-id'),
    startOffset: number(startOffset, '--start-offset'),
  }
}

async function listHanging(cluster: Cluster, filter: HangingFilter, format: Format): Promise<void> {
  const { hanging, unchecked } = await findHanging(remoteRequests(cluster), filter)
  const timeOf = (timestampMs: number) => (timestampMs < 0 ? null : new Date(timestampMs).toJSON())
  printRows(
    hanging,
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITION', value: (row) => row.partition },
      { title: 'PRODUCER', value: (row) => row.producerId },
      { title: 'EPOCH', value: (row) => row.producerEpoch },
      { title: 'COORDINATOR EPOCH', value: (row) => row.coordinatorEpoch, isWide: true },
      { title: 'START OFFSET', value: (row) => row.startOffset },
      { title: 'LAST WRITE', value: (row) => timeOf(row.lastTimestampMs) ?? '-' },
      { title: 'ID', value: (row) => row.transactionalId ?? '-' },
    ],
    format,
  )
  if (hanging.length > 0) printStatus('Use `odradek transaction abort --hanging` to end them')
  expectAllChecked(unchecked)
}

/** Returns the number of hanging transactions that matched the filter. */
async function abortAllHanging(
  cluster: Cluster,
  filter: HangingFilter,
  isConfirmed: boolean,
): Promise<number> {
  const { hanging, unchecked } = await findHanging(remoteRequests(cluster), filter)
  const nameOf = ({ producerId, topic, partition, startOffset }: HangingTransaction) =>
    `transaction of producer ${producerId} in ${topic}:${partition} at offset ${startOffset}`
  if (hanging.length > 0) {
    if (!isConfirmed) for (const one of hanging) printStatus(`Found a hanging ${nameOf(one)}`)
    await ask('abort these transactions and discard their records?', isConfirmed)
  }
  for (const one of hanging) {
    await abortHanging(remoteRequests(cluster), one)
    printStatus(`Aborted the ${nameOf(one)}`)
  }
  expectAllChecked(unchecked)
  return hanging.length
}

function expectAllChecked(unchecked: HangingSearch['unchecked']): void {
  if (unchecked.length === 0) return
  const examples = unchecked
    .slice(0, 5)
    .map((one) => `${one.topic}:${one.partition} (${one.reason})`)
  const message = `${unchecked.length} partitions could not be checked for hanging transactions`
  throw new UserError(`${message}, including ${examples.join(', ')}`, EXIT.unreachable)
}

async function list(cluster: Cluster, open: string | undefined, format: Format): Promise<void> {
  const openForMs =
    open === undefined ? undefined : durationIn(open, '--open', 's', 0, Number.MAX_SAFE_INTEGER)
  const found = await fromEachNode(cluster, 'transactions', async (node) => {
    const listed = await transactionsOfNode(remoteRequests(cluster), node, { openForMs })
    // As in Kafka, the broker's filter also passes transactions that have ended.
    const shown = listed.filter(({ state }) => !open || /^(Ongoing|Prepare)/.test(state))
    return shown.map(({ transactionalId: id, state, producerId: producer }) => {
      return { id, state, producer, node }
    })
  })
  printRows(
    found.rows,
    [
      { title: 'ID', value: (row) => row.id },
      { title: 'STATE', value: (row) => row.state },
      { title: 'PRODUCER', value: (row) => row.producer },
      { title: 'COORDINATOR', value: (row) => row.node },
    ],
    format,
  )
  found.expectAll()
}

async function find(cluster: Cluster, id: string): Promise<TransactionDescription> {
  const found = describeTransaction(remoteRequests(cluster), id)
  try {
    const { timeoutMs } = cluster.options
    const message = `the coordinator of ${id} did not respond within ${timeoutMs} ms`
    return await inTime(cluster.clock, timeoutMs, found, () => new ClientError('timeout', message))
  } catch (error) {
    if (!(error instanceof KafkaError) || error.code !== TRANSACTIONAL_ID_NOT_FOUND) throw error
    const hint = '`odradek transaction list --hanging` finds transactions without a coordinator'
    throw new UserError(`Transactional ID ${id} does not exist; ${hint}`, EXIT.failure, {
      cause: error,
    })
  }
}

async function describe(cluster: Cluster, id: string, format: Format): Promise<void> {
  const { state, producerId, producerEpoch, startedAtMs, partitions } = await find(cluster, id)
  const since = startedAtMs === null ? '' : `  open since ${new Date(startedAtMs).toISOString()}`
  printStatus(`${id}  ${state}  producer ${producerId} epoch ${producerEpoch}${since}`)
  printRows(
    partitions,
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITION', value: (row) => row.partition },
    ],
    format,
  )
}

/** Aborts an open transaction by taking over its transactional ID, which fences the producer. */
export async function abort(cluster: Cluster, id: string, isConfirmed: boolean): Promise<void> {
  const { state, producerId, startedAtMs } = await find(cluster, id)
  if (state !== 'Ongoing') {
    // The coordinator may have lost track of a transaction that is still open in its partitions.
    if ((await abortAllHanging(cluster, { producerId }, isConfirmed)) > 0) return
    throw new UserError(`${id} has no open transaction; its state is ${state}`)
  }
  await ask(`abort the open transaction of ${id} and fence producer ${producerId}?`, isConfirmed)
  await abortTransaction(remoteRequests(cluster), id, startedAtMs)
  printStatus(`aborted the transaction of ${id}`)
}
