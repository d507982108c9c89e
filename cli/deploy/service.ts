/** odradek service install: installs, reconfigures or upgrades a node under systemd. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import { hostPort } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { rejectForeignDirectories } from '../../kafka/metadata/identity/foreign-directories.ts'
import { checkOwners } from '../../kafka/metadata/identity/meta-properties.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { restartsOf, riskOf } from '../client/restart-checks.ts'
import { commandConfigOption, EXIT, timeoutOf, withAnyCluster } from '../client/session.ts'
import { printStatus } from '../output.ts'
import { launchOf, launchOfUnit, unitOf } from '../server/launch.ts'
import { hiddenDirectoryText, isHiddenBy, type Sandbox } from '../server/sandbox.ts'
import { readSettingsFile, settingsOfLaunch } from '../server/settings-file.ts'
import * as files from './service-files.ts'

interface InstallOptions {
  readonly secrets?: string
  readonly bootstrap?: string
  readonly commandConfig?: string
  readonly allowDowntime?: boolean
  readonly timeout: string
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
      'Install this version and the properties file, and start the node. A running node is ' +
        'restarted only if the cluster can do without it',
    )
    .option('--secrets <directory>', 'Secure the node with the files that secrets.sh has generated')
    .option('--allow-downtime', 'Restart the node even if partitions or the quorum depend on it')
    .option('-b, --bootstrap <addresses>', 'Brokers to ask; by default, this node and the voters')
    .addOption(commandConfigOption())
    .option('--timeout <ms>', 'Maximum time to wait for a restarted node to catch up', '600000')
    .action(install)
}

async function install(file: string | undefined, options: InstallOptions): Promise<void> {
  const timeoutMs = timeoutOf(options.timeout)
  expectSystemd()
  process.umask(0o022)
  const { secrets } = options
  const settings = settingsToInstall(file ?? files.SETTINGS_FILE, secrets)
  expectUsableDirectories(settings, unitOf(files.SETTINGS_FILE) ?? SANDBOX)
  const written = secrets === undefined ? [] : files.secureFiles(secrets, settings.nodeId)
  if (file !== undefined) written.push([files.SETTINGS_FILE, readSettingsFile(file)])
  files.stageProgram()
  const wasRunning = property('MainPID') !== '0'
  const isChecked = wasRunning && options.allowDowntime !== true
  const wasServing = wasRunning && isStarted()
  if (isChecked) await withNode(runningSettings() ?? settings, options, expectDispensable)
  files.addUser()
  const restoreFiles = files.backUp(written.map(([path]) => path))
  for (const [path, text] of written) files.writePrivate(path, text)
  files.writeUnit(settings)
  systemctl('daemon-reload')
  systemctl('stop', 'odradek')
  const isNewProgram = files.activateProgram()
  systemctl('reenable', 'odradek')
  try {
    start()
    if (isChecked && wasServing) await waitUntilInSync(settings, options, timeoutMs)
  } catch (error) {
    const isServing = property('ActiveState') === 'active' && isStarted()
    if (!wasServing || isServing) throw error
    printStatus(messageOf(error))
    systemctl('stop', 'odradek')
    restoreFiles()
    if (isNewProgram) files.restoreProgram()
    systemctl('daemon-reload')
    start()
    throw new UserError(
      'the node was started again with its previous settings and version; the new settings are ' +
        `in ${files.SETTINGS_FILE}.rejected`,
    )
  }
  printStatus(`node ${settings.nodeId} is installed and running: ${property('StatusText')}`)
}

/** Throws UserError if the node would reject its data directories, or could not see them. */
export function expectUsableDirectories(settings: Settings, sandbox: Sandbox): void {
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
function settingsToInstall(file: string, secrets: string | undefined): Settings {
  const unit = unitOf(files.SETTINGS_FILE)
  const launch = unit ? launchOfUnit(unit, file) : { ...launchOf(file, {}), environment: {} }
  const secure = secrets === undefined ? {} : files.secureEnvironment(secrets)
  return settingsOfLaunch({ ...launch, environment: { ...launch.environment, ...secure } })
}

/** A unit that keeps no copy leaves only the installed file, which may be invalid by now. */
function runningSettings(): Settings | undefined {
  try {
    const file = [files.RUNNING_SETTINGS_FILE].find(existsSync) ?? files.SETTINGS_FILE
    return settingsToInstall(file, undefined)
  } catch (error) {
    if (error instanceof UserError) return undefined
    throw error
  }
}

function withNode(
  { nodeId, voters, advertisedListeners: [own] }: Settings,
  { bootstrap, secrets, commandConfig }: InstallOptions,
  work: (cluster: Cluster, nodeId: number) => Promise<void>,
): Promise<void> {
  const credentials = commandConfig ?? (secrets && join(secrets, 'client.properties'))
  // The voters usually serve clients on the same port, and respond while this node is starting.
  const hosts = new Set([own?.host || '127.0.0.1', ...voters.map(({ host }) => host)])
  const addresses = [...hosts].map((host) => hostPort({ host, port: own?.port ?? 9092 }))
  const access = {
    bootstrap: bootstrap ?? addresses.join(','),
    ...(credentials && { commandConfig: credentials }),
  }
  return withAnyCluster({ ...access, output: 'text', timeout: REQUEST_MS }, (cluster) =>
    work(cluster, nodeId),
  )
}

async function expectDispensable(cluster: Cluster, nodeId: number): Promise<void> {
  const override = 'or pass --allow-downtime to restart it anyway'
  const restarts = await restartsOf(cluster).catch((error: unknown) => {
    // The node is waiting for a cluster that is not running, perhaps because of its settings.
    if (!isStarted()) return undefined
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
function waitUntilInSync(settings: Settings, options: InstallOptions, timeoutMs: number) {
  const deadlineMs = performance.now() + timeoutMs
  printStatus(`waiting for the replicas of node ${settings.nodeId} to catch up`)
  return withNode(settings, options, async (cluster, nodeId) => {
    for (;;) {
      const obstacle = await obstacleOf(cluster, nodeId).catch(messageOf)
      if (obstacle === undefined) return
      if (property('ActiveState') === 'failed') throw startFailure()
      if (performance.now() > deadlineMs) {
        throw new UserError(`node ${nodeId} is not ready yet: ${obstacle}`, EXIT.timeout)
      }
      await pause(POLL_MS)
    }
  })
}

async function obstacleOf(cluster: Cluster, nodeId: number): Promise<string | undefined> {
  if (!isStarted()) return 'it is starting'
  const { topics } = await cluster.metadata(null)
  const behind = topics
    .flatMap(({ partitions }) => partitions)
    .filter((one) => one.replicaNodes.includes(nodeId) && !one.isrNodes.includes(nodeId))
  return behind.length === 0 ? undefined : `${behind.length} replicas are not in sync`
}

function start(): void {
  spawnSync('systemctl', ['reset-failed', 'odradek'])
  if (spawnSync('systemctl', ['start', 'odradek']).status !== 0) throw startFailure()
}

function startFailure(): UserError {
  const words = ['-u', 'odradek', '-n', '6', '-o', 'cat', '--no-pager']
  const { stdout } = spawnSync('journalctl', words, { encoding: 'utf8' })
  return new UserError(`the node did not start. Its log ends with:\n${stdout.trimEnd()}`)
}

const isStarted = (): boolean => !property('StatusText').startsWith('Starting')
const property = (name: string): string => systemctl('show', '--value', '-p', name, 'odradek')

function systemctl(...words: string[]): string {
  const { status, stdout, stderr } = spawnSync('systemctl', words, { encoding: 'utf8' })
  if (status !== 0) throw new UserError(`systemctl ${words.join(' ')} failed: ${stderr.trim()}`)
  return stdout.trim()
}
