/**
 * Runs one kind of careless application against three nodes with limited memory, beside a small
 * service. The applications arrive as fast as possible until the peak, and then at a steady rate.
 * At the peak, it starts the service a second time, and kills and restarts a node. The death of a
 * node is a result, and ends the run.
 */

import { type ChildProcess, fork } from 'node:child_process'
import { join } from 'node:path'
import type { ChurnCounts } from '../../rig/churn.ts'
import { type ServerOptions, sleep } from '../../rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../rig/server-group.ts'
import type { Benchmark, BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds, cpuSecondsOf } from '../harness/measure.ts'
import type { Workload } from './generator.ts'
import { NodeWatch } from './node-watch.ts'
import { Service } from './service.ts'

/** Eight subtasks with a checkpoint every 10 s. */
const FLINK_TRANSACTIONS_PER_WEEK = (8 * 7 * 86_400) / 10

const WORKLOADS: readonly Workload[] = [
  { kind: 'producers', count: 5e6, partitions: 4, concurrency: 64, lanes: 8, perSecond: 500 },
  {
    kind: 'flink',
    count: FLINK_TRANSACTIONS_PER_WEEK,
    partitions: 24,
    concurrency: 32,
    lanes: 32,
    perSecond: 8,
  },
  { kind: 'groups', count: 1e6, partitions: 12, concurrency: 64, lanes: 64, perSecond: 100 },
  { kind: 'topics', count: 5000, partitions: 12, concurrency: 1, lanes: 1, perSecond: 1 },
]

/** The heap that Node.js chooses within the chart's limit of 1 GiB. */
const HEAP_MB = 512
const SAMPLE_MS = 15_000
const POLL_MS = 100
/** `downMs` is the time for which the killed node stays down. Kafka needs 9 s to notice. */
const FULL = { scale: 1, settleMs: 3000, steadyMs: 120_000, downMs: 15_000 }
const SHORT = { scale: 0.0005, settleMs: 200, steadyMs: 1000, downMs: 500 }
const RECOVERY_LIMIT_MS = 180_000
/** The peak is also reached if no application has finished for this long. */
const STALL_LIMIT_MS = 20 * 60_000

const secondsSince = (startMs: number) => (performance.now() - startMs) / 1000

function withHeap(options: ServerOptions, heapMb: number): ServerOptions {
  if (options.peer === 'kafka') {
    const heap = [`-Xmx${heapMb}M`, `-Xms${heapMb}M`]
    return { ...options, runtimeArguments: [...heap, '-XX:+ExitOnOutOfMemoryError', '-Xlog:gc'] }
  }
  const flags = `--max-old-space-size=${heapMb} --max-semi-space-size=16`
  // The churn runs many times faster than in real life, so the time for retries is shortened too.
  const properties = { ...options.properties, 'producer.id.expiration.min.ms': '30000' }
  return { ...options, properties, environment: { NODE_OPTIONS: flags } }
}

class ChurnRun {
  readonly #group: ServerGroup
  readonly #times: typeof FULL
  readonly #service: Service
  readonly #watch: NodeWatch
  readonly #startMs = performance.now()
  readonly #results: Results = {}
  readonly #sampler = setInterval(() => void this.#sample(), SAMPLE_MS)
  #counts: ChurnCounts = { accepted: 0, rejected: 0, longestMs: 0, errors: {} }
  #generator: ChildProcess | undefined

  constructor(group: ServerGroup, times: typeof FULL) {
    this.#group = group
    this.#times = times
    this.#service = new Service(group.bootstrap.split(','))
    this.#watch = new NodeWatch(group.nodes, (line) => this.#report(line))
  }

