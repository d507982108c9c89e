/**
 * odradek debug bundle: collects a support bundle with the responses of the nodes' HTTP endpoints,
 * configuration files and the tails of log files. Secrets are redacted from all of them, and topic
 * records are never included.
 */

import { closeSync, fstatSync, openSync, readFileSync, readSync, writeFileSync } from 'node:fs'
import { arch, cpus, freemem, loadavg, release, totalmem, uptime } from 'node:os'
import { basename } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { Command } from 'commander'
import { createTar, type TarFileInput } from 'nanotar'
import { messageOf, UserError } from '../../../base/errors.ts'
import { systemText } from '../../../base/real/system-text.ts'
import { decodeLoosely } from '../../../base/text.ts'
import { VERSION } from '../../../node/version.ts'
import { expectOwnHttp, httpUrlOf } from '../../client/http-address.ts'
import { HttpClient, isCertificateError, isMonitoringOnly } from '../../client/http-client.ts'
import { commandConfigOption, EXIT } from '../../client/session.ts'
import { print, printStatus } from '../../output.ts'
import { withoutSecretSettings, withoutSecrets } from './redaction.ts'

interface BundleOptions {
  readonly http: string
  readonly commandConfig?: string
  readonly settings?: string[]
  readonly log?: string[]
  readonly file?: string
}

const ATTRIBUTES = { mode: '644', uid: 0, gid: 0 }
/** nanotar omits these two empty blocks if they do not fit into its padding. */
const TAR_END = Buffer.alloc(1024)
/** The endpoints to fetch from each node, and the file name of each response in the archive. */
const PAGES: readonly (readonly [path: string, name: string])[] = [
  ['/readyz', 'ready.json'],
  ['/metrics', 'metrics.txt'],
  ['/api/v1/cluster', 'cluster.json'],
  ['/api/v1/quorum', 'quorum.json'],
  ['/api/v1/topics', 'topics.json'],
  ['/api/v1/groups', 'groups.json'],
  ['/api/v1/throughput', 'throughput.json'],
  ['/api/v1/config', 'config.json'],
]
/** A monitoring address serves these endpoints instead of those under `/api`. */
const MONITORED_PAGES: typeof PAGES = [
  ['/metrics/findings', 'findings.json'],
  ['/metrics/throughput', 'throughput.json'],
]
/** The statuses with which a node rejects the client, its user or the name in its URL. */
const REJECTIONS = [401, 403, 421, 429]
const PAGE_TIMEOUT_MS = 5000
const LOG_BYTES_MAX = 2 * 1024 * 1024

export function addDebugCommands(program: Command): void {
  program
    .command('debug')
    .description('Collect diagnostic information')
    .command('bundle')
    .description(
      'Collect a support bundle: an archive of settings, logs, metrics and cluster state, ' +
        'without secrets or records',
    )
    .option(
      '--http <addresses>',
      'HTTP addresses (http.address) of the nodes, comma-separated',
      '127.0.0.1:9644',
    )
    .addOption(commandConfigOption())
    .option('--settings <files...>', 'Properties files to include, without secrets and comments')
    .option(
      '--log <files...>',
      'Log files to include (the last 2 MiB of each), with secrets redacted',
    )
    .option('--file <path>', 'Path of the archive (default: odradek-bundle-TIME.tar.gz)')
    .hook('preAction', expectOwnHttp)
    .action(bundle)
}

async function bundle(options: BundleOptions): Promise<void> {
  const nowMs = Date.now()
  const addresses = options.http.split(',').map(httpUrlOf)
  const http = new HttpClient(options.commandConfig)
  const nodes = await Promise.all(addresses.map((address) => pagesOf(address, http)))
  const entries = [
    textEntry('machine.json', JSON.stringify(machine(nowMs), null, 2)),
    ...(options.settings ?? []).map((path, at) => settingsEntry(path, at)),
    ...(options.log ?? []).map((path, at) => logEntry(path, at)),
    ...nodes.flatMap((node) => node.entries),
  ]
  const archive = Buffer.concat([createTar(entries, { attrs: ATTRIBUTES }), TAR_END])
  const stamp = new Date(nowMs)
    .toISOString()
    .replace(/\.\d+Z$/, 'Z')
    .replaceAll(':', '')
  const file = options.file ?? `odradek-bundle-${stamp}.tar.gz`
  try {
    writeFileSync(file, gzipSync(archive), { mode: 0o600, flag: 'wx' })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why = code === 'EEXIST' ? 'already exists' : `cannot be written (${code})`
    throw new UserError(`${file} ${why}; choose another --file`, EXIT.failure, { cause: error })
  }
  print(file)
  const silent = addresses.filter((_, at) => nodes[at]!.isSilent).map(({ host }) => host)
  if (silent.length > 0) printStatus(`odradek: these nodes did not respond: ${silent.join(', ')}`)
  for (const { rejection } of nodes) if (rejection) printStatus(`warning: ${rejection}`)
  const limited = addresses.filter((_, at) => nodes[at]!.isMonitoringOnly).map(({ host }) => host)
  if (limited.length > 0) {
    printStatus(
      `warning: only monitoring data is served at ${limited.join(', ')}; to include settings, ` +
        'topics and groups, run this command on a node without --http',
    )
  }
  if (nodes.some(({ rejection, hasState }) => rejection !== undefined && !hasState)) {
    const advice = 'pass --command-config with its CA and a user who may describe the cluster'
    throw new UserError(`the bundle lacks the state of a node; ${advice}`, EXIT.denied)
  }
  printStatus(`collected ${entries.length} files; review them before sharing the bundle`)
}

