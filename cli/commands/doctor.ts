/**
 * odradek doctor: diagnoses problems that keep a node from starting or clients from reaching it.
 */

import { readFileSync } from 'node:fs'
import { type Command, Option } from 'commander'
import { UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { loadSettings } from '../../config/load.ts'
import type { Settings } from '../../config/settings.ts'
import { ClientError } from '../../kafka/client/connection.ts'
import { rejectForeignDirectories } from '../../metadata/identity/foreign-directories.ts'
import { commandConfigOption, EXIT, withAnyCluster } from '../client/session.ts'
import { formatOf, printRows } from '../output.ts'
import { readSettingsFile } from '../server/settings-file.ts'
import { withStorageHint } from '../server/storage-errors.ts'
import { certificatesOf } from '../server/transports.ts'
import { brokersOf } from './cluster.ts'
import {
  advertisedFindings,
  certificateFinding,
  clockFinding,
  diskFinding,
  type Finding,
  finding,
  openFilesFinding,
  portFinding,
  systemText,
  versionFinding,
} from './doctor-checks.ts'

interface DoctorOptions {
  readonly commandConfig?: string
  readonly bootstrap?: string
  readonly output: string
  readonly timeout: string
}

const HTTP_TIMEOUT_MS = 2000
const DEFAULT_BOOTSTRAP = '127.0.0.1:9092'
const DEFAULT_HTTP = '127.0.0.1:9644'

export function addDoctorCommand(program: Command): void {
  program
    .command('doctor [file]')
    .description(
      'Diagnose why a node does not start or clients cannot reach it, optionally using its ' +
        'properties file',
    )
    .addOption(
      new Option(
        '-b, --bootstrap <addresses>',
        'Bootstrap brokers that your clients use, as a comma-separated list of HOST:PORT',
      ).env('ODRADEK_BOOTSTRAP'),
    )
    .addOption(commandConfigOption())
    .option('-o, --output <format>', 'Output format: text, wide, json, yaml or ndjson', 'text')
    .option('--timeout <ms>', 'Request timeout in milliseconds', '5000')
    .action(doctor)
}

async function doctor(file: string | undefined, options: DoctorOptions): Promise<void> {
  const findings = [
    versionFinding(process.versions.node),
    openFilesFinding(systemText('/proc/self/limits')),
  ]
  const { settings, complaint } = file === undefined ? {} : settingsOf(file)
  if (complaint !== undefined) findings.push(complaint)
  if (settings !== undefined) findings.push(...(await nodeFindings(settings)))
  findings.push(clockFinding(Date.now(), await clockOf(httpOf(settings))))
  if (complaint === undefined) findings.push(...(await clusterFindings(settings, options)))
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
export function settingsOf(path: string): { settings?: Settings; complaint?: Finding } {
  try {
    const text = readSettingsFile(path)
    const given = { file: { path, text }, environment: process.env, flags: {} }
    return { settings: loadSettings({ ...given, profile: 'prod' }) }
  } catch (error) {
    const says = error instanceof Error ? error.message : String(error)
    return { complaint: finding('settings', 'fail', says) }
  }
}

/** Checks that this machine can run a node with these settings. */
async function nodeFindings(settings: Settings): Promise<Finding[]> {
  const findings = [finding('settings', 'ok', `valid for node ${settings.nodeId}`)]
  const directories = new Set([...settings.logDirectories, settings.metadataDirectory])
  for (const directory of directories) findings.push(diskFinding(directory))
  findings.push(...ownerFindings([...directories]))
  findings.push(...certificateFindings(settings))
  const http = httpOf(settings)
  const isRunning = async () => (await clockOf(http)) !== undefined
  const internal = settings.controllerListener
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

function certificateFindings(settings: Settings): Finding[] {
  try {
    const { expiresAtMs } = certificatesOf(settings, (path) => readFileSync(path))
    return Number.isFinite(expiresAtMs) ? [certificateFinding(expiresAtMs, Date.now())] : []
  } catch (error) {
    if (!(error instanceof UserError)) throw error
    return [finding('certificate', 'fail', error.message)]
  }
}

function httpOf(settings: Settings | undefined): string | undefined {
  if (settings === undefined) return DEFAULT_HTTP
  const address = settings.httpAddress
  if (address === undefined) return undefined
  const isAny = address.host === '' || address.host === '0.0.0.0' || address.host === '::'
  const host = isAny ? '127.0.0.1' : address.host
  return `${host.includes(':') ? `[${host}]` : host}:${address.port}`
}

/** Returns the time of the node at an HTTP address, or undefined if it does not respond. */
async function clockOf(http: string | undefined): Promise<number | undefined> {
  if (http === undefined) return undefined
  try {
    const signal = AbortSignal.timeout(HTTP_TIMEOUT_MS)
    const response = await fetch(`http://${http}/livez`, { signal })
    const date = Date.parse(response.headers.get('date') ?? '')
    return response.status === 200 && Number.isFinite(date) ? date : undefined
  } catch {
    return undefined
  }
}

async function clusterFindings(
  settings: Settings | undefined,
  options: DoctorOptions,
): Promise<Finding[]> {
  const own = settings?.advertisedListeners[0]
  const known = own === undefined ? DEFAULT_BOOTSTRAP : `${own.host || '127.0.0.1'}:${own.port}`
  const bootstrap = options.bootstrap ?? known
  const findings: Finding[] = []
  try {
    await withAnyCluster({ ...options, bootstrap }, async (cluster) => {
      const { brokers, clusterId } = await brokersOf(cluster)
      findings.push(finding('cluster', 'ok', `${clusterId} with ${brokers.length} nodes`))
      const fenced = brokers.filter((one) => one.isFenced).map((one) => one.brokerId)
      if (fenced.length > 0) {
        const says = `these nodes are fenced: ${fenced.join(', ')}; check that they are running`
        findings.push(finding('cluster', 'fail', says))
      }
      const advertised = brokers
        .filter((one) => !one.isFenced)
        .map(({ brokerId, host, port }) => ({ nodeId: brokerId, host, port }))
      const host = bootstrap
        .split(',')[0]!
        .replace(/:\d+$/, '')
        .replace(/^\[|\]$/g, '')
      findings.push(...(await advertisedFindings(advertised, host)))
    })
  } catch (error) {
    if (!(error instanceof ClientError)) throw error
    // Having no broker is normal before the first start, unless the user gave --bootstrap.
    const verdict = options.bootstrap === undefined ? 'warn' : 'fail'
    const says = `cannot reach a broker at ${bootstrap}; start one, or pass --bootstrap HOST:PORT`
    findings.push(finding('cluster', verdict, says))
  }
  return findings
}
