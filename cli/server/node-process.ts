/** Runs a node in this process: sets up its I/O, its HTTP server and its signal handlers. */

import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf, UserError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { CutList, CutRpc } from '../../base/real/cut-rpc.ts'
import { hasHungOperations } from '../../base/real/directory-store.ts'
import { RealDisk } from '../../base/real/disk.ts'
import { PrometheusMetrics } from '../../base/real/exposition.ts'
import { heapLimitBytes } from '../../base/real/heap-limit.ts'
import { watchHeap } from '../../base/real/heap-watch.ts'
import { standardLogOutput } from '../../base/real/log-output.ts'
import { type LogLevel, realLogger } from '../../base/real/logger.ts'
import { realNames, useNamesByDefault } from '../../base/real/names.ts'
import { systemText } from '../../base/real/system-text.ts'
import { ThreadPool } from '../../base/real/thread-pool.ts'
import { NetworkThreads } from '../../base/real/threads/network-threads.ts'
import { realWorld } from '../../base/real/world.ts'
import { HANG_MS } from '../../base/timings.ts'
import { clusterApi } from '../../http/cluster-api.ts'
import { readinessOf } from '../../http/readiness.ts'
import { DrainToken } from '../../http/server/drain-token.ts'
import { protectsDrain } from '../../http/server/exposure.ts'
import type { HttpServer } from '../../http/server/server.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { Node } from '../../node/node.ts'
import { openFilesFinding } from '../commands/support/doctor-checks.ts'
import { lineOf } from '../output.ts'
import { watchForBlocking } from './block-watch.ts'
import { CLIENT_FILE_VARIABLE, devChannel } from './dev-channel.ts'
import { endsOnHangup } from './hangup.ts'
import { listenForHttp, listenForRegistry } from './http-listeners.ts'
import { withOwner } from './resource-holder.ts'
import { expectNodeJs } from './runtime.ts'
import { securityProblems } from './security-check.ts'
import { cutsFileOf, type Launch, settingsOfLaunch } from './settings-file.ts'
import { withStorageHint } from './storage-errors.ts'
import { SystemdNotice } from './systemd.ts'
import { transportsOf } from './transports.ts'

/** Next to the bundled program are bundled threads; see `tools/release/program.ts`. */
const scriptOf = (name: string): URL =>
  new URL(`${name}.${import.meta.url.endsWith('.cjs') ? 'cjs' : 'ts'}`, import.meta.url)

export interface NodeProcessOptions extends Launch {
  readonly level: LogLevel
}

/** The IPC message that a node sends to its parent process once `/readyz` returns 200. */
export interface ReadyNode {
  /** The leader of the metadata quorum, as known to this node. */
  readonly controller: number
}

const CONSOLE_ENDS = ['SIGHUP', 'SIGBREAK'] as const
const READY_POLL_MS = 10
/**
 * A hung disk often blocks the process only when its demotion is written to the metadata log, so
 * this time adds to that of the detection. It equals the default broker session.
 */
const BLOCKED_MS = 1200
const CLUSTER_POLL_MS = 1000
/** At a shutdown, a store, a lookup or a log reader that is merely slow gets this long. */
const HUNG_WAIT_MS = 2000

