/** odradek dev: runs a local cluster, with one child process per node, until Ctrl-C. */

import { existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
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
import {
  type DevNode,
  type DevPlan,
  expectFree,
  expectIdle,
  expectNodes,
  expectShared,
  planNodes,
  withRegistry,
} from './dev-node.ts'
import { prepareSecurity } from './dev-security.ts'

interface DevOptions {
  readonly nodes: string
  readonly data: string
  readonly port: string
  readonly set?: string[]
  readonly ephemeral?: boolean
  readonly secure?: boolean
  readonly tiered?: boolean
}

const READY_TIMEOUT_MS = 60_000
const OWN_REGISTRY = /^(schema\.registry\.address|authorizer\.class\.name|http\.login)$/
const NODES_MAX = 9
const PORT_MAX = 65_535
const PARENT_POLL_MS = 500

export function addDevCommand(program: Command): void {
  program
    .command('dev')
    .description('Run a local development cluster until Ctrl-C')
    .option('--nodes <n>', 'Number of nodes, from 1 to 9', '3')
    .option(
      '--data <directory>',
      'Directory for the data and configuration of the nodes',
      '.odradek',
    )
    .option('--port <port>', 'Kafka port of the first node; each further node adds 100', '9092')
    .option('--set <key=value...>', 'Broker settings to apply to every node')
    .addOption(
      new Option('--ephemeral', 'Use a temporary data directory and delete it on exit').conflicts(
        'data',
      ),
    )
    .option('--secure', 'Enable TLS and SASL authentication; see docs/operate/security.md')
    .option('--tiered', 'Enable tiered storage, with a directory as the object store')
    .action(dev)
}

async function dev(options: DevOptions): Promise<void> {
  expectNodeJs(process.versions)
  const count = wholeNumber(options.nodes, '--nodes')
  if (count < 1 || count > NODES_MAX) {
    throw new UserError(`--nodes must be from 1 to ${NODES_MAX}`, 2)
  }
  const flags = splitFlags(options.set ?? [])
  const root = options.ephemeral === true ? mkdtempSync(join(tmpdir(), 'odradek-')) : options.data
  try {
    expectNodes(root, count)
    expectIdle(root)
    const portMax = PORT_MAX - planNodes(root, count, 0).at(-1)!.httpPort
    const open = planNodes(root, count, numberIn(options.port, '--port', 1, portMax))
    expectShared(Object.keys(flags), open)
    expectNotForeign(
      root,
      open.map(({ directory }) => directory),
    )
    await expectFree(open)
    const plans = options.secure === true ? secured(root, open) : open
    if (options.secure === true) expectShared(Object.keys(flags), plans)
    // With its own address or its own security, the user also decides about the registry.
    const isChosen = Object.keys(flags).some((name) => OWN_REGISTRY.test(name))
    const cluster = new DevCluster(root, isChosen ? plans : await withRegistry(plans), [
      ...storeFlags(root, options),
      ...(options.set ?? []),
    ])
    forwardSignals(cluster)
    process.exitCode = await run(cluster)
  } finally {
    if (options.ephemeral === true) rmSync(root, { recursive: true, force: true })
  }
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

function secured(root: string, plans: readonly DevPlan[]): readonly DevPlan[] {
  const nodeIds = plans.map(({ id }) => id)
  const security = prepareSecurity(root, nodeIds)
  return plans.map((plan) => ({ ...plan, security }))
}

/** Waits until all nodes have exited, and returns the exit code. */
async function run(cluster: DevCluster): Promise<number> {
  const { nodes } = cluster
  const ready = await Promise.race([
    Promise.all(nodes.map((node) => node.ready(READY_TIMEOUT_MS))),
    Promise.race(nodes.map((node) => node.gone)).then(() => [undefined]),
  ])
  const [first] = ready
  if (first !== undefined && !ready.includes(undefined)) printTable(nodes, first.controller)
  else if (!cluster.isStopping) {
    for (const node of nodes) node.stop()
    await Promise.all(nodes.map((node) => node.gone))
    return 1
  }
  const codes = await cluster.ended(({ plan, startCommand }, { how }) => {
    if (cluster.isStopping) return
    printStatus(`node ${plan.id} exited (${how}); restart it with: ${startCommand}`)
  })
  return cluster.isStopping ? Math.max(...codes) : 1
}

/** The first signal stops the nodes gracefully, and a second one kills them. */
function forwardSignals(cluster: DevCluster): void {
  const { nodes } = cluster
  let count = 0
  const forward = () => {
    count++
    if (count === 1) {
      printStatus('stopping; press Ctrl-C again to kill the nodes')
      void cluster.stop()
    } else for (const node of nodes) node.kill()
  }
  process.on('SIGINT', forward)
  process.on('SIGTERM', forward)
  whenOrphanedByNpm(forward)
  process.on('exit', () => {
    for (const node of nodes) node.kill()
  })
}

/**
 * Calls `stop` when the parent process exits. npm sends signals to the shell between it and this
 * process, and the shell does not forward them.
 */
function whenOrphanedByNpm(stop: () => void): void {
  if (process.env['npm_lifecycle_event'] === undefined) return
  const parent = process.ppid
  const timer = setInterval(() => {
    if (process.ppid === parent) return
    clearInterval(timer)
    stop()
  }, PARENT_POLL_MS)
  timer.unref()
}

/** `controller` is the node that leads the metadata quorum. */
function printTable(nodes: readonly DevNode[], controller: number): void {
  const columns = (row: readonly string[]) =>
    `  ${[6, 7, 10, 17, 25].map((width, at) => row[at]!.padEnd(width)).join('')}${row[5]}`
  print(columns(['NODE', 'PID', 'ROLE', 'KAFKA', 'HTTP', 'DATA']))
  for (const { plan, pid, url } of nodes) {
    const role = plan.id === controller ? 'leader' : 'follower'
    print(columns([String(plan.id), String(pid), role, plan.kafka, url, plan.directory]))
  }
  const bootstrap = nodes.map((node) => node.plan.kafka).join(',')
  // performance.now() is the time since this process started.
  print(`  ready in ${(performance.now() / 1000).toFixed(1)} s · bootstrap ${bootstrap}`)
  print(`  web console: ${nodes[0]!.url}`)
  const registries = nodes.flatMap(({ plan, url }) => {
    return plan.registryPort === undefined ? [] : url.replace(/\d+$/, String(plan.registryPort))
  })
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
  print(`  try: npx odradek produce greetings hello -b ${bootstrap}`)
  print(`       npx odradek consume greetings --from-beginning -b ${bootstrap}`)
}
