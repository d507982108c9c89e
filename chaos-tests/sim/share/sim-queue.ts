/** Runs the parts of `odradek/queue` on a simulated cluster, with jobs that are strings. */
import { SimRandom } from '../../../base/sim/random.ts'
import { COMPLETED, FAILED } from '../../../base/wire/messages/1000-queue-jobs.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import type { LogFields } from '../../../libraries/client/observe/log.ts'
import { string } from '../../../libraries/client/topics/codec.ts'
import { Adder } from '../../../libraries/queue/adder.ts'
import { Inspection } from '../../../libraries/queue/inspection.ts'
import type { AddOptions, Handler, WorkOptions } from '../../../libraries/queue/job.ts'
import { planOf, recordOf, termsOf } from '../../../libraries/queue/options.ts'
import { OutcomeWaiter } from '../../../libraries/queue/outcome-waiter.ts'
import { prepareGroup, prepareQueue } from '../../../libraries/queue/setup.ts'
import { QueueWorker } from '../../../libraries/queue/worker.ts'
import { Operated } from '../scenarios/operated-cluster.ts'

const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'share.coordinator.state.topic.num.partitions': '1',
  'log.retention.check.interval.ms': '1000',
}

export function playQueues(
  seed: string,
  play: (all: Operated) => Promise<void>,
  { nodes = 1, settings = {} }: { nodes?: number; settings?: Record<string, string> } = {},
): Promise<void> {
  const voterIds = [1, 2, 3].slice(0, nodes)
  const all = { ...SETTINGS, ...settings }
  return Operated.play(seed, play, { nodes, voterIds, settingsOf: () => all })
}

/** Kills and restarts the leader of the first partition of `jobs`. */
export async function failOver(all: Operated): Promise<void> {
  const { leader } = all.image!.topics.get('jobs')!.partitions[0]!
  all.kill(leader)
  await all.cluster.sim.runFor(15_000)
  await all.start(leader)
  await all.cluster.sim.runFor(5000)
}

export class SimQueue {
  readonly name: string
  readonly client: Cluster
  readonly adder: Adder
  readonly waiter: OutcomeWaiter
  /** If set, jobs have outcomes, which are kept for this long. */
  keepMs = 0
  readonly events: string[] = []
  readonly lines: string[] = []
  readonly #all: Operated
  readonly #random: SimRandom
  readonly #log = (line: string, { event }: LogFields) => {
    this.lines.push(line)
    this.events.push(event)
  }

  constructor(all: Operated, name: string, partitions = 1) {
    const client = all.connect()
    this.name = name
    this.client = client
    this.#all = all
    this.#random = new SimRandom(`${client.options.clientId} ${all.cluster.nowMs}`)
    const create = () => prepareQueue(client, name, partitions)
    this.adder = new Adder({ cluster: client }, name, this.#random, create)
    this.waiter = new OutcomeWaiter(client, name, this.#random, this.adder.timeoutMs)
  }

  static async open(all: Operated, name = 'jobs', partitions = 1): Promise<SimQueue> {
    const queue = new SimQueue(all, name, partitions)
    await all.ask(prepareQueue(queue.client, name, partitions))
    return queue
  }

  add(job: string, options: AddOptions = {}) {
    const terms = termsOf(options, this.client.clock.nowMs(), this.keepMs)
    return this.adder.add(recordOf(Buffer.from(job), options, this.keepMs), terms)
  }

  /** Resolves with a text such as `completed: RESULT`, `failed: ERROR` or `cancelled`. */
  async outcome(id: string): Promise<string> {
    const { status, value } = await this.waiter.wait(id)
    if (status === COMPLETED) return `completed: ${value}`
    return status === FAILED ? `failed: ${value}` : 'cancelled'
  }

  inspect(group?: string): Inspection {
    return new Inspection(this.client, this.name, group)
  }

  counts(group?: string) {
    return this.#all.ask(this.inspect(group).counts(group === undefined ? {} : { group }))
  }

  drained(): Promise<void> {
    return this.#all.ask(this.inspect().drained({ timeout: '55s' }))
  }

  /** Starts a worker on a machine of its own. */
  async work(options: WorkOptions<string>, handler: Handler<string>, machine?: string) {
    const cluster = this.#all.connect(machine)
    const asked = planOf(this.name, options, handler)
    const { plan, support } = await this.#all.ask(prepareGroup(cluster, asked, this.#log))
    const codecs = { codec: string, resultCodec: this.keepMs > 0 ? string : undefined }
    const deps = { cluster, random: this.#random, log: this.#log, ...codecs }
    const worker = new QueueWorker(deps, plan, support)
    await this.#all.ask(worker.start())
    return { cluster, close: () => this.#all.ask(worker.close()) }
  }
}
