/** odradek top: shows the throughput of the cluster and of its busiest partitions. */

import type { Command } from 'commander'
import { UserError } from '../../../base/errors.ts'
import type { ThroughputOfCluster } from '../../../node/health/samples/cluster-throughput.ts'
import type { PartitionRate } from '../../../node/health/samples/throughput.ts'
import { expectOwnHttp, httpUrlOf } from '../../client/http-address.ts'
import { HttpClient, isMonitoringOnly } from '../../client/http-client.ts'
import { commandConfigOption, EXIT, wholeNumber } from '../../client/session.ts'
import { type Format, formatOf, print, printRows, printStatus } from '../../output.ts'

interface TopOptions {
  readonly http: string
  readonly commandConfig?: string
  readonly lines: string
  readonly output: string
  readonly once?: boolean
}

/** The three nodes of `odradek dev`. */
const DEFAULT_HTTP = '127.0.0.1:9644,127.0.0.1:9744,127.0.0.1:9844'
/** In raw mode, Ctrl-C and Ctrl-D arrive as characters. */
const QUIT_KEYS = ['q', 'Q', '\u0003', '\u0004']
const PATH = '/api/v1/throughput'
const RESPOND_WITHIN_MS = 5000
const PAUSE_MS = 1000
/** The ANSI sequence that moves the cursor to the top left and clears the screen. */
const CLEAR = '\u001b[H\u001b[J'

export function addTopCommand(program: Command): void {
  program
    .command('top')
    .description('Show the live throughput of the cluster and its busiest partitions')
    .option(
      '--http <addresses>',
      'HTTP address or URL of any node, or several to try in turn, comma-separated',
      DEFAULT_HTTP,
    )
    .addOption(commandConfigOption())
    .option('-n, --lines <n>', 'Number of partitions to show', '20')
    .option('-o, --output <format>', 'Output format: text, wide, json, yaml or ndjson', 'text')
    .option('--once', 'Print once and exit (the default unless text is printed to a terminal)')
    .hook('preAction', expectOwnHttp)
    .action(top)
}

async function top(options: TopOptions): Promise<void> {
  const format = formatOf(options.output)
  const lines = wholeNumber(options.lines, '--lines')
  const nodes = options.http.split(',').map(httpUrlOf)
  const http = new HttpClient(options.commandConfig)
  const first = await askAny(nodes, http)
  if (options.once === true || format !== 'text' || process.stdout.isTTY !== true) {
    return show(first, lines, format)
  }
  const canQuit = quitOnKey()
  for (let latest: ThroughputOfCluster | UserError = first; ;) {
    process.stdout.write(CLEAR)
    if (latest instanceof UserError) print(`${latest.message}\nretrying`)
    else show(latest, lines, format)
    if (canQuit) print('\npress q to quit')
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
    latest = await askAny(nodes, http).catch((error: unknown) => {
      if (error instanceof UserError && error.exitCode === EXIT.unreachable) return error
      throw error
    })
  }
}

/** Returns false if there is no keyboard. Node restores the terminal's mode on exit. */
function quitOnKey(): boolean {
  if (process.stdin.isTTY !== true) return false
  process.stdin.setRawMode(true).on('data', (keys: Buffer) => {
    if (QUIT_KEYS.some((key) => keys.includes(key))) process.exit(EXIT.ok)
  })
  return true
}

/** Asks the first node that responds. Nodes that do not respond are moved to the end of `nodes`. */
async function askAny(nodes: URL[], http: HttpClient): Promise<ThroughputOfCluster> {
  let cause: unknown
  for (const node of [...nodes]) {
    try {
      const get = (path: string) => http.get(new URL(path, node), RESPOND_WITHIN_MS)
      const first = await get(PATH)
      const { status, body } = isMonitoringOnly(first) ? await get('/metrics/throughput') : first
      if (status === 200) return JSON.parse(body) as ThroughputOfCluster
      throw new UserError(`the node rejected the request: ${body}`)
    } catch (error) {
      if (error instanceof UserError) throw error
      cause = error
      nodes.push(nodes.shift()!)
    }
  }
  const where = nodes.map(({ origin }) => origin).join(', ')
  const message = `cannot reach a node at ${where}; pass a node's http.address with --http`
  throw new UserError(message, EXIT.unreachable, { cause })
}

function show(
  { total, partitions, history, unheard }: ThroughputOfCluster,
  lines: number,
  format: Format,
) {
  const { recordsPerSecond, bytesPerSecond } = total
  const sum = `${rounded(recordsPerSecond)} records/s, ${rounded(bytesPerSecond)} bytes/s`
  // On a terminal the summary is part of the display. Otherwise only rows go to stdout.
  const head = process.stdout.isTTY ? print : printStatus
  head(`all partitions: ${sum}`)
  const internal = history.at(-1)?.internalRecordsPerSecond ?? 0
  if (internal > 0) {
    const rate = rounded(Math.max(0, recordsPerSecond - internal))
    head(`without internal, changelog and repartition topics: ${rate} records/s`)
  }
  if (unheard.length > 0)
    head(`excluding partitions led by unreachable nodes: node ${unheard.join(', node ')}`)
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
