/** odradek dev: runs a local cluster, with one child process per node. */

import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { messageOf, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { commandOf } from '../../base/shell-command.ts'
import { localStoreSettings } from '../../kafka/config/object-store.ts'
import {
  rejectForeignDirectories,
  rejectForeignLocation,
} from '../../kafka/metadata/identity/foreign-directories.ts'
import { numberIn, wholeNumber } from '../client/session.ts'
import { print, printStatus } from '../output.ts'
import { expectNodeJs } from '../server/runtime.ts'
import { splitFlags } from '../server/settings-file.ts'
import { withStorageHint } from '../server/storage-errors.ts'
import { clientLines } from './client-snippets.ts'
import { DevCluster } from './dev-cluster.ts'
import { DevCommand, exitCodeAfter } from './dev-command.ts'
import {
  type DevNode,
  type DevPlan,
  expectFree,
  expectIdle,
  expectNodes,
  expectShared,
  planNodes,
  withExternalListener,
  withRegistry,
} from './dev-node.ts'
import { prepareSecurity } from './dev-security.ts'
import { DevShutdown } from './dev-shutdown.ts'
import { sortVariables } from './dev-variables.ts'

const AUTHORIZER_VARIABLES = ['KAFKA', 'KAFKA_CFG', 'ODRADEK'].map(
  (one) => `${one}_AUTHORIZER_CLASS_NAME`,
)

interface DevOptions {
  readonly nodes: string
  readonly data: string
  readonly port: string
  readonly advertisedHost?: string
  readonly set?: string[]
  readonly ephemeral?: boolean
  readonly secure?: boolean
  readonly insecure?: boolean
  readonly tiered?: boolean
  readonly file?: string
  readonly allowDeletion?: boolean
}

const READY_TIMEOUT_MS = 60_000
const NODES_MAX = 9
const PORT_MAX = 65_535

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .description('Run a local development cluster until Ctrl-C, or until a command exits')
    .usage('[options] [-- command...]')
    .argument('[command...]', 'Command to run with the addresses of the nodes in KAFKA_BROKERS')
    .option('--nodes <n>', 'Number of nodes, from 1 to 9', '3')
    .option(
      '--data <directory>',
      'Directory for the data and configuration of the nodes',
      '.odradek',
    )
    .option('--port <port>', 'Kafka port of the first node; each further node adds 100', '9092')
    .option(
      '--advertised-host <host>',
      'Also accept Kafka clients that reach this machine by this name, on each Kafka port ' +
        'plus 3. It needs --secure or --insecure',
    )
    .option('--set <key=value...>', 'Broker settings to apply to every node')
    .addOption(
      new Option('--ephemeral', 'Use a temporary data directory and delete it on exit').conflicts(
        'data',
      ),
    )
    .option('--secure', 'Enable TLS and SASL authentication; see docs/operate/security.md')
    .addOption(
      new Option(
        '--insecure',
        'Let anyone who reaches --advertised-host use the cluster',
      ).conflicts('secure'),
    )
    .option('--tiered', 'Enable tiered storage, with a directory as the object store')
    .option('--file <path>', 'Cluster file to apply, as `odradek apply` does')
    .option('--allow-deletion', 'Confirm changes of --file that delete records')
    .action(dev)
}

