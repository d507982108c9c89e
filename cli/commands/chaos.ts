/**
 * odradek chaos: injects and heals faults in a running `odradek dev` cluster, identified by its
 * data directory. No other process is affected: signals go to the process that holds a node's lock,
 * and a network partition is a file that the two nodes poll.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { holderOf } from '../../base/real/lock.ts'
import { commandOf } from '../../base/shell-command.ts'
import { EXIT, wholeNumber } from '../client/session.ts'
import { print } from '../output.ts'
import { cutsFileOf } from '../server/settings-file.ts'

interface ChaosOptions {
  readonly data: string
}

const NODES_MAX = 9

export function addChaosCommands(program: Command): void {
  const chaos = program
    .command('chaos')
    .description('Inject faults into a running `odradek dev` cluster, or heal them')
  const add = (name: string, about: string, run: (id: number, options: ChaosOptions) => void) => {
    chaos
      .command(`${name} <node>`)
      .description(about)
      .option('--data <directory>', 'Data directory of `odradek dev`', '.odradek')
      .action((node: string, options: ChaosOptions) => run(wholeNumber(node, '<node>'), options))
  }
  add('kill', 'Kill a node with SIGKILL', (id, options) => send('SIGKILL', id, options))
  add(
    'pause',
    'Pause a node with SIGSTOP; its connections stay open, but it does not respond',
    (id, o) => send('SIGSTOP', id, o),
  )
  chaos
    .command('cut <node> [others...]')
    .description('Create a network partition between a node and the others (default: all others)')
    .option('--data <directory>', 'Data directory of `odradek dev`', '.odradek')
    .action((node: string, others: string[], options: ChaosOptions) => cut(node, others, options))
  chaos
    .command('heal')
    .description(
      'Remove network partitions, resume paused nodes and show how to restart killed ones',
    )
    .option('--data <directory>', 'Data directory of `odradek dev`', '.odradek')
    .action(heal)
}

/** Windows has no SIGSTOP or SIGCONT. */
const CAN_PAUSE = process.platform !== 'win32'
const DONE = { SIGKILL: 'killed', SIGSTOP: 'paused', SIGCONT: 'running' } as const

function send(signal: keyof typeof DONE, id: number, options: ChaosOptions): void {
  if (!existsSync(settingsFile(options.data, id))) throw noNode(options.data, id)
  if (signal === 'SIGSTOP' && !CAN_PAUSE) {
    const instead = `isolate the node instead with \`${commandOf('odradek chaos cut', [id])}\``
    throw new UserError(`processes cannot be paused on Windows; ${instead}`)
  }
  const holder = holderOfNode(options.data, id)
  if (holder === undefined) throw new UserError(`node ${id} in ${options.data} is not running`, 1)
  const { pid, isVerified } = holder
  if (!isVerified) {
    const reason = 'its start time is unknown; check the process and signal it yourself'
    throw new UserError(`cannot verify that process ${pid} is node ${id}, because ${reason}`)
  }
  process.kill(pid, signal)
  print(`node ${id} (process ${pid}) is ${DONE[signal]}`)
}

function cut(node: string, others: readonly string[], { data }: ChaosOptions): void {
  const id = wholeNumber(node, '<node>')
  const address = clusterAddress(data, id)
  const named = others.map((other) => wholeNumber(other, '<others>'))
  const ids = named.length > 0 ? named : idsOf(data).filter((other) => other !== id)
  if (ids.includes(id)) throw new UserError(`cannot partition node ${id} from itself`, 2)
  const addresses = ids.map((other) => clusterAddress(data, other))
  addCuts(data, id, addresses)
  for (const other of ids) addCuts(data, other, [address])
  print(`node ${id} is partitioned from ${ids.map((other) => `node ${other}`).join(', ')}`)
}

/** Returns the address of a node's controller listener, which other nodes connect to. */
function clusterAddress(data: string, id: number): string {
  const text = existsSync(settingsFile(data, id))
    ? readFileSync(settingsFile(data, id), 'utf8')
    : ''
  const address = /CONTROLLER:\/\/([^,\s]+)/.exec(text)?.[1]
  if (address === undefined) throw noNode(data, id)
  return address
}

function addCuts(data: string, id: number, addresses: readonly string[]): void {
  const file = cutsFileOf(settingsFile(data, id))
  const known = existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []
  writeFileSync(file, `${[...new Set([...known, ...addresses])].filter(Boolean).join('\n')}\n`)
}

const idsOf = (data: string): number[] =>
  Array.from({ length: NODES_MAX }, (_, at) => at + 1).filter((id) =>
    existsSync(settingsFile(data, id)),
  )

const noNode = (data: string, id: number): UserError =>
  new UserError(`${data} has no node ${id}; pass the same --data as to odradek dev`, EXIT.notFound)

function heal({ data }: ChaosOptions): void {
  const ids = idsOf(data)
  for (const id of ids) {
    const file = settingsFile(data, id)
    if (existsSync(cutsFileOf(file))) {
      rmSync(cutsFileOf(file))
      print(`removed the network partitions of node ${id}`)
    }
    if (holderOfNode(data, id) !== undefined) {
      if (CAN_PAUSE) send('SIGCONT', id, { data })
    } else {
      print(
        `node ${id} is not running; restart it with: ` +
          `${commandOf('npx odradek start', [file], ['--profile', 'dev'])}`,
      )
    }
  }
  if (ids.length === 0) {
    const message = `${data} has no nodes; pass the same --data as to odradek dev`
    throw new UserError(message, EXIT.notFound)
  }
}

const settingsFile = (data: string, id: number): string => join(data, `node-${id}.properties`)

const holderOfNode = (data: string, id: number) => holderOf(join(data, String(id), '.lock'))
