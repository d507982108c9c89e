/** odradek service install: installs, reconfigures or upgrades nodes under systemd. */

import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { type Address, hostPort, WILDCARDS } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { commandOf } from '../../base/shell-command.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { rejectForeignDirectories } from '../../kafka/metadata/identity/foreign-directories.ts'
import { checkOwners } from '../../kafka/metadata/identity/meta-properties.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { restartsOf, riskOf } from '../client/restart-checks.ts'
import { commandConfigOption, EXIT, timeoutOf, withAnyCluster } from '../client/session.ts'
import { printStatus } from '../output.ts'
import { launchOf, launchOfUnit, unitOf } from '../server/launch.ts'
import { hiddenDirectoryText, isHiddenBy, type Sandbox } from '../server/sandbox.ts'
import {
  isNodeFolder,
  readSettingsFile,
  settingsFileIn,
  settingsOfLaunch,
} from '../server/settings-file.ts'
import { STARTING } from '../server/systemd.ts'
import {
  addUser,
  FIRST_NAME,
  installedServices,
  ServiceFiles,
  writePrivate,
} from './service-files.ts'

interface InstallOptions {
  readonly bootstrap?: string
  readonly commandConfig?: string
  readonly allowDowntime?: boolean
  readonly timeout: string
}

interface Installation {
  readonly files: ServiceFiles
  readonly settings: Settings
}

const POLL_MS = 1000
const REQUEST_MS = '5000'
/** The restrictions of the unit in deploy/systemd. */
const SANDBOX = { hidesHome: true, hidesTmp: true }

export function addServiceCommands(program: Command): void {
  program
    .command('service')
    .description('Run a node as a systemd service')
    .command('install [file]')
    .description(
      'Install this version and a properties file or a folder from `cluster init`, and start ' +
        'the node. A running node is ' +
        'restarted only if the cluster can do without it. Without a file, upgrade every node of ' +
        'this machine in turn',
    )
    .option('--allow-downtime', 'Restart the node even if partitions or the quorum depend on it')
    .option('-b, --bootstrap <addresses>', 'Brokers to ask; by default, this node and the voters')
    .addOption(commandConfigOption())
    .option('--timeout <ms>', 'Maximum time to wait for a restarted node to catch up', '600000')
    .action(install)
}

async function install(file: string | undefined, options: InstallOptions): Promise<void> {
  timeoutOf(options.timeout)
  expectSystemd()
  process.umask(0o022)
  const installed = installedServices()
  // A node that has been removed from the cluster must not be started again.
  const inUse = installed.filter(({ name }) => installed.length === 1 || isInUse(name))
  const isUpgrade = file === undefined && inUse.length > 0
  for (const files of isUpgrade ? inUse : [serviceFor(file && settingsFileIn(file), installed)]) {
    await installNode(files, file, options)
  }
}

/** A file with another node ID than those of the installed nodes adds a node to the machine. */
function serviceFor(file: string | undefined, installed: readonly ServiceFiles[]): ServiceFiles {
  const first = new ServiceFiles(FIRST_NAME)
  if (file === undefined || installed.length === 0) return first
  const own = installed.find(({ settingsFile }) => settingsFile === resolve(file))
  if (own !== undefined) return own
  // The file may be valid only with the variables of a unit, so only its ID is read here.
  const nodeId = nodeIdIn(file) ?? settingsToInstall(first, file).nodeId
  const idOf = (one: ServiceFiles) => runningSettings(one)?.nodeId ?? nodeIdIn(one.settingsFile)
  const same = installed.find((one) => (idOf(one) ?? nodeId) === nodeId)
  return same ?? new ServiceFiles(`${FIRST_NAME}-${nodeId}`)
}

function nodeIdIn(file: string): number | undefined {
  const lines = readSettingsFile(file).matchAll(/^\s*(?:node|broker)\.id\s*[=:]\s*(\d+)\s*$/gm)
  const id = [...lines].at(-1)?.[1]
  return id === undefined ? undefined : Number(id)
}

