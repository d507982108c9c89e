/** odradek cluster verify: parses the options, and prints the report of cli/verify. */

import { type Command, Option } from 'commander'
import type { Address } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realRandom } from '../../../base/real/random.ts'
import { commandOf } from '../../../base/shell-command.ts'
import {
  durationIn,
  EXIT,
  numberIn,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { type Format, print, printResult, printRows, printStatus } from '../../output.ts'
import { runNameOf } from '../../verify/leftovers.ts'
import { serveMetrics } from '../../verify/metrics.ts'
import {
  NODE_STEPS,
  type NodeReport,
  type NodeStep,
  type Problem,
  type Report,
  type Round,
  type TrafficReport,
} from '../../verify/report.ts'
import { Verification } from '../../verify/verification.ts'

interface VerifyFlags extends SharedOptions {
  readonly for?: string
  readonly watch?: boolean
  readonly metrics?: string
}

const DURATION_MS_MAX = 365 * 86_400_000
const ROUND_PAUSE_MS = 10_000
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

const VERDICTS: Readonly<Record<Report['verdict'], readonly [exitCode: number, text: string]>> = {
  passed: [EXIT.ok, 'clients can write, read, commit and complete transactions'],
  failed: [EXIT.unhealthy, '`odradek cluster health` may show why'],
  denied: [EXIT.denied, 'the check needs more permissions; it has found no fault in the cluster'],
  interrupted: [EXIT.interrupted, 'the check is incomplete'],
}

export function addVerifyCommand(group: Command): void {
  const command = group
    .command('verify')
    .description(
      'Write, read, commit and complete a transaction through each node; exit code 7 if one fails',
    )
  withSharedOptions(command, undefined, '5000')
    .option(
      '--for <duration>',
      'Keep going for a time such as 10m, and count lost and duplicated records',
    )
    .addOption(
      new Option('--watch', 'Check every 10 s without end, and print each change').conflicts('for'),
    )
    .option('--metrics <address>', 'With --watch: serve Prometheus metrics at [HOST]:PORT')
    .action(verify)
}

async function verify(options: VerifyFlags): Promise<void> {
  const address = metricsAddress(options)
  const durationMs =
    options.for === undefined ? 0 : durationIn(options.for, '--for', 's', 1000, DURATION_MS_MAX)
  const name = runNameOf(realClock.nowMs(), realRandom)
  const end = new AbortController()
  // Every remaining step has a timeout. A second signal is ignored, because npx repeats the first.
  const interrupt = () => {
    if (!end.signal.aborted)
      printStatus(options.watch ? 'finishing' : `finishing, and removing the topic ${name}`)
    end.abort()
  }
  for (const signal of SIGNALS) process.on(signal, interrupt)
  // Ctrl-C also ends a reader such as `tee`. A lost status line must not prevent the cleanup.
  process.stderr.on('error', () => {})
  await withCluster(options, async (cluster, format) => {
    const verification = new Verification(cluster, {
      name,
      durationMs,
      signal: end.signal,
      onSoak: () => printStatus('all nodes have passed; you can now stop or kill one at a time'),
      onProgress: (traffic) => printStatus(trafficLine(traffic)),
    })
    if (options.watch) return watch(verification, address, format)
    const report = await verification.run()
    if (durationMs > 0 && report.traffic === null)
      printStatus('--for was skipped, because every node must pass first')
    if (format === 'text' || format === 'wide') printReport(report)
    else printResult(report, format, '')
    process.exitCode = VERDICTS[report.verdict][0]
  }).finally(() => {
    for (const signal of SIGNALS) process.off(signal, interrupt)
  })
}

function metricsAddress({ metrics, watch }: VerifyFlags): Address | undefined {
  if (metrics === undefined) return undefined
  if (!watch) throw new UserError('--metrics needs --watch', EXIT.usage)
  const [, host = '', port = ''] = /^\[?(.*?)\]?:(\d+)$/.exec(metrics) ?? []
  if (port === '')
    throw new UserError(`--metrics must be [HOST]:PORT, not '${metrics}'`, EXIT.usage)
  return { host, port: numberIn(port, 'the port of --metrics', 1, 65_535) }
}

async function watch(
  verification: Verification,
  address: Address | undefined,
  format: Format,
): Promise<void> {
  let latest: Round | undefined
  const server = address && (await serveMetrics(address, () => latest))
  const stateOf = (round?: Round) =>
    round?.problems
      .map(({ node, step }) => `${node} ${step}`)
      .sort()
      .join()
  try {
    await verification.watch(ROUND_PAUSE_MS, (round) => {
      const hasChanged = stateOf(round) !== stateOf(latest)
      latest = round
      if (!hasChanged) return
      if (format !== 'text' && format !== 'wide') return printResult(round, format, '')
      for (const line of new Set(round.problems.map(problemLine))) print(line)
      if (round.problems.length === 0) print(`passed: ${VERDICTS.passed[1]}`)
    })
  } finally {
    server?.close().closeAllConnections()
  }
}

function printReport({ verdict, nodes, traffic, problems, leftovers }: Report): void {
  const cellOf = ({ node, latenciesMs }: NodeReport, step: NodeStep) => {
    const problem = problems.find((one) => one.node === node && one.step === step)
    if (problem !== undefined) return problem.isDenied ? 'denied' : 'FAILED'
    return latenciesMs[step] === undefined ? '-' : `${latenciesMs[step]} ms`
  }
  printRows(
    nodes,
    [
      { title: 'NODE', value: (row) => row.node },
      { title: 'ADDRESS', value: (row) => row.address ?? '-' },
      ...NODE_STEPS.map((step) => ({
        title: step.toUpperCase(),
        value: (row: NodeReport) => cellOf(row, step),
      })),
    ],
    'text',
  )
  for (const line of nodes.flatMap(notesOn)) print(line)
  for (const { node, address, latenciesMs } of verdict === 'passed' ? nodes : []) {
    if (address === null || latenciesMs.write !== undefined) continue
    print(`node ${node} was skipped, because it is drained, cordoned or leaving`)
  }
  if (traffic !== null) print(trafficLine(traffic))
  for (const line of new Set(problems.map(problemLine))) print(line)
  for (const { type, name } of leftovers)
    print(`to clean up, run \`${commandOf('odradek', [type, 'delete', name])}\``)
  print(`${verdict}: ${VERDICTS[verdict][1]}`)
}

function notesOn({ node, address, coordinators }: NodeReport): string[] {
  if (address === null) return [`node ${node} was skipped, because it does not have this listener`]
  return Object.entries(coordinators)
    .filter(([, id]) => id !== node)
    .map(
      ([step, id]) =>
        `node ${node} is not a coordinator at present, so its ${step} used node ${id}`,
    )
}

function problemLine({ node, step, isDenied, message }: Problem): string {
  if (isDenied) return `${step} was denied: ${message}`
  return `${step} failed${node === null ? '' : ` on node ${node}`}: ${message}`
}

function trafficLine(traffic: TrafficReport): string {
  const { durationMs, acknowledged, lost, duplicated, longestPausesMs } = traffic
  const pauses = Object.entries(longestPausesMs).map(([step, ms]) => `${step} ${ms} ms`)
  return (
    `after ${Math.round(durationMs / 1000)} s: ${acknowledged} records acknowledged, ` +
    `${lost} lost, ${duplicated} duplicated; longest pause: ${pauses.join(', ')}`
  )
}