async function dev(words: readonly string[], options: DevOptions): Promise<void> {
  expectNodeJs(process.versions)
  if (words.length > 0 && process.argv.at(-words.length - 1) !== '--') {
    throw new UserError(`unexpected argument '${words[0]}'; put -- before a command to run`, 2)
  }
  const count = wholeNumber(options.nodes, '--nodes')
  if (count < 1 || count > NODES_MAX) {
    throw new UserError(`--nodes must be from 1 to ${NODES_MAX}`, 2)
  }
  if (options.advertisedHost !== undefined && !options.secure && !options.insecure) {
    const choice = 'add --secure to require TLS and a password, or --insecure to admit anyone'
    throw new UserError(`--advertised-host opens the cluster to other machines; ${choice}`, 2)
  }
  const { file, allowDeletion = false } = options
  const applyFile =
    file === undefined ? file : (await import('./dev-file.ts')).prepareFile(file, allowDeletion)
  const shutdown = new DevShutdown()
  const root = options.ephemeral === true ? temporaryRoot() : options.data
  const plans = await planCluster(root, count, options)
  const settings = [...storeFlags(root, options), ...(options.set ?? [])]
  const hiddenVariables = reportVariables(plans, settings, words.length > 0)
  const cluster = new DevCluster(
    root,
    plans.map((plan) => ({ ...plan, hiddenVariables })),
    settings,
  )
  shutdown.cluster = cluster
  if (shutdown.signal !== undefined) void cluster.stop()
  try {
    process.exitCode = await run(cluster, words, shutdown, async () => applyFile?.(plans))
  } finally {
    shutdown.kill()
    await Promise.all(cluster.nodes.map((node) => node.gone))
  }
}

function temporaryRoot(): string {
  let root: string
  try {
    root = mkdtempSync(join(tmpdir(), 'odradek-'))
  } catch (error) {
    const instead = 'replace --ephemeral with --data DIRECTORY'
    throw new UserError(`cannot create a temporary directory (${messageOf(error)}); ${instead}`)
  }
  // A node that has just been killed may still create a file.
  process.on('exit', () => rmSync(root, { recursive: true, force: true, maxRetries: 3 }))
  return root
}

async function planCluster(
  root: string,
  count: number,
  options: DevOptions,
): Promise<readonly DevPlan[]> {
  const { advertisedHost: host } = options
  const names = Object.keys(splitFlags(options.set ?? []))
  expectNodes(root, count)
  const portMax = PORT_MAX - planNodes(root, count, 0).at(-1)!.httpPort
  const local = planNodes(root, count, numberIn(options.port, '--port', 1, portMax))
  const open = host === undefined ? local : await withExternalListener(local, host)
  expectShared(names, open)
  expectNotForeign(
    root,
    open.map(({ directory }) => directory),
  )
  expectIdle(root, open)
  await expectFree(open)
  const hasAuthorizer =
    names.includes('authorizer.class.name') ||
    AUTHORIZER_VARIABLES.some((name) => process.env[name])
  let plans = open
  if (options.secure === true) plans = secured(root, open, 'security', host)
  // ACLs would restrict nobody if any process could join as a node.
  else if (hasAuthorizer && count > 1) plans = secured(root, open, 'links', host)
  expectShared(names, plans)
  return names.includes('schema.registry.address') ? plans : withRegistry(plans)
}

/** Returns the variables to hide from the nodes. Throws UserError for invalid settings. */
function reportVariables(
  plans: readonly DevPlan[],
  settings: readonly string[],
  hasCommand: boolean,
): string[] {
  const { applied, ignored } = sortVariables(process.env, plans, splitFlags(settings), hasCommand)
  if (applied.length > 0) printStatus(`the nodes take broker settings from ${applied.join(', ')}`)
  if (ignored.length > 0) {
    printStatus(`the nodes ignore ${ignored.join(', ')}, which they cannot use as broker settings`)
  }
  return ignored
}

/** A store that exists is always used, because it may have the only copy of records. */
function storeFlags(root: string, { tiered }: DevOptions): string[] {
  const store = resolve(root, 'store')
  if (tiered !== true && !existsSync(store)) return []
  mkdirSync(store, { recursive: true })
  return Object.entries(localStoreSettings(store)).map(([name, value]) => `${name}=${value}`)
}

/** The nodes check their own directories too, but only after their settings have been written. */
function expectNotForeign(root: string, directories: readonly string[]): void {
  try {
    const disk = new RealDisk()
    rejectForeignLocation(disk, root)
    rejectForeignDirectories(disk, directories)
  } catch (error) {
    throw withStorageHint(error)
  }
}

function secured(
  root: string,
  plans: readonly DevPlan[],
  use: 'security' | 'links',
  host?: string,
): readonly DevPlan[] {
  const nodeIds = plans.map(({ id }) => id)
  const security = prepareSecurity(root, nodeIds, host)
  return plans.map((plan) => ({ ...plan, [use]: security }))
}