/** Runs one node in this process until it is stopped. Throws UserError if startup fails. */
export async function runNode(options: NodeProcessOptions): Promise<void> {
  expectNodeJs(process.versions)
  useNamesByDefault()
  const signals = new StartupSignals()
  // A node under `nohup` outlives its terminal.
  if (!endsOnHangup()) process.on('SIGHUP', () => {})
  const { file, profile } = options
  const settings = settingsOfLaunch(options)
  const problems = securityProblems(settings, new RealDisk())
  if (problems.length > 0) throw new UserError(problems.join('\n  '))
  const metrics = new PrometheusMetrics(realClock, { hasProcess: true })
  const logger = realLogger({ level: options.level })
  logOpenFileLimit(logger)
  // A node that cannot persist its metadata, or has lost a network thread, exits.
  const onFatal = (error: unknown) => {
    printStatus(`odradek: fatal error: ${messageOf(error)}`)
    process.exit(error instanceof UserError ? error.exitCode : 1)
  }
  const networkThreads = new NetworkThreads({
    script: scriptOf('network-thread'),
    onFailure: onFatal,
  })
  const { rpc, network, httpTls, certificateEndsMs, tlsFailures } = transportsOf(
    settings,
    logger,
    networkThreads,
  )
  // Under `odradek dev`, `odradek chaos cut` can partition the network between nodes.
  const cuts = new CutList(cutsFileOf(file))
  const links = profile === 'dev' ? new CutRpc(rpc, (address) => cuts.has(address)) : rpc
  const world = {
    ...realWorld({ logger, rpc: links, network }),
    networkThreads,
    workers: new ThreadPool(logger, scriptOf('worker-thread')),
    isHeapFull: watchHeap(heapLimitBytes()),
    certificateEndsMs,
    tlsFailures,
  }
  warnOfLocalhost(settings, logger)
  // Start HTTP first, so that liveness and readiness probes get responses while logs load.
  const admin = await listenForHttp(settings, logger, httpTls).catch((error: unknown) => {
    throw withOwner(error)
  })
  const notice = new SystemdNotice(realClock)
  let node: Node
  let registry: Awaited<ReturnType<typeof listenForRegistry>>
  try {
    registry = await listenForRegistry(settings, logger, httpTls)
    node = await Node.start(world, settings, onFatal, () => signals.allowExit())
  } catch (error) {
    notice.cancel()
    await admin?.close()
    await registry?.server.close()
    throw withOwner(withStorageHint(error))
  }
  const drainToken = protectsDrain(settings)
    ? new DrainToken(settings.logDirectories[0]!)
    : undefined
  const faults = devChannel(profile)
  const clientFile = faults && process.env[CLIENT_FILE_VARIABLE]
  const api = clusterApi(node, world, { metrics, faults, clientFile, drainToken })
  registry?.site.attach(api.registry)
  if (registry !== undefined) node.schemas.follow()
  if (admin !== undefined) {
    drainToken?.write(admin.port, logger)
    admin.attach(api)
  }
  const where = node.endpoints.map((one) => `${one.name}://${one.host}:${one.port}`).join(', ')
  const data = settings.logDirectories.map((directory) => resolve(directory)).join(', ')
  world.logger.info('Node is ready', {
    event: 'node.ready',
    node: settings.nodeId,
    listeners: where,
    data,
  })
  notice.ready()
  tellWhenReady(node)
  watchOnceInCluster(node, logger)
  stopOnSignals(node, notice, admin, metrics)
  signals.close()
}

/** A single node does without the thread, because its clients have nowhere else to go. */
function watchOnceInCluster(node: Node, logger: Logger): void {
  const { settings, member, quorum, endpoints } = node
  const peerPort = settings.controllerListener?.port
  if (peerPort === undefined || settings.clientListeners.length === 0) return
  if (quorum.image.brokers.size < 2 || member.settings().number('broker.slow.threshold.ms') === 0) {
    setTimeout(watchOnceInCluster, CLUSTER_POLL_MS, node, logger).unref()
    return
  }
  watchForBlocking({
    peerPort,
    // An advertised port differs from the bound one behind a proxy, and a configured one may be 0.
    clientPorts: [...settings.clientListeners, ...endpoints]
      .map(({ port }) => port)
      .filter((port) => port !== peerPort),
    blockedMs: BLOCKED_MS,
    untilHangMs: () => HANG_MS - member.meter.diskWaitMs,
    onDisconnected(count) {
      logger.warn('Disconnected the clients while this process was blocked, probably by a disk', {
        event: 'node.blocked',
        clients: count,
      })
    },
    onError(error) {
      logger.warn('A hung file system will not disconnect the clients of this node', {
        event: 'node.block_watch_failed',
        error: error.message,
      })
    },
  })
}

