/**
 * The interop suite runs real clients in five languages against real nodes. It prepares each
 * client, runs their drivers a few at a time, and then has each client read what all the others
 * wrote. See `--help` for the flags.
 */

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createWriteStream, existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { forEachConcurrently } from '../../base/concurrency.ts'
import { checkedArgs, exitWithUsage, oneOf, whole } from '../../base/testing/flags.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import { JAVA } from '../rig/jdk.ts'
import { temporaryDirectory } from '../rig/processes.ts'
import { ServerGroup } from '../rig/server-group.ts'
import {
  COMPAT_SOURCES,
  prepareConfluentJs,
  prepareConnectLibs,
  prepareGo,
  prepareJava,
  prepareKafkaLibs,
  prepareKcat,
  prepareOlderJava,
  preparePlatformatic,
  preparePython,
  Unavailable,
} from '../rig/toolchains.ts'
import { runDifferential } from './differential/run-differential.ts'
import type { CrossSource, DriverLine } from './driver.ts'
import { runMechanisms } from './mechanisms.ts'
import { print, Report } from './report.ts'
import { runSecured } from './secured.ts'
import { runSuite, SUITES } from './suites/run-suite.ts'

const HELP = `npm run interop -- [flags]
  --bootstrap HOST:PORT   test a node that is already running
  --data DIRECTORY        its log directory, for the check with DumpLogSegments
  --peer kafka            start Apache Kafka from its published jars instead of Odradek
  --nodes N               number of nodes (1); from 3 on, topics have 3 replicas
  --only NAME,NAME        select clients: CLIENTS
  --secured               run only the TLS and SASL checks, which also run by default; takes --only
  --fast                  skip the consumer group scenarios, which wait for session timeouts
  --transactions refused|supported   what to expect of a transactional id (supported)
  --jobs N                drivers to run in parallel (3)
  --differential          send the same requests to Apache Kafka and Odradek, and compare responses
  --suite NAME --checkout DIRECTORY   run the client's own test suite instead: SUITES
  --filter TEXT           select tests of that suite (in its runner's syntax) or of --differential`
/** The timeout for each of a driver's two phases. Waiting for other drivers does not count. */
const DRIVER_LIMIT_MS = 5 * 60_000
/** Three brokers on a busy machine take a while. */
const READY_LIMIT_MS = 3 * 60_000
const BASE_TIMESTAMP_MS = Date.now() - 3_600_000

interface Settings {
  bootstrap: string
  replicas: number
  dataDirectory: string | undefined
  isFast: boolean
  hasTransactions: boolean
  logDirectory: string
  kafkaLibs: string | undefined
}

/** A client's driver. `prepare` installs it and returns the command that runs it. */
interface Client {
  name: string
  prepare: () => Promise<string[]>
  hasCross: boolean
}

const here = (name: string) => join(import.meta.dirname, name)
const python = (script: string) => async () => [
  await preparePython(),
  join(COMPAT_SOURCES, 'python', script),
]

const JAVA_FLAGS = ['-Xmx512M', '-XX:TieredStopAtLevel=1']
const olderJava = (version: string): Client => {
  const name = `java-${version.slice(0, version.lastIndexOf('.'))}`
  return {
    name,
    prepare: async () => {
      const flags = [...JAVA_FLAGS, `-Dinterop.client=${name}`]
      return ['java', ...flags, '-cp', await prepareOlderJava(version), 'InteropOlder']
    },
    hasCross: true,
  }
}

/** A driver that runs one of Apache Kafka's transactional applications. */
const kafkaProgram = (name: string, ...libs: (() => Promise<string>)[]): Client => ({
  name,
  prepare: async () => [
    process.execPath,
    here(`${name}.ts`),
    ...(await Promise.all(libs.map((prepare) => prepare()))),
  ],
  hasCross: false,
})