/** Waits until all nodes have exited, and returns the exit code. */
async function run(
  cluster: DevCluster,
  words: readonly string[],
  shutdown: DevShutdown,
  provision: () => Promise<void>,
): Promise<number> {
  const { nodes } = cluster
  const ready = await Promise.race([
    Promise.all(nodes.map((node) => node.ready(READY_TIMEOUT_MS))),
    Promise.race(nodes.map((node) => node.gone)).then(() => [undefined]),
  ])
  const [first] = ready
  const isReady = first !== undefined && !ready.includes(undefined)
  if (!isReady && !cluster.isStopping) {
    for (const node of nodes) node.stop()
    await Promise.all(nodes.map((node) => node.gone))
    return 1
  }
  // A node that has ended earlier, such as one that the user killed, does not affect the exit code.
  let stopCode = 0
  const ended = cluster.ended(({ plan, startCommand }, { code, how }) => {
    if (cluster.isStopping) stopCode = Math.max(stopCode, code)
    else printStatus(`node ${plan.id} exited (${how}); restart it with: ${startCommand}`)
  })
  try {
    if (!cluster.isStopping) await provision()
  } catch (error) {
    // After Ctrl-C, the error only says that the nodes have gone.
    if (!cluster.isStopping) {
      await cluster.stop()
      await ended
      throw error
    }
  }
  if (words.length === 0) {
    if (isReady) printTable(nodes, first.controller)
    await ended
    return cluster.isStopping ? stopCode : 1
  }
  if (shutdown.signal === undefined) {
    // Standard output belongs to the command.
    printStatus(readyLine(nodes))
    shutdown.command = new DevCommand(words, nodes)
    await shutdown.command.ended
    await cluster.stop()
  }
  await ended
  return shutdown.command?.ended ?? exitCodeAfter(shutdown.signal!)
}

const bootstrapOf = (nodes: readonly DevNode[]) => nodes.map(({ plan }) => plan.kafka).join(',')

/** `performance.now()` is the time since this process started. */
const readyLine = (nodes: readonly DevNode[]) =>
  `ready in ${(performance.now() / 1000).toFixed(1)} s · bootstrap ${bootstrapOf(nodes)}`

/** `controller` is the node that leads the metadata quorum. */
function printTable(nodes: readonly DevNode[], controller: number): void {
  const columns = (row: readonly string[]) =>
    `  ${[6, 7, 10, 17, 25].map((width, at) => row[at]!.padEnd(width)).join('')}${row[5]}`
  print(columns(['NODE', 'PID', 'ROLE', 'KAFKA', 'HTTP', 'DATA']))
  for (const { plan, pid, url } of nodes) {
    const role = plan.id === controller ? 'leader' : 'follower'
    print(columns([String(plan.id), String(pid), role, plan.kafka, url, plan.directory]))
  }
  const bootstrap = bootstrapOf(nodes)
  print(`  ${readyLine(nodes)}`)
  const external = nodes.flatMap(({ plan }) => plan.external?.advertised ?? [])
  if (external.length > 0) print(`  from containers and other machines: ${external.join(',')}`)
  print(`  web console: ${nodes[0]!.url}`)
  const registries = nodes.flatMap(({ registryUrl }) => registryUrl ?? [])
  if (registries.length > 0) print(`  schema registry: ${registries.join(',')}`)
  for (const { id, takenRegistryPort: port } of nodes.map(({ plan }) => plan)) {
    if (port === undefined) continue
    print(`  node ${id} serves no schema registry, because port ${port} is in use`)
  }
  const security = nodes[0]!.plan.security
  if (security !== undefined) {
    for (const { client, lines } of clientLines(bootstrap, security)) {
      print(`\n  ${client}:`)
      for (const line of lines) print(`    ${line}`)
    }
    return
  }
  print(`  try: ${commandOf('npx odradek produce greetings hello', [], ['-b', bootstrap])}`)
  print(
    `       ` +
      `${commandOf('npx odradek consume greetings', [], ['--from-beginning', '-b', bootstrap])}`,
  )
}