function machine(nowMs: number) {
  return {
    odradek: VERSION,
    node: process.versions.node,
    system: `${process.platform} ${release()} ${arch()}`,
    time: new Date(nowMs).toISOString(),
    uptimeSeconds: Math.round(uptime()),
    processors: cpus().length,
    loadAverage: loadavg(),
    memoryBytes: { total: totalmem(), free: freemem() },
    limits: systemText('/proc/self/limits')?.split('\n') ?? null,
  }
}

interface NodePages {
  readonly entries: TarFileInput[]
  hasState?: boolean
  isSilent?: boolean
  isMonitoringOnly?: boolean
  rejection?: string
}

/** Fetches a node's endpoints. If it does not respond, the last entry has the reason. */
async function pagesOf(address: URL, http: HttpClient): Promise<NodePages> {
  const folder = `node-${address.host.replace(/[^\w.-]/g, '_').slice(0, 60)}`
  const node: NodePages = { entries: [] }
  for (let pages = [...PAGES]; pages.length > 0;) {
    const [path, name] = pages.shift()!
    const url = new URL(path, address)
    try {
      const { status, body } = await http.get(url, PAGE_TIMEOUT_MS)
      if (isMonitoringOnly({ status, body })) {
        pages = node.isMonitoringOnly ? [] : [...MONITORED_PAGES]
        node.isMonitoringOnly = true
        continue
      }
      if (REJECTIONS.includes(status)) node.rejection = `${url} rejected the request: ${body}`
      else node.entries.push(textEntry(`${folder}/${name}`, withoutSecrets(body)))
      node.hasState ||= status === 200 && path.startsWith('/api/')
      // Repeating a wrong password would lock the user out.
      if (status === 401) break
    } catch (error) {
      if (error instanceof UserError) throw error
      if (isCertificateError(error)) node.rejection = `${url} is not trusted: ${messageOf(error)}`
      else node.isSilent = node.entries.length === 0
      const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
      node.entries.push(textEntry(`${folder}/no-answer.txt`, `${path}: ${String(cause)}\n`))
      break
    }
  }
  return node
}

function settingsEntry(path: string, at: number): TarFileInput {
  return textEntry(
    nameOf('settings', at, path),
    withoutSecretSettings(readable(path, readFileSync)),
  )
}

function logEntry(path: string, at: number): TarFileInput {
  // The tail of a UTF-16 file has no byte order mark, and its zero bytes would defeat redaction.
  const text = readable(path, endOf).replaceAll('\0', '')
  return textEntry(nameOf('log', at, path), withoutSecrets(text))
}

function nameOf(kind: string, at: number, path: string): string {
  return `${kind}-${at + 1}-${basename(path)
    .replace(/[^\w.-]/g, '_')
    .slice(-60)}`
}

function readable(path: string, read: (path: string) => Buffer): string {
  try {
    // A bundle must be able to show the file that a node rejects.
    return decodeLoosely(read(path))
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UserError(`cannot read ${path} (${code}); omit it or fix the error`, 2, {
      cause: error,
    })
  }
}

/** Returns the tail of a file, starting at a line boundary. */
function endOf(path: string): Buffer {
  using files = new DisposableStack()
  const file = files.adopt(openSync(path, 'r'), closeSync)
  const { size } = fstatSync(file)
  const sizeBytes = Math.min(size, LOG_BYTES_MAX)
  const bytes = Buffer.alloc(sizeBytes)
  const length = readSync(file, bytes, 0, sizeBytes, size - sizeBytes)
  const start = size > sizeBytes ? bytes.indexOf('\n') + 1 : 0
  return bytes.subarray(start, length)
}

const textEntry = (name: string, text: string): TarFileInput => ({ name, data: Buffer.from(text) })
