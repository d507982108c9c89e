/*
 * Real server processes for the suites that need them: an Odradek node, or Apache Kafka from its
 * published jars. Each runs in its own directory on free loopback ports. Invariant: a process that
 * was started here is ended by its own pid, at the latest when this process exits.
 */

import { type ChildProcess, spawn } from 'node:child_process'
import { closeSync, existsSync, mkdirSync, mkdtempSync, openSync, readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import { connect as openSocket } from 'node:net'
import { tmpdir } from 'node:os'
import { join, sep } from 'node:path'
import { reportsCorruption } from '../../base/testing/corruption-events.ts'
import { freePorts } from '../../base/testing/free-ports.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { JAVA } from './jdk.ts'

export type Peer = 'odradek' | 'kafka'

export interface Ports {
  kafka: number
  controller: number
  http: number
}

export interface ServerOptions {
  peer: Peer
  /** Directory of Apache Kafka's jars. Required when `peer` is `kafka`. */
  kafkaLibs?: string
  /** An existing server directory to reuse. Defaults to a new temporary directory. */
  directory?: string
  ports?: Ports
  /** Additional settings, which override the defaults. */
  properties?: Record<string, string>
  /** The Node.js binary that runs Odradek. Defaults to that of this process. */
  node?: string
  /** The `odradek.cjs` of another build to run instead of this one. */
  program?: string | undefined
  /** Flags for the node process (`--max-semi-space-size=16`), or for the JVM. */
  runtimeArguments?: readonly string[]
  /** Environment variables to add to those of this process. */
  environment?: Readonly<Record<string, string>>
  readyTimeoutMs?: number
  /** The test damages files. Otherwise `remove` throws if the node has reported corruption. */
  isDamaged?: boolean
}

const REPOSITORY = join(import.meta.dirname, '../../')
const KAFKA_FLAGS = [
  '-Xmx1G',
  '-Xms1G',
  '-server',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
  '-Djava.awt.headless=true',
]
const KAFKA_CLUSTER_ID = 'b2RyYWRlay1pbnRlcm9wMQ'
/** Flags for every Odradek process, such as `--enable-source-maps` or `--inspect=0`. */
const DEBUG_FLAGS = process.env['TEST_NODE_FLAGS']?.match(/\S+/g) ?? []
const ERROR_LINE = /^\{"level":"(error|fatal)"/
const ERROR_LINES_SHOWN = 5
const running = new Set<ChildProcess>()

process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

export const sleep = (delayMs: number): Promise<void> =>
  new Promise((resolve) => setTimeout(resolve, delayMs))

/** A properties file takes the backslashes of a Windows path for escapes. */
const withSlashes = (value: string): string => value.replaceAll(sep, '/')

export function temporaryDirectory(name: string): string {
  return mkdtempSync(join(tmpdir(), `odradek-${name}-`))
}

/**
 * One server process. `kill` sends SIGKILL, and `start` starts the server again with the same
 * directory and ports.
 */
export class ServerProcess {
  readonly options: ServerOptions
  readonly directory: string
  readonly ports: Ports
  readonly logFile: string
  #child: ChildProcess | undefined
  #exited: Promise<void> = Promise.resolve()

  constructor(options: ServerOptions, ports: Ports) {
    this.options = options
    this.ports = ports
    this.directory = options.directory ?? temporaryDirectory(options.peer)
    this.logFile = join(this.directory, 'server.log')
    mkdirSync(this.directory, { recursive: true })
  }

  get peer(): Peer {
    return this.options.peer
  }

  get bootstrap(): string {
    return `127.0.0.1:${this.ports.kafka}`
  }

  /** The directory that holds the partition logs. */
  get dataDirectory(): string {
    return join(this.directory, 'data')
  }

  get pid(): number {
    const pid = this.#child?.pid
    if (pid === undefined) throw new Error('the server is not running')
    return pid
  }

  get #settingsFile(): string {
    return join(this.directory, 'server.properties')
  }

  get isRunning(): boolean {
    // `child.killed` only means that some signal was sent, even SIGCONT.
    const child = this.#child
    return child !== undefined && child.exitCode === null && child.signalCode === null
  }

  /** Starts the process and waits until it is ready. */
  async start(): Promise<void> {
    await this.launch()
    await this.waitUntilReady()
  }

  /** Writes the settings file and, for Kafka, formats a new data directory. */
  async format(): Promise<void> {
    const file = this.#settingsFile
    await writeFile(file, this.#properties())
    if (this.peer !== 'kafka' || existsSync(join(this.dataDirectory, 'meta.properties'))) return
    const toolArguments = ['format', '-t', KAFKA_CLUSTER_ID, '-c', file]
    await runKafkaTool(this.#libs(), 'kafka.tools.StorageTool', toolArguments, this.directory)
  }

  /** Starts the process without waiting until it is ready. */
  async launch(): Promise<void> {
    if (this.isRunning) throw new Error(`the server runs already: ${this.#child?.pid}`)
    await this.format()
    const file = this.#settingsFile
    const isKafka = this.peer === 'kafka'
    const [command, commandArguments] = isKafka
      ? [JAVA, [...this.#javaFlags(), '-cp', `${this.#libs()}/*`, 'kafka.Kafka', file]]
      : [
          this.options.node ?? process.execPath,
          [...DEBUG_FLAGS, ...(this.options.runtimeArguments ?? []), this.#main(), 'start', file],
        ]
    const log = openSync(this.logFile, 'a')
    const child = spawn(command, commandArguments, {
      cwd: this.directory,
      stdio: ['ignore', log, log],
      env: { ...process.env, JAVA_TOOL_OPTIONS: '', ...this.options.environment },
    })
    closeSync(log)
    running.add(child)
    this.#child = child
    this.#exited = new Promise((resolve) => {
      const done = () => {
        running.delete(child)
        if (this.#child === child) this.#child = undefined
        resolve()
      }
      child.once('exit', done)
      child.once('error', done)
    })
  }

  async waitUntilReady(): Promise<void> {
    const isReady = async () => {
      if (await this.#isReady()) return true
      if (this.#child === undefined) throw new Error(`the server exited\n${this.logTail()}`)
      return false
    }
    await until(() => `the server is ready\n${this.logTail()}`, isReady, {
      timeoutMs: this.options.readyTimeoutMs ?? 120_000,
      intervalMs: this.peer === 'kafka' ? 100 : 20,
    })
  }

  /** Sends SIGTERM and waits for the process to exit. Sends SIGKILL after 30 s. */
  async stop(): Promise<void> {
    const child = this.#child
    if (child === undefined) return
    child.kill('SIGTERM')
    const timer = setTimeout(() => child.kill('SIGKILL'), 30_000)
    await this.#exited
    clearTimeout(timer)
  }

  async kill(): Promise<void> {
    this.#child?.kill('SIGKILL')
    await this.#exited
  }

  signal(name: 'SIGSTOP' | 'SIGCONT' | 'SIGTERM' | 'SIGKILL'): void {
    this.#child?.kill(name)
  }

  /** Stops the server and removes its directory. The first errors in its log are printed. */
  async remove(): Promise<void> {
    await this.stop()
    const { peer, program, isDamaged } = this.options
    const isChecked = peer === 'odradek' && (program ?? PROGRAM) === PROGRAM && isDamaged !== true
    const lines = isChecked ? this.logTail(Number.POSITIVE_INFINITY).split('\n') : []
    for (const line of lines.filter((one) => ERROR_LINE.test(one)).slice(0, ERROR_LINES_SHOWN)) {
      process.stderr.write(`The node at ${this.bootstrap} logged: ${line}\n`)
    }
    const report = lines.find((line) => reportsCorruption(line))
    await rm(this.directory, { recursive: true, force: true })
    if (report !== undefined) throw new Error(`an intact disk was reported as corrupt: ${report}`)
  }

  logTail(lineCount = 40): string {
    if (!existsSync(this.logFile)) return ''
    return readFileSync(this.logFile, 'utf8').split('\n').slice(-lineCount).join('\n')
  }

  #libs(): string {
    if (this.options.kafkaLibs === undefined) throw new Error('kafkaLibs is required')
    return this.options.kafkaLibs
  }

  /**
   * Returns the server's entry point. Hooks and debuggers need the sources instead of the bundle.
   */
  #main(): string {
    if (this.options.program !== undefined) return this.options.program
    const useBundle =
      !this.options.runtimeArguments?.includes('--import') && DEBUG_FLAGS.length === 0
    return useBundle ? PROGRAM : join(REPOSITORY, 'cli/main.ts')
  }

  #javaFlags(): readonly string[] {
    return [...KAFKA_FLAGS, '-Dlog4j2.level=WARN', ...(this.options.runtimeArguments ?? [])]
  }

  #properties(): string {
    const { kafka, controller, http } = this.ports
    const properties: Record<string, string> = {
      'process.roles': 'broker,controller',
      'node.id': '1',
      listeners: `PLAINTEXT://127.0.0.1:${kafka},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': `PLAINTEXT://127.0.0.1:${kafka}`,
      'controller.listener.names': 'CONTROLLER',
      'controller.quorum.voters': `1@127.0.0.1:${controller}`,
      'log.dirs': this.dataDirectory,
      'offsets.topic.replication.factor': '1',
      'transaction.state.log.replication.factor': '1',
      'transaction.state.log.min.isr': '1',
      ...(this.peer === 'odradek'
        ? { 'http.address': `127.0.0.1:${http}` }
        : {
            'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT',
            'share.coordinator.state.topic.replication.factor': '1',
            'share.coordinator.state.topic.min.isr': '1',
          }),
      ...this.options.properties,
    }
    return Object.entries(properties)
      .map(([name, value]) => `${name}=${withSlashes(value)}\n`)
      .join('')
  }

  async #isReady(): Promise<boolean> {
    if (this.peer === 'kafka') return await showsNode(this.ports.kafka)
    try {
      const response = await fetch(`http://127.0.0.1:${this.ports.http}/readyz`, {
        signal: AbortSignal.timeout(1_000),
      })
      await response.arrayBuffer()
      return response.status === 200
    } catch {
      return false
    }
  }
}

/** Creates a server and starts it. */
export async function startServer(options: ServerOptions): Promise<ServerProcess> {
  const server = await prepareServer(options)
  await server.start()
  return server
}

/** Creates a server without starting it. */
export async function prepareServer(options: ServerOptions): Promise<ServerProcess> {
  const [kafka, controller, http] = await freePorts(3)
  return new ServerProcess(
    options,
    options.ports ?? { kafka: kafka!, controller: controller!, http: http! },
  )
}

/** Runs one of Kafka's command-line tools and returns its output. Throws if it fails. */
async function runKafkaTool(
  libs: string,
  className: string,
  toolArguments: readonly string[],
  directory: string,
): Promise<string> {
  const flags = ['-Xmx256M', '-XX:TieredStopAtLevel=1', '-Dlog4j2.level=WARN']
  const child = spawn(JAVA, [...flags, '-cp', `${libs}/*`, className, ...toolArguments], {
    cwd: directory,
    env: { ...process.env, JAVA_TOOL_OPTIONS: '' },
  })
  let output = ''
  child.stdout.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  child.stderr.on('data', (chunk: Buffer) => {
    output += chunk.toString()
  })
  const code = await new Promise<number | null>((resolve, reject) => {
    child.once('error', reject)
    child.once('close', resolve)
  })
  if (code !== 0) throw new Error(`${className} exited with code ${code}\n${output}`)
  return output
}

/**
 * Checks whether a Metadata response (v1, no topics) lists a broker. Kafka opens its port before
 * the broker is registered, and returns an empty list until then.
 */
async function showsNode(port: number): Promise<boolean> {
  const request = Buffer.alloc(4 + 2 + 2 + 4 + 2 + 4)
  request.writeInt32BE(request.length - 4, 0)
  request.writeInt16BE(3, 4)
  request.writeInt16BE(1, 6)
  request.writeInt32BE(7, 8)
  request.writeInt16BE(-1, 12)
  request.writeInt32BE(0, 14)
  const response = await new Promise<Buffer | undefined>((resolve) => {
    const socket = openSocket(port, '127.0.0.1', () => socket.write(request))
    socket.setTimeout(1_000, () => socket.destroy())
    socket.once('data', (chunk: Buffer) => {
      resolve(chunk)
      socket.destroy()
    })
    socket.once('error', () => resolve(undefined))
    socket.once('close', () => resolve(undefined))
  })
  return response !== undefined && response.length >= 12 && response.readInt32BE(8) > 0
}