const CLIENTS: readonly Client[] = [
  { name: 'docs-example', prepare: python('docs_example.py'), hasCross: false },
  {
    name: 'java',
    prepare: async () => {
      const flags = [...JAVA_FLAGS, '-Dlog4j2.level=OFF']
      return [JAVA, ...flags, '-cp', await prepareJava(), 'Interop']
    },
    hasCross: true,
  },
  {
    name: 'streams',
    prepare: async () => {
      const flags = [...JAVA_FLAGS, '-Dlog4j2.level=OFF', '-Dinterop.client=streams']
      return [JAVA, ...flags, '-cp', await prepareJava(), 'StreamsChecks']
    },
    hasCross: false,
  },
  {
    name: 'java-share',
    prepare: async () => {
      const flags = [...JAVA_FLAGS, '-Dlog4j2.level=OFF', '-Dinterop.client=java-share']
      return [JAVA, ...flags, '-cp', await prepareJava(), 'ShareChecks']
    },
    hasCross: false,
  },
  kafkaProgram('word-count', prepareKafkaLibs),
  kafkaProgram('connect', prepareConnectLibs),
  kafkaProgram('mirror-maker', prepareKafkaLibs, prepareConnectLibs),
  olderJava('3.9.1'),
  olderJava('2.8.2'),
  { name: 'kafkajs', prepare: async () => [process.execPath, here('kafkajs.ts')], hasCross: true },
  { name: 'kafka-python', prepare: python('kafka_python_driver.py'), hasCross: true },
  { name: 'confluent-kafka', prepare: python('confluent_driver.py'), hasCross: true },
  {
    name: 'confluent-js',
    prepare: async () => {
      const driver = join(COMPAT_SOURCES, 'confluent-js/driver.mjs')
      return [process.execPath, driver, await prepareConfluentJs()]
    },
    hasCross: false,
  },
  { name: 'aiokafka', prepare: python('aiokafka_driver.py'), hasCross: true },
  {
    name: 'kcat',
    prepare: async () => {
      await prepareKcat()
      return [process.execPath, here('kcat.ts')]
    },
    hasCross: true,
  },
  { name: 'franz-go', prepare: async () => [await prepareGo()], hasCross: true },
  { name: 'sarama', prepare: async () => [await prepareGo(), 'sarama'], hasCross: false },
  { name: 'kafka-go', prepare: async () => [await prepareGo(), 'kafka-go'], hasCross: false },
  {
    name: 'platformatic',
    prepare: async () => {
      const directory = await preparePlatformatic()
      return [process.execPath, join(directory, 'driver.mjs')]
    },
    hasCross: true,
  },
]

/** A driver process. It reports `produced` after its own checks, then waits for the others. */
class Driver {
  readonly client: Client
  produced: CrossSource | undefined
  readonly ownChecksDone: Promise<void>
  readonly ended: Promise<void>
  readonly #child: ChildProcessWithoutNullStreams
  #limit: NodeJS.Timeout | undefined

