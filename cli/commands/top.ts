/** odradek top: shows the throughput of the cluster and of its busiest partitions. */
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import type { ThroughputOfCluster } from '../../node/monitoring/cluster-throughput.ts'
import type { PartitionRate } from '../../node/monitoring/throughput.ts'
import { httpHeaders } from '../client/http-auth.ts'
import { commandConfigOption, EXIT, wholeNumber } from '../client/session.ts'
import { type Format, formatOf, print, printRows, printStatus } from '../output.ts'

interface TopOptions {
  readonly http: string
  readonly commandConfig?: string
  readonly lines: string
  readonly output: string
  readonly once?: boolean
}

const PATH = '/api/v1/throughput'
const RESPOND_WITHIN_MS = 5000
const PAUSE_MS = 1000
/** The ANSI sequence that moves the cursor to the top left and clears the screen. */
const CLEAR = '\u001b[H\u001b[J'

export function addTopCommand(program: Command): void {
  program
    .command('top')
    .description('Show the live throughput of the cluster and its busiest partitions')
    .option('--http <address>', 'HTTP address (http.address) of any node', '127.0.0.1:9644')
    .addOption(commandConfigOption())
    .option('-n, --lines <n>', 'Number of partitions to show', '20')
    .option('-o, --output <format>', 'Output format: text, wide, json, yaml or ndjson', 'text')
    .option('--once', 'Print once and exit (the default unless text is printed to a terminal)')
    .action(top)
}

async function top(options: TopOptions): Promise<void> {
  const format = formatOf(options.output)
  const lines = wholeNumber(options.lines, '--lines')
  const isOnce = options.once === true || format !== 'text' || process.stdout.isTTY !== true
  for (;;) {
    const throughput = await ask(
      options.http,
      await httpHeaders(options.http, options.commandConfig),
    )
    if (!isOnce) process.stdout.write(CLEAR)
    show(throughput, lines, format)
    if (isOnce) return
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
  }
}

async function ask(http: string, headers: Record<string, string>): Promise<ThroughputOfCluster> {
  const url = `http://${http}${PATH}`
  let response: Response
  try {
    response = await fetch(url, { headers, signal: AbortSignal.timeout(RESPOND_WITHIN_MS) })
  } catch (error) {
    const message = `cannot reach a node at ${url}; pass a node's http.address with --http`
    throw new UserError(message, EXIT.unreachable, { cause: error })
  }
  if (response.status !== 200)
    throw new UserError(`the node rejected the request: ${await response.text()}`)
  return (await response.json()) as ThroughputOfCluster
}

function show({ total, partitions, unheard }: ThroughputOfCluster, lines: number, format: Format) {
  const { recordsPerSecond, bytesPerSecond } = total
  const sum = `${rounded(recordsPerSecond)} records/s, ${rounded(bytesPerSecond)} bytes/s`
  // On a terminal the summary is part of the display. Otherwise only rows go to stdout.
  const head = process.stdout.isTTY ? print : printStatus
  head(`all partitions: ${sum}`)
  if (unheard.length > 0) head(`excluding partitions led by unreachable nodes: ${unheard}`)
  printRows(
    busiest(partitions).slice(0, lines),
    [
      { title: 'TOPIC', value: (row) => row.topic },
      { title: 'PARTITION', value: (row) => row.partition },
      { title: 'LEADER', value: (row) => row.leader },
      { title: 'RECORDS/S', value: (row) => rounded(row.recordsPerSecond) },
      { title: 'BYTES/S', value: (row) => rounded(row.bytesPerSecond) },
    ],
    format,
  )
}

function busiest(partitions: readonly PartitionRate[]): PartitionRate[] {
  const isMoving = ({ recordsPerSecond }: PartitionRate) => recordsPerSecond > 0
  return partitions.filter(isMoving).sort((a, b) => b.bytesPerSecond - a.bytesPerSecond)
}

const rounded = (perSecond: number): string => String(Math.round(perSecond))