  async measure(workload: Workload): Promise<Results> {
    await this.#service.createTopic()
    if (!(await this.#service.start('service'))) throw new Error('The service did not start')
    const steps = [
      () => this.#churn(workload),
      () => this.#holdPeak(),
      () => this.#restartService('at the peak'),
      () => this.#failOver(),
      () => this.#restartService('after the failover'),
      () => this.#service.audit(),
    ]
    for (const step of steps) {
      await step()
      this.#watch.check()
      if (this.#watch.dead.size === 0) continue
      // The other nodes hold the same state, so they may be about to die too.
      await sleep(this.#times.settleMs)
      break
    }
    await this.#sample()
    return this.#summary()
  }

  async close(): Promise<void> {
    clearInterval(this.#sampler)
    this.#watch.close()
    this.#generator?.kill('SIGKILL')
    await this.#service.traffic.close()
  }

  async #churn(workload: Workload): Promise<void> {
    const program = join(import.meta.dirname, 'generator.ts')
    const generator = fork(program, [this.#group.bootstrap, JSON.stringify(workload)])
    this.#generator = generator
    this.#service.measure()
    const pids = this.#group.nodes.map(({ pid }) => pid)
    const [startMs, cpuBefore] = [performance.now(), cpuSecondsOf(pids)]
    let [finished, progressMs] = [0, startMs]
    generator.on('message', (counts: ChurnCounts) => {
      this.#counts = counts
      if (counts.accepted + counts.rejected > finished) progressMs = performance.now()
      finished = counts.accepted + counts.rejected
    })
    const isAlive = () => this.#group.nodes.every(({ isRunning }) => isRunning)
    while (
      finished < workload.count &&
      isAlive() &&
      performance.now() - progressMs < STALL_LIMIT_MS
    ) {
      await sleep(POLL_MS)
      if (!generator.connected) throw new Error('The churn generator has exited')
    }
    Object.assign(this.#results, {
      'churn: planned': workload.count,
      'churn: per second': finished / secondsSince(startMs),
      'churn: generator CPU µs each': (1e6 * cpuSeconds(generator.pid!)) / finished,
      ...(isAlive() && {
        'churn: broker CPU µs each': (1e6 * (cpuSecondsOf(pids) - cpuBefore)) / finished,
      }),
    })
    await this.#sample()
    this.#noteLatency('at full speed')
  }

  async #holdPeak(): Promise<void> {
    await sleep(this.#times.settleMs)
    this.#service.measure()
    await sleep(this.#times.steadyMs)
    this.#noteLatency('at the steady rate')
  }

  #noteLatency(when: string): void {
    this.#results[`service ${when}: p50 ms`] = this.#service.latencyMs(0.5)
    this.#results[`service ${when}: p99 ms`] = this.#service.latencyMs(0.99)
  }

  /** Starts another instance of the service, with a new producer and a new group. */
  async #restartService(when: string): Promise<void> {
    const startMs = performance.now()
    const service = new Service(this.#group.bootstrap.split(','))
    try {
      this.#results[`service restart ${when}: succeeded`] = Number(
        await service.start(`service ${when}`),
      )
      this.#results[`service restart ${when}: seconds`] = secondsSince(startMs)
    } finally {
      await service.traffic.close()
    }
  }

  async #failOver(): Promise<void> {
    const victim = this.#group.nodes[0]!
    await sleep(this.#times.settleMs)
    this.#service.traffic.takePauseMs()
    this.#report('killing node 1')
    this.#watch.victim = victim
    await victim.kill()
    await sleep(this.#times.downMs)
    await this.#sample()
    const startMs = performance.now()
    await victim.launch()
    this.#watch.victim = undefined
    this.#results['failover: recovered'] = 0
    try {
      await victim.waitUntilReady()
      await waitUntilInSync(this.#service.cluster, null, RECOVERY_LIMIT_MS)
      this.#results['failover: recovered'] = 1
      this.#results['failover: seconds until in sync'] = secondsSince(startMs)
    } catch (error) {
      this.#report(`node 1 did not recover: ${error}`)
    }
    await sleep(this.#times.settleMs)
    this.#results['failover: longest pause of the service ms'] = this.#service.traffic.takePauseMs()
  }

  #summary(): Results {
    const { accepted, rejected, longestMs, errors } = this.#counts
    const { tally, failed } = this.#service.traffic
    const found = [...tally.audits.values()].reduce((sum, audit) => sum + audit.found, 0)
    return {
      'nodes: deaths': this.#watch.dead.size,
      'nodes: peak RSS MB': this.#watch.peakResidentMb,
      'nodes: peak sampled heap MB': this.#watch.peakHeapMb,
      'churn: accepted': accepted,
      'churn: rejected': rejected,
      'churn: longest wait s': longestMs / 1000,
      ...Object.fromEntries(
        Object.entries(errors).map(([name, count]) => [`errors: ${name}`, count]),
      ),
      'service: acknowledged': tally.acked,
      'service: failed': failed,
      'service: lost': tally.lost,
      'service: unverified': Math.max(0, tally.acked - found - tally.lost),
      'service: duplicated': tally.duplicated,
      ...this.#results,
    }
  }

  async #sample(): Promise<void> {
    const { accepted, rejected, errors } = this.#counts
    const counts = Object.entries({ accepted, rejected, ...errors })
    const outcomes = counts.map(([name, count]) => `${count} ${name}`).join(', ')
    this.#report(`${await this.#watch.sample()}, ${outcomes}`)
  }

  #report(line: string): void {
    process.stdout.write(`${secondsSince(this.#startMs).toFixed(0).padStart(6)} s  ${line}\n`)
  }
}

async function run(context: BenchmarkContext, workload: Workload): Promise<Results> {
  const { target, churn = {}, isShort } = context
  const size = isShort ? SHORT : FULL
  const { scale = size.scale, heapMb = HEAP_MB, concurrency = workload.concurrency } = churn
  const options = { ...withHeap(target.options, heapMb), readyTimeoutMs: RECOVERY_LIMIT_MS }
  const group = await ServerGroup.prepare({ ...options, count: 3 })
  try {
    await group.start()
    const churnRun = new ChurnRun(group, size)
    const count = Math.ceil(workload.count * scale)
    return await churnRun
      .measure({ ...workload, count, concurrency })
      .finally(() => churnRun.close())
  } finally {
    await Promise.all(group.nodes.map((node) => node.kill()))
    await group.remove()
  }
}

export const CHURN_BENCHMARKS: readonly Benchmark[] = WORKLOADS.map((workload) => ({
  name: `churn-${workload.kind}`,
  needsName: true,
  run: (context) => run(context, workload),
}))
