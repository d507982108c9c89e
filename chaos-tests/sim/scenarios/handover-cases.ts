/** Changes a partition's leader in every planned way, while a producer writes with acks=1. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { demotedNodes } from '../../../kafka/metadata/image/demoted-nodes.ts'
import { startRebalance } from '../../../libraries/client/admin/rebalance.ts'
import { runElections } from '../../../libraries/client/admin/replicas.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { NumberedWriter } from '../../../tools/rig/numbered-writer.ts'
import { slowDown } from '../faults/slowness.ts'
import { Operated } from './operated-cluster.ts'

export const TOPIC = 't'
const CLIENT_LINK_US = 1000
const FAR_US = 30_000
/** Each pair of nodes gets one of these, so metadata may overtake records or trail them. */
const NODE_LINKS_US = [200, 200, 5000, FAR_US]

/** A producer that sends each record as soon as the previous one is acknowledged. */
export class Writer extends NumberedWriter {
  readonly #all: Operated
  readonly #closed: Promise<void>

  constructor(all: Operated) {
    const client = all.connect()
    const producer = new Producer(client, { acks: 1, deliveryTimeoutMs: 30_000 })
    super((number) =>
      producer.send(TOPIC, [{ key: null, value: Buffer.from(String(number)), partition: 0 }]),
    )
    this.#all = all
    this.#closed = this.done.then(() => client.close())
  }

  async countIn(durationMs: number): Promise<number> {
    const before = this.count
    await this.#all.runFor(durationMs)
    return this.count - before
  }

  /** Stops writing, and returns the acknowledged values that a consumer does not receive. */
  async lost(): Promise<string[]> {
    await this.#all.ask(this.stop().then(() => this.#closed))
    await this.#all.write(TOPIC, 1)
    const stored = new Set(await this.#all.read(TOPIC))
    return [...this.acknowledged.keys()].map(String).filter((value) => !stored.has(value))
  }
}

/** Sets the one-way latency between nodes. The lower node ID is passed first. */
export function setLatencies(
  { cluster }: Operated,
  latencyUs: (a: number, b: number) => number,
): void {
  const ids = new Map(cluster.nodes.map(({ name, id }) => [name, id]))
  cluster.sim.links.latencyUs = (_, from, to) => {
    const [a, b] = [ids.get(from), ids.get(to)]
    if (a === undefined || b === undefined) return CLIENT_LINK_US
    return latencyUs(Math.min(a, b), Math.max(a, b))
  }
}

export function timeoutCount({ cluster }: Operated): number {
  return cluster.nodes
    .flatMap(({ host }) => host.logLines)
    .filter(({ fields }) => fields['event'] === 'controller.handover_timed_out').length
}

export async function elect(all: Operated, replicas: readonly number[]): Promise<void> {
  await all.move(TOPIC, replicas)
  await all.withClient((client) => runElections(remoteRequests(client), null, false))
}

/** The partition's leader, its two followers and a node without a replica. */
type Cast = readonly [number, number, number, number]
type Change = (all: Operated, cast: Cast) => Promise<unknown>

async function demote(all: Operated, id: number, slowness: 'slow link' | 'stalling disk') {
  await all.runFor(2000)
  const repair = slowDown(all.cluster, all.node(id), slowness)
  await all.until('it is demoted', () => all.image !== undefined && demotedNodes(all.image).has(id))
  await all.runFor(1000)
  repair()
}

export const CHANGES: Readonly<Record<string, Change>> = {
  'a preferred election': (all, [a, b, c]) => elect(all, [b, a, c]),
  'elections in quick succession': async (all, [a, b, c]) => {
    for (const replicas of [
      [b, a, c],
      [a, b, c],
      [c, a, b],
    ])
      await elect(all, replicas)
  },
  'automatic leader rebalancing': (all, [a, b, c]) => all.move(TOPIC, [b, a, c]),
  'a reassignment to a new replica': (all, [, b, c, d]) => all.move(TOPIC, [d, b, c]),
  'a reassignment that only removes the leader': (all, [, b, c]) => all.move(TOPIC, [b, c]),
  'a rebalance': (all, [a, b, c, d]) => {
    const moves = [{ topic: TOPIC, partition: 0, from: [a, b, c], to: [d, b, c], earlierTo: [] }]
    const plan = { throttleBytesPerSecond: 1e9, moves, leavingNodes: [], joiningNodes: [] }
    return all.withClient((client) => startRebalance(remoteRequests(client), plan))
  },
  'a drain': (all, [a]) => all.ask(all.node(a).running!.drain(10_000)),
  'a controlled shutdown': async (all, [a]) => all.cluster.stop(all.node(a)),
  'a demotion for a slow link': (all, [a]) => demote(all, a, 'slow link'),
  'a demotion for a slow disk': (all, [a]) => demote(all, a, 'stalling disk'),
}

/** Generates the roles, latencies and timing from the seed, and fails if a record is lost. */
export function playHandover(name: string, seed: number): Promise<void> {
  const random = new SimRandom(`${name}/${seed}`)
  const ids = [1, 2, 3, 4]
  const draw = () => ids.splice(random.below(ids.length), 1)[0]!
  const cast: Cast = [draw(), draw(), draw(), draw()]
  const linksUs = Array.from(
    { length: 25 },
    () => NODE_LINKS_US[random.below(NODE_LINKS_US.length)]!,
  )
  const linkOf = (a: number, b: number) => 5 * Math.min(a, b) + Math.max(a, b)
  const successorUs = seed % 2 === 0 ? FAR_US : linksUs[linkOf(cast[0], cast[1])]!
  // Under constant writes, a replica that is farther than the whole ISR never reaches the high
  // watermark, so the new replica is as far as the first follower.
  for (const id of [cast[1], cast[3]]) linksUs[linkOf(cast[0], id)] = successorUs
  const intervalSeconds = name.startsWith('automatic') ? '1' : '300'
  const settingsOf = () => ({ 'leader.imbalance.check.interval.seconds': intervalSeconds })
  const scenario = async (all: Operated) => {
    await all.make(TOPIC, cast.slice(0, 3), 1 + random.below(2))
    setLatencies(all, (a, b) => linksUs[linkOf(a, b)]!)
    const writer = new Writer(all)
    await all.until('records are acknowledged', () => writer.count > 10)
    await all.runFor(random.below(50))
    await CHANGES[name]!(all, cast)
    await all.until(
      'another node leads',
      () => (all.partition(TOPIC)?.leader ?? cast[0]) !== cast[0],
    )
    const count = writer.count
    await all.until('writes continue', () => writer.count > count + 30, 5000)
    assert.deepEqual(await writer.lost(), [], `acknowledged records were lost with seed ${seed}`)
    assert.equal(timeoutCount(all), 0, `a handover timed out with seed ${seed}`)
  }
  return Operated.play(`${name}/${seed}`, scenario, { nodes: 4, settingsOf })
}
