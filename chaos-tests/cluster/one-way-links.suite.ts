/**
 * Partial network partitions: the link between two nodes fails in one or both directions while both
 * can still reach the third node. The quorum must have a stable leader within 5 s, hold at most one
 * election in 10 s, and keep accepting records.
 */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'

const TOPIC = 'halves'
/** For this long after a node has registered, the controller demotes it more readily. */
const SETTLE_MS = 5000
const CUT_MS = 10_000
const STABLE_WITHIN_MS = 5000
const ELECTIONS_MAX = 1
const POLL_MS = 50
const SYNC_TIMEOUT_MS = 60_000
/** A stall this long, in the test or in a node, can itself cause an election. */
const STARVED_MS = 400
const ATTEMPTS_MAX = 5

/** One direction of a link, as two node indexes. Index 0 is the leader; 1 and 2 are followers. */
type Direction = readonly [from: number, to: number]

// biome-ignore format: one case per line
const CUTS: readonly (readonly [name: string, directions: readonly Direction[]])[] = [
  ['traffic from the leader to a follower is lost', [[0, 1]]],
  ['traffic from a follower to the leader is lost', [[1, 0]]],
  ['the leader and a follower are partitioned', [[0, 1], [1, 0]]],
  ['traffic from one follower to the other is lost', [[1, 2]]],
  ['the followers are cut off from each other', [[1, 2], [2, 1]]],
]

interface Quorum {
  readonly leader: number
  readonly epoch: number
}

async function quorumOf(node: ServerProcess): Promise<Quorum | undefined> {
  try {
    const address = `http://127.0.0.1:${node.ports.http}/api/v1/quorum`
    // A keep-alive socket would outlive the suite.
    const headers = { connection: 'close' }
    const response = await fetch(address, { headers, signal: AbortSignal.timeout(1000) })
    return (await response.json()) as Quorum
  } catch {
    return undefined
  }
}

interface Seen {
  /** The terms of the leaders elected after the partition began. */
  readonly terms: ReadonlySet<number>
  /** Time from the start of the partition until the last new leader was seen. */
  readonly stableAfterMs: number
  readonly starvedMs: number
  readonly acknowledged: number
}

describe('chaos-tests/cluster: partial network partitions', function () {
  this.timeout(600_000)
  let group: ServerGroup
  let cluster: Cluster

  /** Each observation needs a new cluster, because a repeated demotion lasts twice as long. */
  async function start(): Promise<void> {
    group = await ServerGroup.prepare({ peer: 'odradek', count: 3, isLinked: true })
    await group.start()
    const bootstrap = group.nodes.map((node) => node.bootstrap)
    const client = { bootstrap, clientId: 'halves', timeoutMs: 5000 }
    cluster = new Cluster({ network: realNetwork, clock: realClock }, client)
    const topic = { name: TOPIC, numPartitions: 3, replicationFactor: 3 }
    await cluster.request(undefined, createTopics, {
      topics: [{ ...topic, assignments: [], configs: [] }],
      timeoutMs: SYNC_TIMEOUT_MS,
      validateOnly: false,
    })
  }

  async function stop(): Promise<void> {
    await cluster?.close()
    await group?.remove()
  }

  async function currentLeader(): Promise<Quorum> {
    let known: Quorum[] = []
    const isElected = async () => {
      const responses = await Promise.all(group.nodes.map(quorumOf))
      known = responses.filter((one) => one !== undefined && one.leader > 0) as Quorum[]
      return known.length > 0
    }
    await until('a leader is elected', isElected, { timeoutMs: SYNC_TIMEOUT_MS })
    return known.reduce((best, one) => (one.epoch > best.epoch ? one : best))
  }

  async function observePartition(directions: readonly Direction[]): Promise<Seen> {
    await start()
    await sleep(SETTLE_MS)
    await waitUntilInSync(cluster, null, SYNC_TIMEOUT_MS)
    const before = await currentLeader()
    const ids = [before.leader, ...[1, 2, 3].filter((id) => id !== before.leader)]
    for (const [a, b] of directions) {
      const [from, to] = [ids[a]!, ids[b]!]
      // Block this direction on the connections opened by either node.
      group.mesh!.between(from, to).set({ isStalledForth: true })
      group.mesh!.between(to, from).set({ isStalledBack: true })
    }
    const beganMs = performance.now()
    const producer = new Producer(cluster, { deliveryTimeoutMs: SYNC_TIMEOUT_MS })
    const writer = new NumberedWriter(
      (number) => producer.send(TOPIC, [{ value: Buffer.from('half'), partition: number % 3 }]),
      () => sleep(POLL_MS),
    )
    const terms = new Set<number>()
    let stableAfterMs = 0
    let starvedMs = 0
    for (let lastMs = beganMs; lastMs - beganMs < CUT_MS; lastMs = performance.now()) {
      await sleep(POLL_MS)
      starvedMs = Math.max(starvedMs, performance.now() - lastMs - POLL_MS)
      const askedMs = performance.now()
      const quorums = await Promise.all(group.nodes.map(quorumOf))
      starvedMs = Math.max(starvedMs, performance.now() - askedMs)
      for (const one of quorums) {
        if (one === undefined || one.leader <= 0 || one.epoch <= before.epoch) continue
        if (!terms.has(one.epoch)) stableAfterMs = performance.now() - beganMs
        terms.add(one.epoch)
      }
    }
    group.mesh!.heal()
    await writer.stop()
    await waitUntilInSync(cluster, null, SYNC_TIMEOUT_MS)
    return { terms, stableAfterMs, starvedMs, acknowledged: writer.count }
  }

  for (const [name, directions] of CUTS) {
    it(`${name}: a stable leader`, async function () {
      for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt++) {
        const seen = await observePartition(directions).finally(stop)
        const { terms, stableAfterMs, starvedMs, acknowledged } = seen
        const summary =
          `${terms.size} elections, the last after ${stableAfterMs.toFixed(0)} ms, ` +
          `${acknowledged} records`
        const isGood = terms.size <= ELECTIONS_MAX && stableAfterMs < STABLE_WITHIN_MS
        if (isGood) {
          assert.ok(acknowledged > 0, 'no record was acknowledged')
          this.test!.title = `${name}: a stable leader (${summary})`
          return
        }
        if (starvedMs < STARVED_MS) assert.fail(summary)
      }
      skip(this, `the machine was overloaded in each of ${ATTEMPTS_MAX} attempts`)
    })
  }
})
