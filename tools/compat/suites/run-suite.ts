/**
 * Runs a client's own test suite against Odradek, or against Apache Kafka for comparison. It starts
 * the nodes, runs the suite, parses its report, and separates failures from excluded tests.
 */
import { spawn } from 'node:child_process'
import { createWriteStream, existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Peer, type ServerProcess, temporaryDirectory } from '../../rig/processes.ts'
import { prepareKafkaLibs } from '../../rig/toolchains.ts'
import { print } from '../report.ts'
import { aiokafkaSuite } from './aiokafka-suite.ts'
import { franzGoSuite } from './franz-go-suite.ts'
import { kafkaPythonSuite } from './kafka-python-suite.ts'
import { kafkajsSuite } from './kafkajs-suite.ts'
import { librdkafkaSuite } from './librdkafka-suite.ts'
import { startNodes } from './nodes.ts'
import { platformaticSuite } from './platformatic-suite.ts'
import { saramaSuite } from './sarama-suite.ts'
import type { Suite, SuiteCommand, TestOutcome } from './suite.ts'

export const SUITES: readonly Suite[] = [
  kafkajsSuite,
  franzGoSuite,
  kafkaPythonSuite,
  librdkafkaSuite,
  aiokafkaSuite,
  platformaticSuite,
  saramaSuite,
]

export interface SuiteFlags {
  readonly suite: string
  readonly checkout: string
  readonly nodes: number
  readonly peer: Peer
  readonly filter: string | undefined
}

/** Runs the command until it exits or times out, and returns its output. */
async function runCommand(command: SuiteCommand, limitMs: number, logFile: string) {
  const child = spawn(command.command, command.commandArguments, {
    cwd: command.cwd,
    env: { ...process.env, ...command.environment },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  const log = createWriteStream(logFile)
  const printed: Buffer[] = []
  child.stdout.on('data', (chunk: Buffer) => {
    printed.push(chunk)
    log.write(chunk)
  })
  child.stderr.on('data', (chunk: Buffer) => log.write(chunk))
  const timer = setTimeout(() => child.kill('SIGKILL'), limitMs)
  await new Promise<void>((resolve) => {
    child.once('error', (error) => {
      log.write(`${error.message}\n`)
      resolve()
    })
    child.once('close', (code, signal) => {
      log.write(`\nended: ${code ?? signal}\n`)
      resolve()
    })
  })
  clearTimeout(timer)
  await new Promise((resolve) => log.end(() => resolve(undefined)))
  return Buffer.concat(printed).toString()
}

interface Totals {
  readonly passed: number
  readonly skipped: number
  readonly failed: readonly TestOutcome[]
  /** The number of failed tests that each exclusion rule matched, by reason. */
  readonly exclusions: ReadonlyMap<string, number>
}

export function sortOutcomes(suite: Suite, outcomes: readonly TestOutcome[]): Totals {
  const failed: TestOutcome[] = []
  const exclusions = new Map<string, number>()
  for (const outcome of outcomes) {
    if (outcome.state !== 'failed') continue
    const text = `${outcome.name}\n${outcome.message}`
    const rule = suite.exclusions.find(({ match }) => match.test(text))
    if (rule === undefined) failed.push(outcome)
    else exclusions.set(rule.reason, (exclusions.get(rule.reason) ?? 0) + 1)
  }
  const count = (state: TestOutcome['state']) =>
    outcomes.filter((one) => one.state === state).length
  return { passed: count('passed'), skipped: count('skipped'), failed, exclusions }
}

/** Runs the suite and returns the exit code. */
export async function runSuite(flags: SuiteFlags): Promise<number> {
  const suite = SUITES.find(({ name }) => name === flags.suite)
  if (suite === undefined) {
    print(`unknown suite ${flags.suite}; choose from ${SUITES.map(({ name }) => name).join(', ')}`)
    return 2
  }
  const outDirectory = temporaryDirectory(`suite-${suite.name}`)
  const needsLibs = suite.needsKafkaLibs === true || flags.peer === 'kafka'
  const kafkaLibs = needsLibs ? await prepareKafkaLibs() : undefined
  const servers = await startNodes(suite, { nodes: flags.nodes, peer: flags.peer, kafkaLibs })
  let printed: string
  let command: SuiteCommand | undefined
  let dead: readonly ServerProcess[]
  try {
    command = await suite.command({
      checkout: flags.checkout,
      servers,
      bootstrap: servers.slice(0, flags.nodes).map(({ ports }) => `localhost:${ports.kafka}`),
      firstNodeId: suite.firstNodeId ?? 1,
      outDirectory,
      kafkaLibs,
      filter: flags.filter,
    })
    printed = await runCommand(command, suite.limitMs, join(outDirectory, 'suite.log'))
    dead = servers.filter((server) => !server.isRunning)
  } finally {
    await command?.close?.()
    await Promise.all(servers.map((server) => server.stop()))
  }
  const { reportFile } = command
  if (reportFile !== undefined && !existsSync(reportFile)) {
    print(`FAIL ${suite.name} exited without a report; its output is in ${outDirectory}`)
    return 1
  }
  const report = reportFile === undefined ? printed : await readFile(reportFile, 'utf8')
  const outcomes = suite.read(report)
  await writeFile(join(outDirectory, 'outcomes.json'), JSON.stringify(outcomes, undefined, 1))
  const { passed, skipped, failed, exclusions } = sortOutcomes(suite, outcomes)
  for (const { name, message } of failed) print(`FAIL ${name}\n     ${message}`)
  for (const server of dead) print(`FAIL a node exited\n${server.logTail(40)}`)
  for (const [reason, count] of exclusions) print(`excluded: ${count} for ${reason}`)
  print(`report and logs: ${outDirectory}`)
  for (const server of servers) print(`a node's log: ${server.logFile}`)
  const sum = [...exclusions.values()].reduce((total, one) => total + one, 0)
  print(`${passed} passed, ${failed.length + dead.length} failed, ${skipped + sum} skipped`)
  return passed === 0 || failed.length + dead.length > 0 ? 1 : 0
}
