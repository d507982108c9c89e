/**
 * Runs Kafka's ProducerPerformance and ConsumerPerformance with their default client settings. All
 * runs share one JVM, so that the client is equally warm for both systems.
 */
import { spawn } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { JAVA } from '../../rig/jdk.ts'
import { prepareJava } from '../../rig/toolchains.ts'

export interface ToolJob {
  readonly bootstrap: string
  /** Client settings for TLS and SASL, each as `NAME=VALUE`. */
  readonly properties: readonly string[]
  readonly topic: string
  readonly records: number
  readonly recordBytes: number
}

/** The heap is that of Kafka's scripts, and the locale decides how the tools print numbers. */
const JVM_FLAGS = ['-Xmx512M', '-XX:+UseG1GC', '-Duser.language=en', '-Dlog4j2.level=ERROR']

/** Runs one tool, and returns the last line that it printed. */
type RunTool = (words: readonly string[]) => Promise<string>

/** The JVM exits when its input closes, which happens when this process exits. */
async function startJvm(): Promise<RunTool> {
  const child = spawn(JAVA, [...JVM_FLAGS, '-cp', await prepareJava(), 'PerfTools'], {
    stdio: ['pipe', 'pipe', 'inherit'],
  })
  // Writing to a JVM that has exited fails, which the end of its output reports below.
  child.stdin.on('error', () => {})
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  return async (words) => {
    child.stdin.write(`${words.join('\t')}\n`)
    for (let last = ''; ;) {
      const { value: line } = await lines.next()
      if (line === undefined) throw new Error(`the perf tools have exited: ${last}`)
      if (line === 'done') return last
      last = line
    }
  }
}

let jvm: Promise<RunTool> | undefined

async function runTool(tool: string, job: ToolJob, flags: readonly string[]): Promise<string> {
  jvm ??= startJvm()
  // The producer's flag for one setting rejects a value that contains '='.
  using folder = mkdtempDisposableSync(join(tmpdir(), 'odradek-perf-tools-'))
  const file = join(folder.path, 'client.properties')
  writeFileSync(file, job.properties.join('\n'))
  const run = await jvm
  return await run([
    tool,
    ...['--bootstrap-server', job.bootstrap, '--command-config', file, '--topic', job.topic],
    ...['--num-records', String(job.records), ...flags],
  ])
}

/** Produces as fast as possible, and returns the records per second. */
export async function producerRate(job: ToolJob): Promise<number> {
  const flags = ['--record-size', String(job.recordBytes), '--throughput', '-1']
  const summary = await runTool('producer', job, flags)
  const [, sent, rate] = /^(\d+) records sent, ([\d.]+) records\/sec/.exec(summary) ?? []
  if (Number(sent) !== job.records) throw new Error(`ProducerPerformance printed: ${summary}`)
  return Number(rate)
}

/** Consumes in a new group, and returns the records per second, without the time to join it. */
export async function consumerRate(job: ToolJob): Promise<number> {
  const summary = await runTool('consumer', job, ['--group', randomUUID()])
  const columns = summary.split(', ').map(Number)
  // These are the columns `data.consumed.in.nMsg` and `fetch.nMsg.sec`.
  const [consumed = 0, rate = 0] = [columns[4], columns[9]]
  if (!(consumed >= job.records)) throw new Error(`ConsumerPerformance printed: ${summary}`)
  return rate
}
