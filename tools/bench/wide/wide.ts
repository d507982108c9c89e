/** Times each feature beside its peer, and lists the worst ratio first. */
import { type BenchmarkContext, labeled, type Results } from '../harness/benchmark.ts'
import { brokerRows, compactionRows } from './broker.ts'
import { clientRows } from './client.ts'
import { codecRows } from './codecs.ts'
import { commandRows, consoleRows } from './commands.ts'
import { consumerToolRows } from './consumer-tool.ts'
import { objectStoreRows } from './object-store.ts'
import { outcomeRows } from './outcomes.ts'
import { queueRows } from './queue.ts'
import { type Rows, type Timing, timeRow } from './rows.ts'
import { streamRows } from './streams.ts'
import { tableRows } from './tables.ts'

/** Each group of rows has a file in this folder. */
export const GROUPS: Readonly<Record<string, Rows>> = {
  broker: brokerRows,
  compaction: compactionRows,
  'consumer-tool': consumerToolRows,
  'object-store': objectStoreRows,
  client: clientRows,
  codecs: codecRows,
  queue: queueRows,
  outcomes: outcomeRows,
  commands: commandRows,
  console: consoleRows,
  streams: streamRows,
  tables: tableRows,
}
const ROUNDS = 9

export async function wideBenchmark(context: BenchmarkContext): Promise<Results> {
  const timings: [string, Timing][] = []
  for (const [group, rowsOf] of Object.entries(GROUPS)) {
    if (group !== (context.group ?? group)) continue
    for await (const row of rowsOf(context)) {
      timings.push([row.name, await timeRow(row, context.isShort ? 1 : (row.rounds ?? ROUNDS))])
    }
  }
  timings.sort(([, a], [, b]) => a.ratio - b.ratio)
  return Object.assign({}, ...timings.map(([name, timing]) => labeled(name, timing)))
}
