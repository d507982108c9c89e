/** odradek cluster verify: parses the options, and prints the report of cli/verify. */
import type { Command } from 'commander'
import { realRandom } from '../../../base/real/random.ts'
import {
  durationIn,
  EXIT,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { print, printResult, printRows, printStatus } from '../../output.ts'
import {
  NODE_STEPS,
  type NodeReport,
  type NodeStep,
  PREFIX,
  type Problem,
  type Report,
  type TrafficReport,
} from '../../verify/report.ts'
import { Verification } from '../../verify/verification.ts'

/** The run remembers every record, so its duration is limited. */
const DURATION_MS_MAX = 6 * 3_600_000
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
    .action(verify)
}

async function verify(options: SharedOptions & { readonly for?: string }): Promise<void> {
  const durationMs =
    options.for === undefined ? 0 : durationIn(options.for, '--for', 's', 1000, DURATION_MS_MAX)
  const name = `${PREFIX}${realRandom.bytes(6).toString('hex')}`
  const end = new AbortController()
  // Every remaining step has a timeout. A second signal is ignored, because npx repeats the first.
  const interrupt = () => {
    if (!end.signal.aborted) printStatus(`finishing, and removing the topic ${name}`)
    end.abort()
  }
  for (const signal of SIGNALS) process.on(signal, interrupt)
  // Ctrl-C also ends a reader such as `tee`. A lost status line must not prevent the cleanup.
  process.stderr.on('error', () => {})
  await withCluster(options, async (cluster, format) => {
    const report = await new Verification(cluster, {
      name,
      durationMs,
      signal: end.signal,
      onSoak: () => printStatus('all nodes have passed; you can now stop or kill one at a time'),
      onProgress: (traffic) => printStatus(trafficLine(traffic)),
    }).run()
    if (durationMs > 0 && report.traffic === null)
      printStatus('--for was skipped, because every node must pass first')
    if (format === 'text' || format === 'wide') printReport(report)
    else printResult(report, format, '')
    process.exitCode = VERDICTS[report.verdict][0]
  }).finally(() => {
    for (const signal of SIGNALS) process.off(signal, interrupt)
  })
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
  if (traffic !== null) print(trafficLine(traffic))
  for (const line of new Set(problems.map(problemLine))) print(line)
  for (const { type, name } of leftovers)
    print(`to clean up, run \`odradek ${type} delete ${name}\``)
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
