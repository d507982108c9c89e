/** Runs franz-go producers and consumer groups in one process (tools/compat/go/delivery.go). */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Writable } from 'node:stream'
import type { ServerGroup } from '../../rig/server-group.ts'
import { prepareGo } from '../../rig/toolchains.ts'
import { makeReplicatedTopic } from '../cluster/failover.ts'
import type { Results } from '../harness/benchmark.ts'
import { compilingShare, type Usage, usageOf } from '../harness/warm-up.ts'

export interface Workload {
  readonly partitions: number
  readonly producers: number
  readonly lingerMs: number
  readonly groups: number
  readonly members: number
  readonly commitsEachPoll?: boolean
}

export class DeliveryClient {
  readonly #input: Writable
  readonly #lines: AsyncIterator<string>
  readonly #exited: Promise<unknown>
  readonly #usage: () => Usage

  /** Creates the topic, with the default settings, and starts the client. */
  static async start(
    group: ServerGroup,
    topic: string,
    workload: Workload,
  ): Promise<DeliveryClient> {
    const { partitions } = workload
    await makeReplicatedTopic(group, topic, { partitions, configs: {}, isSpread: true })
    return new DeliveryClient(group, await prepareGo(), JSON.stringify({ ...workload, topic }))
  }

  private constructor(group: ServerGroup, program: string, job: string) {
    const child = spawn(program, ['deliver', job], {
      env: { ...process.env, INTEROP_BOOTSTRAP: group.nodes[0]!.bootstrap },
      stdio: ['pipe', 'pipe', 'inherit'],
    })
    this.#input = child.stdin
    this.#lines = createInterface(child.stdout)[Symbol.asyncIterator]()
    this.#exited = once(child, 'close')
    this.#usage = usageOf(group.nodes.map(({ pid }) => pid))
  }

  /** Sends `rate` records per second, and returns the latencies once every group has them all. */
  async send(rate: number, seconds: number): Promise<Results> {
    const [before, startedMs] = [this.#usage(), performance.now()]
    this.#input.write(`${JSON.stringify({ rate, seconds })}\n`)
    const { value: line } = await this.#lines.next()
    if (line === undefined) throw new Error('the client has exited')
    const after = this.#usage()
    const { records, p50Ms, p99Ms, p999Ms, maxMs, producerP99Ms } = JSON.parse(line) as Results
    return {
      'records/s': records! / seconds,
      'unsent records': Math.floor(rate * seconds) - records!,
      cores: (1000 * (after.totalSeconds - before.totalSeconds)) / (performance.now() - startedMs),
      'JVM compiling %': 100 * compilingShare(before, after),
      'p50 ms': p50Ms!,
      'p99 ms': p99Ms!,
      'p99.9 ms': p999Ms!,
      'max ms': maxMs!,
      'producer p99 ms': producerP99Ms!,
    }
  }

  async close(): Promise<void> {
    this.#input.end()
    await this.#exited
  }
}
