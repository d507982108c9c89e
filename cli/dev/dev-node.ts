/** One node of `odradek dev`: its ports, its configuration file and its process. */

import { type ChildProcess, spawn } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { isIP } from 'node:net'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { hostPort } from '../../base/address.ts'
import { inTime } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import { realClock } from '../../base/real/clock.ts'
import { commandOf } from '../../base/shell-command.ts'
import type { Fault } from '../../http/dev-faults.ts'
import { PROGRAM } from '../../node/version.ts'
import { bindError, connectError } from '../client/ports.ts'
import { keepOutOfGit } from '../commands/security/authority.ts'
import { printStatus } from '../output.ts'
import {
  CLIENT_FILE_VARIABLE,
  type FaultRequest,
  type FaultResponse,
  SUPERVISOR_VARIABLE,
} from '../server/dev-channel.ts'
import type { ReadyNode } from '../server/node-process.ts'
import { nodeAt, ownerOfDirectory } from '../server/resource-holder.ts'
import { cutsFileOf, splitFlags } from '../server/settings-file.ts'
import { type DevSecurity, linkSettings, secureSettings, writeSecret } from './dev-security.ts'

/** Names only our own files, because `--data` may name a folder that has others. */
const GIT_IGNORE = ['/[1-9]/', '/node-*.properties', '/node-*.cuts', '/security/', '/store/']

export interface DevPlan {
  readonly id: number
  readonly directory: string
  readonly kafka: string
  readonly cluster: string
  readonly httpPort: number
  /** If undefined, the node does not serve the schema registry. */
  readonly registryPort?: number
  /** The port on which the node would serve the schema registry if it were not in use. */
  readonly takenRegistryPort?: number
  /** If undefined, all connections use plaintext. */
  readonly security?: DevSecurity
  /** The certificates between the nodes of a cluster that has ACLs, but no `security`. */
  readonly links?: DevSecurity
  /** The addresses of a second Kafka listener, for containers and other machines. */
  readonly external?: { readonly bound: string; readonly advertised: string }
  /** The environment variables that the node must not take for settings. */
  readonly hiddenVariables?: readonly string[]
}

const NODE_PORT_STEP = 100
const CLUSTER_PORT_OFFSET = 1
/** Kafka port 9092 gives HTTP port 9644. */
export const HTTP_PORT_OFFSET = 552
const USUAL_PORTS = { kafka: 9092, registry: 8081 }
/** With any other Kafka port, the schema registry stays next to it. */
const REGISTRY_PORT_OFFSET = 2
const EXTERNAL_PORT_OFFSET = 3
const HOST = '127.0.0.1'

export function planNodes(root: string, count: number, firstPort: number): readonly DevPlan[] {
  return Array.from({ length: count }, (_, at) => {
    const port = firstPort + NODE_PORT_STEP * at
    return {
      id: at + 1,
      directory: join(root, String(at + 1)),
      kafka: `${HOST}:${port}`,
      cluster: `${HOST}:${port + CLUSTER_PORT_OFFSET}`,
      httpPort: port + HTTP_PORT_OFFSET,
    }
  })
}

/**
 * Throws UserError if `root` holds the data of a cluster with a different number of nodes. Fewer
 * nodes might wait for a majority, and additional ones would join only as observers.
 */
export function expectNodes(root: string, count: number): void {
  if (!existsSync(root)) return
  const names = readdirSync(root)
  const held = names.filter((name) => /^node-\d\.properties$/.test(name)).length
  const hasRecords = names.some((name) => existsSync(join(root, name, 'meta.properties')))
  if (!hasRecords || held === 0 || held === count) return
  const nodes = held === 1 ? '1 node' : `${held} nodes`
  const instead = `run it with --nodes ${held}, or name another directory with --data`
  throw new UserError(`${root} contains a cluster of ${nodes}; ${instead}`)
}

/**
 * Throws UserError if nodes in `root` are running. Their configuration files would be overwritten,
 * so a restarted node would come back with different settings.
 */
export function expectIdle(root: string, plans: readonly DevPlan[]): void {
  const [owner] = plans.flatMap(({ directory }) => ownerOfDirectory(directory) ?? [])
  if (owner === undefined) return
  const instead = 'stop it, or name another directory with --data'
  throw new UserError(`the cluster in ${root} is already running; ${instead}. ${owner}`)
}

/**
 * Throws UserError if a planned HTTP port is in use. Otherwise, responses from another cluster
 * could be mistaken for those of the new nodes.
 */
export async function expectFree(plans: readonly Pick<DevPlan, 'httpPort'>[]): Promise<void> {
  for (const { httpPort } of plans) {
    if (!(await isTaken(httpPort))) continue
    const instead = 'stop the process that uses it, or choose other ports with --port'
    const owner = nodeAt(httpPort)
    const more = owner === undefined ? '' : `. ${owner}`
    throw new UserError(`${HOST}:${httpPort} is in use; ${instead}${more}`)
  }
}