async function installNode(files: ServiceFiles, file: string | undefined, options: InstallOptions) {
  const { name, settingsFile } = files
  const settings = settingsToInstall(files, settingsFileIn(file ?? settingsFile))
  if (file !== undefined && isNodeFolder(file))
    expectSameData(file, { files, settings }, runningSettings(files))
  for (const other of installedServices()) {
    const theirs = other.name === name ? undefined : runningSettings(other)
    if (theirs !== undefined)
      expectSeparate({ files, settings }, { files: other, settings: theirs })
  }
  expectUsableDirectories({ files, settings }, unitOf(settingsFile) ?? SANDBOX)
  const written = file === undefined ? [] : files.filesFrom(file)
  files.stageProgram()
  const wasRunning = property(name, 'MainPID') !== '0'
  const isChecked = wasRunning && options.allowDowntime !== true
  const wasServing = wasRunning && isStarted(name)
  if (isChecked) {
    const running = runningSettings(files) ?? settings
    await withNode(running, options, (cluster, nodeId) => expectDispensable(name, cluster, nodeId))
  }
  addUser()
  const restoreFiles = files.backUp(written.map(([path]) => path))
  for (const [path, text] of written) writePrivate(path, text)
  files.writeUnit(settings)
  systemctl('daemon-reload')
  systemctl('stop', name)
  const isNewProgram = files.activateProgram()
  systemctl('reenable', name)
  try {
    start(name)
    if (isChecked && wasServing) await waitUntilInSync(name, settings, options)
  } catch (error) {
    const isServing = property(name, 'ActiveState') === 'active' && isStarted(name)
    if (!wasServing || isServing) throw error
    printStatus(messageOf(error))
    systemctl('stop', name)
    restoreFiles()
    if (isNewProgram) files.restoreProgram()
    systemctl('daemon-reload')
    start(name)
    throw new UserError(
      'the node was started again with its previous settings and version; the new settings are ' +
        `in ${settingsFile}.rejected`,
    )
  }
  const status = property(name, 'StatusText')
  printStatus(`node ${settings.nodeId} is installed and running as ${name}.service: ${status}`)
}

/**
 * Throws UserError if the service would start without the data of a node that has already run, in
 * its folder or with the `installed` settings.
 */
export function expectSameData(
  folder: string,
  { files, settings }: Installation,
  installed: Settings | undefined,
): void {
  const wanted = files.dataDirectoriesOf(settings)
  const left = [
    ...settings.logDirectories.map((one) => resolve(folder, one)),
    ...(installed === undefined ? [] : files.dataDirectoriesOf(installed)),
  ].find((one) => !wanted.includes(one) && existsSync(join(one, 'meta.properties')))
  if (left === undefined) return
  throw new UserError(
    `the node's data is in ${left}, but the service would use ${wanted[0]}: move the data, or ` +
      `set log.dirs in ${settingsFileIn(folder)}`,
    EXIT.usage,
  )
}

/** Throws UserError if two nodes of this machine would share a directory or an address. */
export function expectSeparate(own: Installation, other: Installation): void {
  const isWithin = (one: string, parent: string) => `${one}/`.startsWith(`${parent}/`)
  const theirs = other.files.dataDirectoriesOf(other.settings)
  const directory = own.files
    .dataDirectoriesOf(own.settings)
    .find((one) => theirs.some((path) => isWithin(one, path) || isWithin(path, one)))
  const isAny = ({ host }: Address) => WILDCARDS.includes(host)
  const overlaps = (a: Address, b: Address) =>
    a.port === b.port && (a.host === b.host || isAny(a) || isAny(b))
  const [setting, address] =
    addressesOf(own.settings).find(([, one]) =>
      addressesOf(other.settings).some(([, taken]) => overlaps(one, taken)),
    ) ?? []
  const shared = directory ?? (address && `port ${address.port}`)
  if (shared === undefined) return
  throw new UserError(
    `node ${own.settings.nodeId} cannot share ${shared} with node ${other.settings.nodeId} on ` +
      `this machine; change ${directory === undefined ? setting : 'log.dirs'}. To replace that ` +
      `node instead, edit ${other.files.settingsFile}`,
    EXIT.usage,
  )
}

function addressesOf(settings: Settings): [setting: string, address: Address][] {
  const listeners = [...settings.clientListeners, settings.controllerListener ?? []].flat()
  const others = ['http.address', 'http.monitoring.address', 'schema.registry.address'] as const
  return [
    ...listeners.map((one): [string, Address] => ['listeners', one]),
    ...others.flatMap((name): [string, Address][] => {
      const address = settings.text(name) === 'auto' ? undefined : settings.address(name)
      return address === undefined ? [] : [[name, address]]
    }),
  ]
}

/** Throws UserError if the node would reject its data directories, or could not see them. */
export function expectUsableDirectories({ files, settings }: Installation, sandbox: Sandbox): void {
  const directories = files.dataDirectoriesOf(settings)
  const hidden = directories.find((one) => isHiddenBy(sandbox, one))
  if (hidden !== undefined) throw new UserError(hiddenDirectoryText(hidden), EXIT.usage)
  const disk = new RealDisk()
  const clusterId = settings.optionalText('cluster.id') ?? undefined
  try {
    rejectForeignDirectories(disk, directories)
    checkOwners(disk, directories, { nodeId: settings.nodeId, clusterId })
  } catch (error) {
    // The node starts without a directory whose disk has failed.
    if (error instanceof UserError) throw error
  }
}

function expectSystemd(): void {
  if (!existsSync('/run/systemd/system')) {
    throw new UserError('this machine does not run systemd; use `odradek start FILE`', EXIT.usage)
  }
  if (process.getuid?.() !== 0) throw new UserError('run this command as root', EXIT.denied)
  if (isHiddenBy(SANDBOX, process.execPath)) {
    throw new UserError(
      `a service cannot run ${process.execPath}; install Node.js for all users, for example in ` +
        '/usr/local, and run this command with it',
      EXIT.usage,
    )
  }
}

