/**
 * A seeded simulation of one share group on three nodes. Members accept, release, reject and forget
 * records and drop their connections, while nodes are killed, paused and partitioned. After that
 * the cluster heals, the members accept everything, and the invariants of checks.ts must hold.
 */
import { SimRandom } from '../../../base/sim/random.ts'
import { decodeBatches } from '../../../base/wire/batch/records.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { electLeaders } from '../../../base/wire/messages/43-elect-leaders.ts'
import { ClientError, KafkaError } from '../../../libraries/client/errors.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { Operated } from '../scenarios/operated-cluster.ts'
import { checkShareHistory, type Held } from './checks.ts'
import { ACCEPT, type Ack, configure, Member, positionsOf, REJECT, RELEASE } from './member.ts'

const TOPIC = 'jobs'
const DEAD_LETTERS = 'dlq.jobs'
const PARTITIONS = 2
const NODE_IDS = [1, 2, 3]
const LOCK_MS = 2000
const FAULTS = 4
const SETTLE_ROUNDS = 40

const SETTINGS = {
  'min.insync.replicas': '2',
  'offsets.topic.num.partitions': '1',
  'group.share.min.record.lock.duration.ms': '1000',
  'share.coordinator.state.topic.num.partitions': '2',
  'share.coordinator.state.topic.prune.interval.ms': '3000',
  'share.coordinator.snapshot.update.records.per.snapshot': '20',
}

/** Resolves with the violations that the seed produces, and the number of deliveries. */
export async function simulateShareGroup(seed: number) {
  const result = { violations: [] as string[], deliveries: 0 }
  const play = async (all: Operated) => {
    const run = new ShareRun(all, new SimRandom(`share ${seed}`))
    result.violations = await run.play()
    result.deliveries = run.held.length
  }
  await Operated.play(`share ${seed}`, play, { nodes: 3, settingsOf: () => SETTINGS })
  return result
}

function ignoreFailure(error: unknown): undefined {
  if (!(error instanceof ClientError || error instanceof KafkaError)) throw error
}

/** Disturbs one of three nodes for a few seconds. */
export async function injectFault(all: Operated, random: SimRandom): Promise<void> {
  const { cluster } = all
  const node = all.node(1 + random.below(3))
  await cluster.sim.runFor(500 + random.below(1500))
  const kind = random.below(5)
  if (kind === 0) cluster.kill(node)
  else if (kind === 1) cluster.powerLoss(node)
  else if (kind === 2) node.host.freeze()
  else if (kind === 3) {
    for (const other of cluster.nodes.filter((one) => one !== node)) {
      cluster.sim.links.cut(node.name, other.name)
      cluster.sim.links.cut(other.name, node.name)
    }
  } else {
    const request = { electionType: 0, topicPartitions: null, timeoutMs: 2000 }
    await all.withClient((one) =>
      one.request(undefined, electLeaders, request).catch(ignoreFailure),
    )
  }
  await cluster.sim.runFor(200 + random.below(6000))
  cluster.sim.links.healAll()
  if (kind === 2) node.host.thaw()
  if (kind <= 1) await all.start(node.id)
}

class ShareRun {
  readonly held: Held[] = []
  readonly #all: Operated
  readonly #random: SimRandom
  #phase: 'faults' | 'settling' | 'over' = 'faults'

  constructor(all: Operated, random: SimRandom) {
    this.#all = all
    this.#random = random
  }