  constructor(client: Client, command: readonly string[], settings: Settings, report: Report) {
    this.client = client
    const child = spawn(command[0]!, command.slice(1), {
      cwd: settings.logDirectory,
      env: { ...process.env, ...driverEnvironment(settings) },
    })
    this.#child = child
    child.stdin.on('error', () => {})
    child.stderr.pipe(createWriteStream(join(settings.logDirectory, `${client.name}.log`)))
    this.#startLimit()
    const lines = createInterface({ input: child.stdout })
    const hasProduced = new Promise<void>((resolve) => {
      lines.on('line', (text) => {
        const line = parseLine(text)
        if (line === undefined) return
        if (line.check !== undefined) report.add(client.name, line)
        if (line.produced === undefined) return
        this.produced = line.produced
        clearTimeout(this.#limit)
        resolve()
      })
    })
    this.ended = new Promise((resolve) => {
      child.once('error', () => resolve())
      child.once('close', (code, signal) => {
        clearTimeout(this.#limit)
        if (code !== 0) report.fail(client.name, 'the driver exits', `${code ?? signal}`)
        else if (client.hasCross && this.produced === undefined) {
          report.fail(
            client.name,
            'the driver writes the shared records',
            'the driver exited early',
          )
        }
        resolve()
      })
    })
    this.ownChecksDone = Promise.race([hasProduced, this.ended])
  }

  #startLimit(): void {
    this.#limit = setTimeout(() => this.#child.kill('SIGKILL'), DRIVER_LIMIT_MS)
  }

  async readOthers(sources: readonly CrossSource[]): Promise<void> {
    if (this.produced !== undefined) this.#startLimit()
    this.#child.stdin.end(`${JSON.stringify({ cross: sources })}\n`)
    await this.ended
  }
}

function parseLine(text: string): DriverLine | undefined {
  if (!text.startsWith('{')) return undefined
  try {
    return JSON.parse(text) as DriverLine
  } catch {
    return undefined
  }
}

function driverEnvironment(settings: Settings): NodeJS.ProcessEnv {
  return {
    INTEROP_BOOTSTRAP: settings.bootstrap,
    INTEROP_REPLICAS: `${settings.replicas}`,
    INTEROP_RUN: `r${Date.now().toString(36)}`,
    INTEROP_TRANSACTIONS: settings.hasTransactions ? 'supported' : 'refused',
    INTEROP_FAST: settings.isFast ? '1' : '0',
    INTEROP_BASE_TIMESTAMP_MS: `${BASE_TIMESTAMP_MS}`,
    INTEROP_DATA_DIRECTORY: settings.dataDirectory ?? '',
    INTEROP_LOG_DIRECTORY: settings.logDirectory,
    // Keep the native libraries that a JVM unpacks in the log directory, so they are removed too.
    JAVA_TOOL_OPTIONS: `-Djava.io.tmpdir=${settings.logDirectory}`,
    PYTHONDONTWRITEBYTECODE: '1',
  }
}

async function runClients(
  clients: readonly Client[],
  jobs: number,
  settings: Settings,
  report: Report,
): Promise<void> {
  const drivers: Driver[] = []
  await forEachConcurrently(clients, jobs, async (client) => {
    let command: string[]
    try {
      command = await client.prepare()
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      return report.skip(client.name, 'all checks', error.message)
    }
    const driver = new Driver(client, command, settings, report)
    drivers.push(driver)
    await driver.ownChecksDone
  })
  const sources = drivers.flatMap((driver) => driver.produced ?? [])
  await forEachConcurrently(drivers, jobs, (driver) => driver.readOthers(sources))
}

function parseFlags() {
  const { values } = checkedArgs(
    {
      peer: oneOf(['odradek', 'kafka']),
      nodes: whole(1),
      jobs: whole(1),
      transactions: oneOf(['refused', 'supported']),
      suite: oneOf(SUITES.map(({ name }) => name)),
    },
    {
      options: {
        bootstrap: { type: 'string' },
        data: { type: 'string' },
        peer: { type: 'string' },
        nodes: { type: 'string', default: '1' },
        only: { type: 'string' },
        fast: { type: 'boolean' },
        secured: { type: 'boolean' },
        transactions: { type: 'string' },
        jobs: { type: 'string', default: '3' },
        suite: { type: 'string' },
        checkout: { type: 'string' },
        differential: { type: 'boolean' },
        filter: { type: 'string' },
        help: { type: 'boolean' },
      },
    },
  )
  if (values.help === true) {
    const help = HELP.replace('CLIENTS', CLIENTS.map((client) => client.name).join(','))
    print(help.replace('SUITES', SUITES.map((suite) => suite.name).join(', ')))
    process.exit(0)
  }
  const { suite, checkout, filter, differential } = values
  if (checkout !== undefined && suite === undefined) exitWithUsage('--checkout requires --suite')
  if (filter !== undefined && suite === undefined && differential !== true) {
    exitWithUsage('--filter requires --suite or --differential; select clients with --only')
  }
  const names = values.only?.split(',')
  const unknown = names?.filter((name) => !CLIENTS.some((client) => client.name === name)) ?? []
  if (unknown.length > 0) {
    print(`unknown client ${unknown.join(', ')}; see --help`)
    process.exit(2)
  }
  return { ...values, clients: CLIENTS.filter((client) => names?.includes(client.name) ?? true) }
}

async function main(): Promise<void> {
  const flags = parseFlags()
  const isKafka = flags.peer === 'kafka'
  if (flags.differential === true) {
    const code = await runDifferential(flags.filter).catch((error: unknown) => {
      if (!(error instanceof Unavailable)) throw error
      printUnchecked(`the differential test, ${error.message}`)
      return 0
    })
    process.exit(code)
  }
  if (flags.suite !== undefined) {
    const { suite, checkout = '.', filter } = flags
    const peer = isKafka ? 'kafka' : 'odradek'
    process.exit(await runSuite({ suite, checkout, nodes: Number(flags.nodes), peer, filter }))
  }
  const logDirectory = temporaryDirectory('interop')
  const names = new Set(flags.clients.map((client) => client.name))
  if (flags.secured === true) {
    const secured = new Report(logDirectory)
    await runSecured(secured, logDirectory, names)
    await runMechanisms(secured, logDirectory, names)
    secured.finish()
    process.exit(secured.failedCount > 0 ? 1 : 0)
  }
  const kafkaLibs = isKafka ? await prepareKafkaLibs() : undefined
  const count = Number(flags.nodes)
  let group: ServerGroup | undefined
  if (flags.bootstrap === undefined) {
    group = await ServerGroup.start({
      count,
      peer: isKafka ? 'kafka' : 'odradek',
      readyTimeoutMs: READY_LIMIT_MS,
      ...(kafkaLibs === undefined ? {} : { kafkaLibs }),
      properties: {
        'group.initial.rebalance.delay.ms': '0',
        'group.consumer.heartbeat.interval.ms': '500',
        'group.consumer.min.heartbeat.interval.ms': '500',
        'group.consumer.session.timeout.ms': '6000',
        'group.consumer.min.session.timeout.ms': '6000',
        'offsets.topic.num.partitions': '8',
        'transaction.state.log.num.partitions': '8',
      },
    })
  }
  const bootstrap = flags.bootstrap ?? group!.bootstrap
  // With as many replicas as nodes, each node has every partition.
  const dataDirectory = flags.data ?? group?.nodes.at(0)?.dataDirectory
  const replicas = Math.min(3, count)
  const hasTransactions = flags.transactions !== 'refused'
  print(`${isKafka ? 'Apache Kafka' : 'Odradek'} at ${bootstrap}`)
  const settings = { bootstrap, replicas, dataDirectory, hasTransactions, logDirectory, kafkaLibs }
  const report = new Report(logDirectory)
  try {
    const isFast = flags.fast === true
    await runClients(flags.clients, Number(flags.jobs), { ...settings, isFast }, report)
    for (const node of group?.nodes ?? []) {
      if (!node.isRunning) report.fail('node', 'is still running at the end', node.logTail(100))
    }
  } finally {
    await group?.stop()
  }
  const isWhole = flags.only === undefined && flags.bootstrap === undefined && !isKafka
  if (isWhole) {
    await runSecured(report, logDirectory, names)
    await runMechanisms(report, logDirectory, names)
  }
  report.finish()
  const hasFailed = report.failedCount > 0
  if (hasFailed) for (const node of group?.nodes ?? []) print(`node log: ${node.logFile}`)
  if (!hasFailed) {
    await group?.remove()
    if (existsSync(logDirectory)) await rm(logDirectory, { recursive: true })
  }
  process.exit(hasFailed ? 1 : 0)
}

await main()