/** Validates the file with the environment that the unit will have. Throws UserError. */
function settingsToInstall(files: ServiceFiles, file: string): Settings {
  const unit = unitOf(files.settingsFile)
  const launch = unit ? launchOfUnit(unit, file) : { ...launchOf(file, {}), environment: {} }
  return settingsOfLaunch(launch)
}

/** A unit that keeps no copy leaves only the installed file, which may be invalid by now. */
function runningSettings(files: ServiceFiles): Settings | undefined {
  try {
    const file = [files.runningSettingsFile].find(existsSync) ?? files.settingsFile
    return settingsToInstall(files, file)
  } catch (error) {
    if (error instanceof UserError) return undefined
    throw error
  }
}

function withNode(
  { nodeId, voters, advertisedListeners: [own] }: Settings,
  { bootstrap, commandConfig }: InstallOptions,
  work: (cluster: Cluster, nodeId: number) => Promise<void>,
): Promise<void> {
  // The voters usually serve clients on the same port, and respond while this node is starting.
  const hosts = new Set([own?.host || '127.0.0.1', ...voters.map(({ host }) => host)])
  const addresses = [...hosts].map((host) => hostPort({ host, port: own?.port ?? 9092 }))
  const access = {
    bootstrap: bootstrap ?? addresses.join(','),
    ...(commandConfig && { commandConfig }),
  }
  return withAnyCluster({ ...access, output: 'text', timeout: REQUEST_MS }, (cluster) =>
    work(cluster, nodeId),
  )
}

async function expectDispensable(unit: string, cluster: Cluster, nodeId: number): Promise<void> {
  const override = 'or pass --allow-downtime to restart it anyway'
  const restarts = await restartsOf(cluster).catch((error: unknown) => {
    // The node is waiting for a cluster that is not running, perhaps because of its settings.
    if (!isStarted(unit)) return undefined
    throw new UserError(
      `cannot check whether node ${nodeId} can be restarted: ${messageOf(error)}. Pass ` +
        `--bootstrap, --command-config with the credentials of a super user, ${override}`,
      EXIT.unreachable,
      { cause: error },
    )
  })
  const risk = restarts && riskOf(restarts, nodeId)
  if (risk === undefined) return
  throw new UserError(
    `node ${nodeId} was not restarted. ${risk} Try again when ` +
      `\`odradek cluster health\` passes, ${override}`,
    EXIT.unhealthy,
  )
}

/** The next node can be restarted once this one is back in every ISR. */
function waitUntilInSync(unit: string, settings: Settings, options: InstallOptions) {
  const deadlineMs = performance.now() + timeoutOf(options.timeout)
  printStatus(`waiting for the replicas of node ${settings.nodeId} to catch up`)
  return withNode(settings, options, async (cluster, nodeId) => {
    for (;;) {
      const obstacle = await obstacleOf(unit, cluster, nodeId).catch(messageOf)
      if (obstacle === undefined) return
      if (property(unit, 'ActiveState') === 'failed') throw startFailure(unit)
      if (performance.now() > deadlineMs) {
        throw new UserError(`node ${nodeId} is not ready yet: ${obstacle}`, EXIT.timeout)
      }
      await pause(POLL_MS)
    }
  })
}

async function obstacleOf(
  unit: string,
  cluster: Cluster,
  nodeId: number,
): Promise<string | undefined> {
  if (!isStarted(unit)) return 'it is starting'
  const { topics } = await cluster.metadata(null)
  const behind = topics
    .flatMap(({ partitions }) => partitions)
    .filter((one) => one.replicaNodes.includes(nodeId) && !one.isrNodes.includes(nodeId))
  return behind.length === 0 ? undefined : `${behind.length} replicas are not in sync`
}

function start(unit: string): void {
  spawnSync('systemctl', ['reset-failed', unit])
  if (spawnSync('systemctl', ['start', unit]).status !== 0) throw startFailure(unit)
}

function startFailure(unit: string): UserError {
  const words = ['-u', unit, '-n', '6', '-o', 'cat', '--no-pager']
  const { stdout } = spawnSync('journalctl', words, { encoding: 'utf8' })
  return new UserError(`the node did not start. Its log ends with:\n${stdout.trimEnd()}`)
}

const isInUse = (unit: string): boolean =>
  property(unit, 'UnitFileState') !== 'disabled' || property(unit, 'MainPID') !== '0'
const isStarted = (unit: string): boolean => !property(unit, 'StatusText').startsWith(STARTING)
const property = (unit: string, name: string): string =>
  systemctl('show', '--value', '-p', name, unit)

function systemctl(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync('systemctl', words, { encoding: 'utf8' })
  if (status !== 0)
    throw new UserError(`${commandOf('systemctl', [], words)} failed: ${stderr.trim()}`)
  return stdout.trim()
}