  #draw(count: number): number {
    return this.#random.below(count)
  }

  async play(): Promise<string[]> {
    const all = this.#all
    await this.#prepare()
    const topicId = all.image!.topics.get(TOPIC)!.id
    const members = ['a', 'b', 'c'].map((id) => new Member(all.connect(), id, topicId, PARTITIONS))
    for (const member of members) await all.ask(member.join(TOPIC))
    const consuming = members.flatMap((member) => NODE_IDS.map((id) => this.#consume(member, id)))
    const producing = this.#produce()
    for (let i = 0; i < FAULTS; i++) await injectFault(all, this.#random)
    this.#phase = 'settling'
    await all.ask(producing)
    let lags: number[] = [-1]
    for (let round = 0; round < SETTLE_ROUNDS && lags.some((lag) => lag !== 0); round++) {
      await all.cluster.sim.runFor(1000)
      lags = (await positionsOf(all)).map(({ lag }) => lag)
    }
    this.#phase = 'over'
    await all.ask(Promise.all(consuming))
    const produced: string[] = []
    for (let index = 0; index < PARTITIONS; index++) {
      for (const { offset } of await this.#read(TOPIC, index)) produced.push(`${index}:${offset}`)
    }
    const deadLetters = (await this.#read(DEAD_LETTERS, 0)).map(({ headers }) => {
      const header = (name: string) => headers.find(({ key }) => key.endsWith(name))?.value
      return `${header('.partition')}:${header('.offset')}`
    })
    return checkShareHistory({ held: this.held, produced, deadLetters: new Set(deadLetters), lags })
  }

  async #prepare(): Promise<void> {
    const all = this.#all
    const topic = { name: TOPIC, numPartitions: PARTITIONS, replicationFactor: 3 }
    const topics = [{ ...topic, assignments: [], configs: [] }]
    await all.withClient((client) => {
      return client.request(undefined, createTopics, {
        topics,
        timeoutMs: 5000,
        validateOnly: false,
      })
    })
    await all.make(DEAD_LETTERS, NODE_IDS, 2)
    await configure(all, { 'errors.deadletterqueue.group.enable': 'true' }, DEAD_LETTERS)
    await configure(all, {
      'share.auto.offset.reset': 'earliest',
      'share.record.lock.duration.ms': String(LOCK_MS),
      'share.partition.max.record.locks': '100',
      'share.delivery.count.limit': String(2 + this.#draw(4)),
      'share.retry.backoff.ms': String(100 * this.#draw(2)),
      'share.delivery.delay.ms': String(200 * this.#draw(2)),
      'share.ordering': this.#draw(3) === 0 ? 'key' : 'none',
      'errors.deadletterqueue.topic.name': DEAD_LETTERS,
      'errors.deadletterqueue.copy.record.enable': String(this.#draw(2) === 0),
    })
  }

  async #produce(): Promise<void> {
    const client = this.#all.connect()
    const producer = new Producer(client, { deliveryTimeoutMs: 20_000 })
    while (this.#phase === 'faults') {
      const records = Array.from({ length: 1 + this.#draw(8) }, () => {
        return { key: Buffer.from(`k${this.#draw(20)}`), value: Buffer.from('job') }
      })
      await producer.send(TOPIC, records).catch(ignoreFailure)
      await client.pause(this.#draw(200))
    }
  }

  /** Runs a member's session on one node. Each request acknowledges the previous one's records. */
  async #consume(member: Member, nodeId: number): Promise<void> {
    const { cluster } = this.#all
    const locks: Held[] = []
    let pending: (Ack & { held: Held })[] = []
    while (this.#phase !== 'over') {
      const requestedMs = cluster.nowMs
      const leaderships = this.#leaderships(nodeId)
      for (const { held, type } of pending) {
        held.endedMs = Math.min(held.endedMs, requestedMs)
        held.isAcceptSent = type === ACCEPT
      }
      const fields = { maxRecords: 1 + this.#draw(10), shareAcquireMode: this.#draw(2) }
      const response = await member.fetch(nodeId, pending, fields).catch(ignoreFailure)
      for (const { held, type, partition } of pending) {
        const result = response?.partitions.find((one) => one.partitionIndex === partition)
        if (type === ACCEPT && result?.acknowledgeErrorCode === 0) held.acceptedMs = cluster.nowMs
      }
      pending = (response?.records ?? []).flatMap(({ partition, offset }) => {
        const isSame = this.#leaderships(nodeId)[partition] === leaderships[partition]
        const held: Held = {
          record: `${partition}:${offset}`,
          memberId: member.memberId,
          requestedMs,
          receivedMs: cluster.nowMs,
          endedMs: requestedMs + LOCK_MS,
          leadership: isSame ? leaderships[partition] : undefined,
        }
        this.held.push(held)
        locks.push(held)
        const type = this.#outcome()
        return type === undefined ? [] : [{ partition, offset, type, held }]
      })
      if (pending.length > 0) await member.client.pause(this.#draw(150))
      const isCrashing = this.#phase === 'faults' && this.#draw(60) === 0
      if (response?.errorCode === 0 && !isCrashing) continue
      // A failed request may have lost its connection at any time since it was sent.
      const endedMs = response === undefined ? requestedMs : cluster.nowMs
      for (const held of locks.splice(0)) held.endedMs = Math.min(held.endedMs, endedMs)
      pending = []
      member.epochs.delete(nodeId)
      ;(await member.client.node(nodeId, member.memberId).catch(ignoreFailure))?.close()
      await member.client.pause(200)
    }
  }

  /** Returns undefined for a record that the member never acknowledges. */
  #outcome(): number | undefined {
    const draw = this.#phase === 'faults' ? this.#draw(100) : 0
    if (draw < 75) return ACCEPT
    if (draw < 92) return RELEASE
    return draw < 96 ? REJECT : undefined
  }

  #leaderships(nodeId: number): (string | undefined)[] {
    const { running, boots } = this.#all.node(nodeId)
    return Array.from({ length: PARTITIONS }, (_, index) => {
      const replica = running?.partitions.find(TOPIC, index)
      return replica && `${nodeId} ${boots} ${replica.leaderEpoch}`
    })
  }

  async #read(topic: string, partition: number) {
    const { id: topicId, partitions } = this.#all.image!.topics.get(topic)!
    const asked = [{ partition, fetchOffset: 0, partitionMaxBytes: 1 << 22 }]
    const topics = [{ topicId, partitions: asked }]
    const body = { maxWaitMs: 0, minBytes: 0, isolationLevel: 0, topics }
    const { responses } = await this.#all.withClient(async (client) => {
      await client.metadata([topic])
      return client.request(partitions[partition]!.leader, fetch, body)
    })
    const { errorCode, records } = responses[0]!.partitions[0]!
    if (errorCode !== 0) throw new KafkaError(errorCode, topic)
    return decodeBatches(records ?? Buffer.alloc(0))
  }
}