/**
 * Gives each node a listener that advertises `host`. The listener on loopback remains, because a
 * name such as host.docker.internal may resolve only inside a container. Throws UserError.
 */
export async function withExternalListener(
  plans: readonly DevPlan[],
  host: string,
): Promise<DevPlan[]> {
  if ((isIP(host) === 0 && !/^\w[\w.-]*$/.test(host)) || /^[0.:]+$|%/.test(host)) {
    const expected = 'the name or IP address by which clients reach this machine, without a port'
    throw new UserError(`--advertised-host must be ${expected}, not '${host}'`, 2)
  }
  // `os.networkInterfaces()` would omit a bridge to which no container is attached yet.
  const isOwn = isIP(host) !== 0 && (await bindError({ host, port: 0 })) === undefined
  return plans.map((plan) => {
    const port = plan.httpPort - HTTP_PORT_OFFSET + EXTERNAL_PORT_OFFSET
    const advertised = hostPort({ host, port })
    return { ...plan, external: { bound: isOwn ? advertised : `:${port}`, advertised } }
  })
}

/** Gives each node a port for the schema registry, if that port is free. */
export async function withRegistry(plans: readonly DevPlan[]): Promise<DevPlan[]> {
  const kafkaPortOf = ({ httpPort }: DevPlan) => httpPort - HTTP_PORT_OFFSET
  const isUsual = kafkaPortOf(plans[0]!) === USUAL_PORTS.kafka
  const offset = isUsual ? USUAL_PORTS.registry - USUAL_PORTS.kafka : REGISTRY_PORT_OFFSET
  const add = async (plan: DevPlan) => {
    const registryPort = kafkaPortOf(plan) + offset
    if (await isTaken(registryPort)) return { ...plan, takenRegistryPort: registryPort }
    return { ...plan, registryPort }
  }
  return Promise.all(plans.map(add))
}

async function isTaken(port: number): Promise<boolean> {
  return (await connectError({ host: HOST, port })) === undefined
}

/** Returns the names of the settings that `odradek dev` does not leave to the user. */
export function ownSettings(plans: readonly DevPlan[]): ReadonlySet<string> {
  const chosen = new Set([...Object.keys(chosenFor(plans[0]!, plans)), 'log.dir'])
  chosen.delete('sasl.enabled.mechanisms')
  chosen.delete('http.tls')
  return chosen
}

/** Throws UserError if one of `names` is a setting that `odradek dev` chooses for each node. */
export function expectShared(names: readonly string[], plans: readonly DevPlan[]): void {
  const chosen = ownSettings(plans)
  const name = names.find((one) => chosen.has(one))
  if (name === undefined) return
  const instead = 'see --nodes, --port and --data, or run the nodes yourself with odradek start'
  throw new UserError(`cannot --set ${name}, which odradek dev sets for each node; ${instead}`, 2)
}

export interface NodeEnd {
  /** The exit code, which is 0 after a requested stop. */
  readonly code: number
  /** A human-readable description of how the process ended. */
  readonly how: string
}

export class DevNode {
  readonly plan: DevPlan
  readonly gone: Promise<NodeEnd>
  /** The path of the configuration file. */
  readonly file: string
  /** The address of the HTTP API and the web console, without a trailing slash. */
  readonly url: string
  readonly #child: ChildProcess
  readonly #ready: Promise<ReadyNode | undefined>

