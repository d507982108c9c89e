/**
 * odradek doctor: diagnoses problems that keep a node from starting or clients from reaching it,
 * and prints the findings of a running cluster.
 */

import { readFileSync, statfsSync } from 'node:fs'
import { resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { isLoopbackHost } from '../../../base/address.ts'
import { messageOf, UserError } from '../../../base/errors.ts'
import { SILENT } from '../../../base/logger.ts'
import { ObjectStoreError } from '../../../base/object-store.ts'
import { realClock } from '../../../base/real/clock.ts'
import { RealDisk } from '../../../base/real/disk.ts'
import { openObjectStore } from '../../../base/real/object-stores.ts'
import { realRandom } from '../../../base/real/random.ts'
import { systemText } from '../../../base/real/system-text.ts'
import { CLUSTER_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import {
  expectEnforced,
  expectNoLostPeers,
  nodeSecurity,
} from '../../../kafka/config/node-security.ts'
import { storeConfigOf } from '../../../kafka/config/object-store.ts'
import { Problems } from '../../../kafka/config/problems.ts'
import type { Settings } from '../../../kafka/config/settings.ts'
import { rejectForeignDirectories } from '../../../kafka/metadata/identity/foreign-directories.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { listUsers } from '../../../libraries/client/admin/users.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { ClientError, hasCode } from '../../../libraries/client/errors.ts'
import { Bucket } from '../../../storage/tier/bucket.ts'
import { brokersOf } from '../../client/brokers.ts'
import { httpUrlOf } from '../../client/http-address.ts'
import { HttpClient } from '../../client/http-client.ts'
import { healthOfNode } from '../../client/node-health.ts'
import {
  commandConfigOption,
  DEFAULT_BOOTSTRAP,
  EXIT,
  namedBrokers,
  rejectedCertificate,
  timeoutOf,
  withAnyCluster,
} from '../../client/session.ts'
import { HTTP_PORT_OFFSET } from '../../dev/dev-node.ts'
import { formatOf, printRows } from '../../output.ts'
import {
  type LaunchOptions,
  settingsOfNode,
  type Unit,
  unitOf,
  withLaunchOptions,
} from '../../server/launch.ts'
import { hiddenDirectoryText, isHiddenBy } from '../../server/sandbox.ts'
import { securityProblems } from '../../server/security-check.ts'
import { withStorageHint } from '../../server/storage-errors.ts'
import { certificatesOf } from '../../server/transports.ts'
import {
  advertisedFindings,
  certificateFinding,
  clockFinding,
  diskFinding,
  type Finding,
  finding,
  openFilesFinding,
  portFinding,
} from './doctor-checks.ts'
import { diagnosisFindings } from './doctor-diagnosis.ts'

interface DoctorOptions extends LaunchOptions {
  readonly commandConfig?: string
  readonly bootstrap?: string
  readonly http?: string
  readonly output: string
  readonly timeout: string
}

const HTTP_TIMEOUT_MS = 2000
/** Linux's numbers for ext4, XFS, Btrfs, ZFS, tmpfs and overlayfs. */
const LOCAL_TYPES: ReadonlySet<number> = new Set([
  0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0x01021994, 0x794c7630,
])

export function addDoctorCommand(program: Command): void {
  withLaunchOptions(program.command('doctor [file]'))
    .description(
      'Diagnose a cluster and its consumers, or why the node of a properties file does not start',
    )
    .addOption(
      new Option(
        '-b, --bootstrap <addresses>',
        'Bootstrap brokers that your clients use, as a comma-separated list of HOST:PORT',
      ).env('ODRADEK_BOOTSTRAP'),
    )
    .option(
      '--http <addresses>',
      'HTTP address or URL of any node, or several to try in turn, comma-separated',
    )
    .addOption(commandConfigOption())
    .option('-o, --output <format>', 'Output format: text, wide, json, yaml or ndjson', 'text')
    .option('--timeout <ms>', 'Request timeout, in milliseconds or such as 30s', '5000')
    .action(doctor)
}

async function doctor(file: string | undefined, given: DoctorOptions): Promise<void> {
  const bootstrap = file === undefined ? namedBrokers(given) : undefined
  // Loading the settings may change the working directory.
  const options = {
    ...given,
    ...(bootstrap && { bootstrap }),
    ...(given.commandConfig && { commandConfig: resolve(given.commandConfig) }),
  }
  const unit = file === undefined ? undefined : unitOf(file)
  const limit = unit?.openFileLimit
  const findings = [
    openFilesFinding(limit ? `Max open files ${limit}` : systemText('/proc/self/limits')),
  ]
  const { settings, complaint } = file === undefined ? {} : settingsOf(file, options)
  if (complaint !== undefined) findings.push(complaint)
  const http = new HttpClient(options.commandConfig, () => false)
  if (settings !== undefined) findings.push(...(await nodeFindings(settings, unit, http)))
  const nodes = httpNodesOf(settings, options)
  findings.push(await clockFindingOf(nodes, http))
  if (complaint === undefined) findings.push(...(await clusterFindings(settings, nodes, options)))
  printRows(
    findings,
    [
      { title: 'CHECK', value: (row) => row.check },
      { title: 'STATE', value: (row) => row.verdict },
      { title: 'DETAILS', value: (row) => row.says },
    ],
    formatOf(options.output),
  )
  const bad = findings.filter((one) => one.verdict === 'fail').length
  if (bad > 0) {
    throw new UserError(`${bad} of ${findings.length} checks failed`, EXIT.unhealthy)
  }
}

/** Loads a configuration file, or returns a finding that explains why it is invalid. */
export function settingsOf(
  path: string,
  options: LaunchOptions = {},
): { settings?: Settings; complaint?: Finding } {
  try {
    return { settings: settingsOfNode(path, options) }
  } catch (error) {
    const says = messageOf(error)
    return { complaint: finding('settings', 'fail', says) }
  }
}

/** Checks that this machine can run a node with these settings. */
async function nodeFindings(
  settings: Settings,
  unit: Unit | undefined,
  http: HttpClient,
): Promise<Finding[]> {
  const findings = [finding('settings', 'ok', `valid for node ${settings.nodeId}`)]
  for (const says of securityProblems(settings, new RealDisk())) {
    findings.push(finding('security', 'fail', says))
  }
  const directories = new Set([...settings.logDirectories, settings.metadataDirectory])
  for (const directory of directories) {
    const isHidden = unit !== undefined && isHiddenBy(unit, directory)
    findings.push(
      isHidden ? finding('disk', 'fail', hiddenDirectoryText(directory)) : diskFinding(directory),
    )
  }
  findings.push(...ownerFindings([...directories]))
  findings.push(...certificateFindings(settings), ...(await storeFindings(settings)))
  findings.push(...backupFindings(settings))
  const isRunning = async () => (await clockOf(httpOf(settings), http)) !== undefined
  const isAlone = nodeSecurity(settings).peers === 'nobody'
  const internal = isAlone ? undefined : settings.controllerListener
  const listeners = [...settings.clientListeners, ...(internal === undefined ? [] : [internal])]
  for (const listener of listeners) {
    if (listener.port > 0) findings.push(await portFinding('listeners', listener, isRunning))
  }
  const { httpAddress } = settings
  if (httpAddress !== undefined && httpAddress.port > 0) {
    findings.push(await portFinding('http.address', httpAddress, isRunning))
  }
  return findings
}

/** Writes, reads, lists and deletes a small object, with the credentials of this process. */
async function storeFindings(settings: Settings): Promise<Finding[]> {
  const config = storeConfigOf(settings)
  if (config === undefined) return []
  const bucket = new Bucket({
    store: openObjectStore(config.location),
    prefix: config.prefix,
    clock: realClock,
    random: realRandom,
    logger: SILENT,
    rateOf: () => Infinity,
    appendedBytes: () => 0,
  })
  try {
    await bucket.test(`doctor-${realRandom.bytes(4).toString('hex')}/`)
    const { location } = config
    const isLocal = location.kind === 'directory' && LOCAL_TYPES.has(statfsSync(location.root).type)
    const says =
      `${bucket.name} is on a local file system; the cluster uses it only if every node sees ` +
      'this same directory'
    return [
      finding('object store', 'ok', `${bucket.name} accepts writes, reads and deletions`),
      ...(isLocal && settings.voters.length > 1 ? [finding('object store', 'warn', says)] : []),
    ]
  } catch (error) {
    if (!(error instanceof ObjectStoreError)) throw error
    return [finding('object store', 'fail', error.message)]
  } finally {
    bucket.close()
  }
}

export function backupFindings(settings: Settings): Finding[] {
  const hasKey = Boolean(settings.optionalText('secrets.key.file'))
  if (hasKey || !storeConfigOf(settings) || !nodeSecurity(settings).requiresLogin) return []
  const says = 'backups have no users without secrets.key.file; see docs/operate/secrets.md'
  return [finding('backups', 'warn', says)]
}

function ownerFindings(directories: readonly string[]): Finding[] {
  try {
    rejectForeignDirectories(new RealDisk(), directories)
    return []
  } catch (error) {
    const described = withStorageHint(error)
    if (!(described instanceof UserError)) throw error
    return [finding('disk', 'fail', described.message)]
  }
}

/** Only the cluster knows whether it has users, or nodes other than the voters. */
async function startFindings(
  settings: Settings,
  cluster: Cluster,
  brokers: readonly { brokerId: number }[],
): Promise<Finding[]> {
  const problems = new Problems()
  const nodeIds = brokers.map(({ brokerId }) => brokerId)
  problems.check(() => expectNoLostPeers(settings, nodeIds))
  if (nodeSecurity(settings).authorization === undefined) {
    const users = await listUsers(remoteRequests(cluster)).catch((error: unknown) => {
      if (!hasCode(error, [CLUSTER_AUTHORIZATION_FAILED])) throw error
    })
    // A cluster that hides its users enforces ACLs.
    const stored = { hasUsers: Boolean(users?.length), hasAcls: users === undefined }
    problems.check(() => expectEnforced(settings, stored))
  }
  return [...problems.messages].map((says) => finding('security', 'fail', says))
}

function certificateFindings(settings: Settings): Finding[] {
  try {
    const { expiresAtMs } = certificatesOf(settings, (path) => readFileSync(path))
    return Number.isFinite(expiresAtMs) ? [certificateFinding(expiresAtMs, Date.now())] : []
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return [finding('certificate', 'fail', error.message)]
  }
}

/** Without `--http` or a file, a local broker is assumed to have the ports of `odradek dev`. */
function httpNodesOf(settings: Settings | undefined, options: DoctorOptions): URL[] {
  if (options.http !== undefined) return options.http.split(',').map(httpUrlOf)
  if (settings !== undefined) {
    const url = httpOf(settings)
    // Probes may use plaintext, but credentials do so only on the loopback interface.
    const isRemote = url !== undefined && !isLoopbackHost(url.hostname)
    if (isRemote && nodeSecurity(settings).httpTls === 'node') url.protocol = 'https:'
    return [url ?? []].flat()
  }
  return (options.bootstrap ?? DEFAULT_BOOTSTRAP).split(',').flatMap((address) => {
    const [, host = '', port] = /^(.+):(\d+)$/.exec(address.trim()) ?? []
    const url = `http://${host}:${Number(port) + HTTP_PORT_OFFSET}`
    return isLoopbackHost(host) && URL.canParse(url) ? [new URL(url)] : []
  })
}

async function clockFindingOf(nodes: readonly URL[], http: HttpClient): Promise<Finding> {
  for (const node of nodes) {
    const nodeMs = await clockOf(node, http)
    if (nodeMs !== undefined) return clockFinding(Date.now(), nodeMs)
  }
  return clockFinding(Date.now(), undefined)
}

function httpOf(settings: Settings): URL | undefined {
  const address = settings.httpAddress
  if (address === undefined) return undefined
  const isAny = address.host === '' || address.host === '0.0.0.0' || address.host === '::'
  const host = isAny ? '127.0.0.1' : address.host
  return new URL(`http://${host.includes(':') ? `[${host}]` : host}:${address.port}`)
}

/** Returns the time of the node at an HTTP address, or undefined if it does not respond. */
async function clockOf(node: URL | undefined, http: HttpClient): Promise<number | undefined> {
  if (node === undefined) return undefined
  try {
    const response = await http.get(new URL('/livez', node), HTTP_TIMEOUT_MS)
    const date = Date.parse(response.headers.date ?? '')
    return response.status === 200 && Number.isFinite(date) ? date : undefined
  } catch {
    return undefined
  }
}

async function clusterFindings(
  settings: Settings | undefined,
  nodes: readonly URL[],
  options: DoctorOptions,
): Promise<Finding[]> {
  const own = settings?.advertisedListeners[0]
  const known = own === undefined ? DEFAULT_BOOTSTRAP : `${own.host || '127.0.0.1'}:${own.port}`
  const bootstrap = options.bootstrap ?? known
  const findings: Finding[] = []
  let reachedId: string | undefined
  try {
    await withAnyCluster({ ...options, bootstrap }, async (cluster) => {
      const { brokers, clusterId } = await brokersOf(cluster)
      reachedId = clusterId
      findings.push(finding('cluster', 'ok', `${clusterId} with ${brokers.length} nodes`))
      if (settings !== undefined)
        findings.push(...(await startFindings(settings, cluster, brokers)))
      const fenced = brokers.filter((one) => one.isFenced).map((one) => one.brokerId)
      if (fenced.length > 0) {
        const advice = 'check that they are running, and that they can reach the other nodes'
        const says = `these nodes are fenced: ${fenced.join(', ')}; ${advice}`
        findings.push(finding('cluster', 'fail', says))
      }
      const advertised = brokers
        .filter((one) => !one.isFenced)
        .map(({ brokerId, host, port }) => ({ nodeId: brokerId, host, port }))
      const host = bootstrap
        .split(',')[0]!
        .replace(/:\d+$/, '')
        .replace(/^\[|\]$/g, '')
      const [addresses, healths] = await Promise.all([
        advertisedFindings(advertised, host),
        Promise.all(brokers.map((broker) => healthOfNode(cluster, broker))),
      ])
      const rejections = healths.flatMap(({ rejection }) => rejection ?? [])
      findings.push(...addresses, ...rejections.map((says) => finding('certificate', 'fail', says)))
    })
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    // Having no broker is normal before the first start, unless the user gave --bootstrap.
    const verdict = options.bootstrap === undefined ? 'warn' : 'fail'
    const security = own && settings?.securityOf(own.name)
    const isSecured = security && (security.isEncrypted || security.mechanisms.length > 0)
    const advice = options.http === undefined ? 'start one, or pass' : 'to check one, pass'
    const says =
      isSecured && !options.commandConfig
        ? `the listener at ${bootstrap} is secured; pass --command-config with a client's settings`
        : `cannot reach a broker at ${bootstrap}; ${advice} --bootstrap HOST:PORT`
    findings.push(finding('cluster', verdict, rejectedCertificate(error) ?? says))
  }
  const isRequired = options.http !== undefined
  if (reachedId === undefined && !isRequired) return findings
  const diagnosis = await diagnosisFindings({
    nodes,
    clusterId: reachedId,
    isRequired,
    commandConfig: options.commandConfig,
    timeoutMs: timeoutOf(options.timeout),
  })
  return [...findings, ...diagnosis]
}
