/** The process of one node: its world, its HTTP pages, and the signals that end it. */
import { resolve } from 'node:path'
import type { Logger } from '../base/logger.ts'
import { realClock } from '../base/real/clock.ts'
import { CutList, CutRpc } from '../base/real/cut-rpc.ts'
import { PrometheusMetrics } from '../base/real/exposition.ts'
import { type LogLevel, realLogger } from '../base/real/logger.ts'
import { realWorld } from '../base/real/world.ts'
import { loadSettings, type Profile } from '../config/load.ts'
import type { Settings } from '../config/settings.ts'
import { AdminServer, isReachable } from '../http/admin.ts'
import { NodeAdmin } from '../http/admin-source.ts'
import { Node } from '../node/node.ts'
import { openFilesFinding, systemText } from './doctor-checks.ts'
import { say } from './output.ts'
import { expectNodeJs } from './runtime.ts'
import { cutsFileOf, readSettingsFile, splitFlags } from './settings-file.ts'
import { asSentence } from './storage-sentence.ts'
import { SystemdNotice } from './systemd.ts'
import { withOwner } from './taken-by.ts'
import { transportsOf } from './transports.ts'

export interface NodeProcessOptions {
  /** Of settings. */
  readonly file: string
  readonly profile: Profile
  readonly level: LogLevel
  /** `key=value` texts, which override the file. */
  readonly flags: readonly string[]
}

/** What a node says to the process that started it with a channel, when `/readyz` answers 200. */
export interface ReadyNode {
  /** The node that leads the metadata quorum, as this one knows it. */
  readonly controller: number
}

const CONSOLE_ENDS = ['SIGHUP', 'SIGBREAK'] as const
const READY_LOOK_MS = 10

/** Runs one node in this process until it is told to stop. Throws UserError before it is ready. */
export async function runNode(options: NodeProcessOptions): Promise<void> {
  expectNodeJs(process.versions)
  const { file, profile } = options
  const settings = loadSettings({
    file: { path: file, text: readSettingsFile(file) },
    environment: process.env,
    flags: splitFlags(options.flags),
    profile,
  })
  const metrics = new PrometheusMetrics(realClock, { hasProcess: true })
  const logger = realLogger({ level: options.level })
  sayOpenFiles(logger)
  const { rpc, network, certificateEndsMs } = transportsOf(settings, logger)
  // Under `odradek dev` links can be cut by `odradek chaos cut`.
  const cuts = new CutList(cutsFileOf(file))
  const links = profile === 'dev' ? new CutRpc(rpc, (address) => cuts.has(address)) : rpc
  const world = {
    ...realWorld({ logger, metrics, rpc: links, ...(network && { network }) }),
    certificateEndsMs,
  }
  const untold = untoldListeners(settings)
  if (untold.length > 0) {
    const write = `advertised.listeners=${untold.join(',')}`
    logger.warn('Clients are told localhost, so those on other machines do not come here.', {
      write,
    })
  }
  // What can't be read later can't be trusted later: a node that can't write its metadata ends.
  const onFatal = (error: unknown) => {
    say(`odradek: the node ends: ${error instanceof Error ? error.message : String(error)}`)
    process.exit(1)
  }
  // Before the node: who asks whether it lives or is ready has an answer while logs are opened.
  const admin = await listenForHttp(settings, logger).catch((error: unknown) => {
    throw withOwner(error)
  })
  const notice = new SystemdNotice(realClock)
  let node: Node
  try {
    node = await Node.start(world, settings, onFatal)
  } catch (error) {
    notice.cancel()
    await admin?.close()
    throw withOwner(asSentence(error))
  }
  const source = new NodeAdmin(node, world, metrics)
  admin?.show(source)
  const where = node.endpoints.map((one) => `${one.name}://${one.host}:${one.port}`).join(', ')
  const data = settings.logDirectories.map((directory) => resolve(directory)).join(', ')
  world.logger.info('The node is ready.', { node: settings.nodeId, listeners: where, data })
  notice.ready()
  tellWhenReady(node, source)
  stopOnSignals(node, notice, admin, metrics)
}

function tellWhenReady(node: Node, source: NodeAdmin): void {
  if (!process.connected) return
  if (source.readiness().isReady) {
    process.send?.({ controller: node.quorum.leaderId } satisfies ReadyNode)
  } else setTimeout(tellWhenReady, READY_LOOK_MS, node, source)
}

/** Each segment, connection and stream is an open file: better said now than at the peak. */
function sayOpenFiles(logger: Logger): void {
  const { verdict, says } = openFilesFinding(systemText('/proc/self/limits'))
  if (verdict === 'fail') logger.warn('Few files may be open.', { limit: says })
  if (verdict === 'warn') logger.info('Not many files may be open.', { limit: says })
}

/** The commonest trouble with clients: nobody has said where they find this node. */
function untoldListeners(settings: Settings): string[] {
  const untold = settings.advertisedListeners.filter(({ host }) => host === '')
  return untold.map(({ name, port }) => `${name}://HOST:${port}`)
}

async function listenForHttp(settings: Settings, logger: Logger): Promise<AdminServer | undefined> {
  if (settings.httpAddress === undefined) return undefined
  const { host, port } = settings.httpAddress
  if (isReachable(host, port, settings.boolean('http.insecure'))) {
    const message = settings.boolean('http.login')
      ? 'The pages at http.address are not encrypted: passwords can be read on the way.'
      : 'Anybody who reaches http.address may read these pages.'
    logger.warn(message, { host, port })
  }
  const admin = new AdminServer(logger, namesIn(settings.text('http.hosts')))
  await admin.listen(host, port)
  return admin
}

/** From a text with commas. */
function namesIn(text: string): string[] {
  return text
    .split(',')
    .map((name) => name.trim())
    .filter((name) => name !== '')
}

function stopOnSignals(
  node: Node,
  notice: SystemdNotice,
  admin: AdminServer | undefined,
  metrics: PrometheusMetrics,
): void {
  let isStopping = false
  const stop = () => {
    if (isStopping) return
    isStopping = true
    notice.stopping()
    node.stop().then(
      async () => {
        await admin?.close()
        metrics.close()
        process.exit(0)
      },
      (error: unknown) => {
        say(`odradek: the node did not stop cleanly: ${String(error)}`)
        process.exit(1)
      },
    )
  }
  process.on('SIGTERM', stop)
  process.on('SIGINT', stop)
  // Its window is closed, or Ctrl-Break pressed. Elsewhere a node that goes on behind `nohup` ignores it.
  if (process.platform === 'win32') for (const end of CONSOLE_ENDS) process.on(end, stop)
  // Whoever started this node with a channel, as `odradek dev` does, has gone.
  process.on('disconnect', stop)
  if (process.connected === false) stop()
}