function tellWhenReady(node: Node): void {
  if (!process.connected) return
  if (readinessOf(node).isReady) {
    process.send?.({ controller: node.quorum.leaderId } satisfies ReadyNode)
  } else setTimeout(tellWhenReady, READY_POLL_MS, node)
}

/** Warns at startup about a low open file limit. Each segment, connection and stream uses one. */
function logOpenFileLimit(logger: Logger): void {
  const { verdict, says } = openFilesFinding(systemText('/proc/self/limits'))
  const fields = { limit: says }
  if (verdict === 'fail')
    logger.warn('Open file limit is too low', { event: 'node.open_file_limit_too_low', ...fields })
  if (verdict === 'warn')
    logger.info('Open file limit is below the recommended value', {
      event: 'node.open_file_limit_low',
      ...fields,
    })
}

function warnOfLocalhost(settings: Settings, logger: Logger): void {
  const hostless = listenersWithoutHost(settings)
  if (hostless.length === 0) return
  logger.warn('Advertising localhost, so clients on other machines cannot connect', {
    event: 'node.advertising_localhost',
    write: `advertised.listeners=${hostless.join(',')}`,
  })
}

/** Returns the listeners with no advertised host, the most common cause of client problems. */
function listenersWithoutHost(settings: Settings): string[] {
  const hostless = settings.advertisedListeners.filter(({ host }) => host === '')
  return hostless.map(({ name, port }) => `${name}://HOST:${port}`)
}

/**
 * Handles SIGTERM and SIGINT until the node has started, since PID 1 ignores a signal that has no
 * handler. The exit is delayed until `allowExit`, so that a node that is started and stopped right
 * away still completes its segments.
 */
class StartupSignals {
  #isReceived = false
  #mayExit = false
  readonly #handle = () => {
    this.#isReceived = true
    if (this.#mayExit) exitNow(0)
  }

  constructor() {
    process.on('SIGTERM', this.#handle).on('SIGINT', this.#handle)
  }

  allowExit(): void {
    this.#mayExit = true
    if (this.#isReceived) this.#handle()
  }

  close(): void {
    process.off('SIGTERM', this.#handle).off('SIGINT', this.#handle)
  }
}

/** Prints a line in order with the log, and without waiting for its reader. */
function printStatus(line: string): void {
  standardLogOutput().write(lineOf(line))
}

async function exit(code: number): Promise<void> {
  const isBusy = () => hasHungOperations() || !realNames.isIdle || !standardLogOutput().isEmpty
  for (let leftMs = HUNG_WAIT_MS; leftMs > 0 && isBusy(); leftMs -= 10) await sleep(10)
  exitNow(code)
}

/**
 * `process.exit` waits for the thread pool, and so for any operation that hangs there. A signal
 * does not wait, and service managers take an end by SIGTERM for a clean stop.
 */
function exitNow(code: number): void {
  const output = standardLogOutput()
  const hung =
    (hasHungOperations() && 'a file of the object store') ||
    (realNames.isHung && 'DNS') ||
    (output.isHung && 'standard error')
  if (hung) {
    printStatus(`odradek: ending by a signal, because ${hung} does not respond`)
    output.flush()
    process.removeAllListeners('SIGTERM').kill(process.pid, code === 0 ? 'SIGTERM' : 'SIGKILL')
  }
  process.exit(code)
}

function stopOnSignals(
  node: Node,
  notice: SystemdNotice,
  admin: HttpServer | undefined,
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
        await exit(0)
      },
      (error: unknown) => {
        printStatus(`odradek: the node did not stop cleanly: ${String(error)}`)
        return exit(1)
      },
    )
  }
  process.on('SIGTERM', stop)
  process.on('SIGINT', stop)
  // On Windows, stop when the console closes or on Ctrl-Break.
  if (process.platform === 'win32') for (const end of CONSOLE_ENDS) process.on(end, stop)
  // Stop when a parent with an IPC channel, such as `odradek dev`, has exited.
  process.on('disconnect', stop)
  if (process.connected === false) stop()
}