  constructor(root: string, plan: DevPlan, all: readonly DevPlan[], settings: readonly string[]) {
    this.plan = plan
    this.file = join(root, `node-${plan.id}.properties`)
    mkdirSync(root, { recursive: true })
    if (!existsSync(join(root, '.gitignore'))) keepOutOfGit(root, '/.gitignore')
    keepOutOfGit(root, ...GIT_IGNORE)
    const shared = splitFlags(settings)
    this.url = `${shared['http.tls'] === 'node' ? 'https' : 'http'}://${HOST}:${plan.httpPort}`
    const text = fileOf(plan, all, shared)
    writeSecret(this.file, text)
    rmSync(cutsFileOf(this.file), { force: true }) // Left over from the previous run.
    const level = process.env['ODRADEK_LOG_LEVEL'] ?? 'warn'
    const flags = settings.flatMap((text) => ['--set', text])
    const program = fileURLToPath(PROGRAM)
    // On Windows, a detached process has no console, and cannot use the handles of this one.
    const output = process.platform === 'win32' ? 'pipe' : 'inherit'
    this.#child = spawn(
      process.execPath,
      [program, 'start', this.file, '--profile', 'dev', '--log-level', level, ...flags],
      // A separate process group means that Ctrl-C reaches only this process, which then stops the
      // nodes. The IPC channel closes if this process is killed, and the node then stops. The log
      // level variable is for this process only: a node would interpret it as a setting.
      {
        stdio: ['ignore', output, output, 'ipc'],
        detached: true,
        windowsHide: true,
        env: {
          ...process.env,
          ...Object.fromEntries((plan.hiddenVariables ?? []).map((name) => [name, undefined])),
          ODRADEK_LOG_LEVEL: undefined,
          [SUPERVISOR_VARIABLE]: `${process.pid}`,
          [CLIENT_FILE_VARIABLE]: plan.security?.clientFile,
        },
      },
    )
    this.#child.stdout?.on('data', (chunk: Buffer) => process.stdout.write(chunk))
    this.#child.stderr?.on('data', (chunk: Buffer) => process.stderr.write(chunk))
    this.gone = new Promise((resolve) => {
      this.#child.once('error', ({ message }) => {
        printStatus(`odradek: cannot start node ${plan.id}: ${message}`)
        resolve({ code: 1, how: message })
      })
      this.#child.once('exit', (code, signal) => {
        const how = signal ?? `exit code ${code}`
        resolve({ code: signal === null ? (code ?? 1) : 1, how })
      })
    })
    this.#ready = new Promise((resolve) => {
      this.#child.on('message', (message: ReadyNode | FaultRequest) => {
        if ('controller' in message) resolve(message)
      })
      void this.gone.then(() => resolve(undefined))
    })
  }

  get registryUrl(): string | undefined {
    const port = this.plan.registryPort
    return port === undefined ? undefined : this.url.replace(/\d+$/, String(port))
  }

  get pid(): number {
    return this.#child.pid ?? 0
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** Responds to the fault requests that the node receives over HTTP. */
  serveFaults(respond: (fault: Fault | null) => unknown): void {
    this.#child.on('message', async (message: ReadyNode | FaultRequest) => {
      if (!('faultRequestId' in message)) return
      const { faultRequestId, fault } = message
      const response: FaultResponse = { faultRequestId, result: await respond(fault) }
      // Sending fails only if the node has exited, and then no response is awaited.
      this.#child.send(response, () => {})
    })
  }

  get startCommand(): string {
    return commandOf('npx odradek start', [this.file], ['--profile', 'dev'])
  }

  /** Starts a controlled shutdown, in which the node moves leadership away and closes its logs. */
  stop(): void {
    // On Windows any signal kills the process, so disconnect instead, which makes the node stop.
    if (process.platform !== 'win32') {
      this.#signal('SIGTERM')
      // A paused node would not handle the signal.
      this.#signal('SIGCONT')
    } else if (this.#child.connected) this.#child.disconnect()
  }

  kill(): void {
    this.#signal('SIGKILL')
  }

  #signal(name: 'SIGTERM' | 'SIGKILL' | 'SIGCONT'): void {
    if (this.isRunning) this.#child.kill(name)
  }

  /**
   * Waits for readiness. Returns undefined if the node exits first; throws UserError on timeout.
   */
  ready(timeoutMs: number): Promise<ReadyNode | undefined> {
    const late = () =>
      new UserError(`node ${this.plan.id} did not become ready in time; see its log`)
    return inTime(realClock, timeoutMs, this.#ready, late)
  }
}

/** Returns the settings that are specific to a node or on which all nodes must agree. */
export function chosenFor(plan: DevPlan, all: readonly DevPlan[]): Record<string, string> {
  const { security, external } = plan
  const name = security === undefined ? 'PLAINTEXT' : 'SASL_SSL'
  const chosen: Record<string, string> = {
    'process.roles': 'broker,controller',
    'node.id': String(plan.id),
    listeners: `${name}://${plan.kafka},CONTROLLER://${plan.cluster}`,
    'advertised.listeners': `${name}://${plan.kafka}`,
    'controller.listener.names': 'CONTROLLER',
    'controller.quorum.voters': all.map(({ id, cluster }) => `${id}@${cluster}`).join(','),
    'log.dirs': plan.directory,
    'http.address': `${HOST}:${plan.httpPort}`,
    ...(plan.registryPort && { 'schema.registry.address': `${HOST}:${plan.registryPort}` }),
    ...(plan.links && linkSettings(dirname(plan.directory), plan.id, plan.links, name)),
    ...(security && secureSettings(dirname(plan.directory), plan.id, security)),
  }
  if (external === undefined) return chosen
  const protocols = chosen['listener.security.protocol.map'] ?? `${name}:${name}`
  return {
    ...chosen,
    listeners: `${chosen['listeners']},EXTERNAL://${external.bound}`,
    'advertised.listeners': `${chosen['advertised.listeners']},EXTERNAL://${external.advertised}`,
    'listener.security.protocol.map': `${protocols},EXTERNAL:${name}`,
  }
}

/** Renders a node's configuration file, including `--set` values so that a restart keeps them. */
export function fileOf(
  plan: DevPlan,
  all: readonly DevPlan[],
  shared: Readonly<Record<string, string>>,
): string {
  const note = '# Written by odradek dev at each start: pass --set key=value to change a setting.\n'
  // Escape the backslashes in Windows paths, as the properties format requires.
  const lines = Object.entries({ ...chosenFor(plan, all), ...shared }).map(
    ([name, value]) => `${name}=${value.replaceAll('\\', '\\\\')}\n`,
  )
  return note + lines.join('')
}
