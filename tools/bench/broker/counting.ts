/**
 * Measures the overhead of metrics on the produce path. Profiles a node under load and reports the
 * fraction of its busy time spent in the functions that record metrics. Inlining is disabled so
 * that these functions appear in the profile, which overstates their cost. A plain `count++`
 * elsewhere is not included; it costs about a nanosecond.
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { prepareServer } from '../../rig/processes.ts'
import { makeTopic } from '../../rig/wire.ts'
import type { LoadJob } from '../clients/load-job.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { runLoadProcess } from '../harness/measure.ts'

const TOPIC = 'counted'
const SAMPLE_US = 250
/** The modules that implement histograms, counters and the console's throughput chart. */
const COUNTING =
  /\/dist\/(base\/metrics|node\/monitoring\/throughput|http\/metrics|.*\/(probe|rpc-probe))\.js$/
/** V8's pseudo-frames, which do not correspond to our code. */
const PSEUDO_FRAMES = /^\((idle|program|root)\)$/

interface Profile {
  readonly nodes: readonly { id: number; callFrame: { functionName: string; url: string } }[]
  readonly samples: readonly number[]
  readonly timeDeltas: readonly number[]
}

/** Returns no results for Kafka, because the benchmark needs a V8 profile. */
export async function countingBenchmark(
  { target, seconds, warmSeconds }: BenchmarkContext,
  load: Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'>,
): Promise<Results> {
  if (target.options.peer === 'kafka') return {}
  const directory = mkdtempSync(join(tmpdir(), 'odradek-profile-'))
  const flags = [
    '--no-turbo-inlining',
    '--cpu-prof',
    `--cpu-prof-dir=${directory}`,
    `--cpu-prof-interval=${SAMPLE_US}`,
  ]
  const server = await prepareServer({ ...target.options, runtimeArguments: flags })
  try {
    await server.start()
    const { partitions } = load
    await makeTopic(server.ports.kafka, { name: TOPIC, partitions })
    const job = { ...load, port: server.ports.kafka, topic: TOPIC, seconds, warmSeconds }
    const { error } = await runLoadProcess(job, [server.pid])
    if (error !== undefined) throw new Error(error)
    await server.stop()
    const profiles = readdirSync(directory).map((name) => {
      return JSON.parse(readFileSync(join(directory, name), 'utf8')) as Profile
    })
    if (profiles.length === 0) throw new Error('the node wrote no CPU profile')
    return sharesOf(profiles)
  } finally {
    await server.remove()
    rmSync(directory, { recursive: true, force: true })
  }
}

function sharesOf(profiles: readonly Profile[]): Results {
  let busyUs = 0
  let countingUs = 0
  for (const { nodes, samples, timeDeltas } of profiles) {
    const frames = new Map(nodes.map(({ id, callFrame }) => [id, callFrame]))
    samples.forEach((id, at) => {
      const { functionName, url } = frames.get(id)!
      if (PSEUDO_FRAMES.test(functionName)) return
      busyUs += timeDeltas[at]!
      if (COUNTING.test(url)) countingUs += timeDeltas[at]!
    })
  }
  return { 'counting %': (100 * countingUs) / busyUs, 'busy s': busyUs / 1e6 }
}
