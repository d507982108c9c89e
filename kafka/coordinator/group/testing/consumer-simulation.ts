/**
 * Runs one group with consumers of both protocols from a seed. Consumers join, leave, crash, pause
 * and resubscribe, while responses are lost, topics grow, writes are rejected and the coordinator
 * fails over to compacted logs.
 *
 * Safety: no two members of the group ever process the same partition.
 * Liveness: once the faults stop, each subscribed partition gets an owner.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { NOT_ENOUGH_REPLICAS } from '../../../../base/wire/errors.ts'
import { ConsumerWorld, type PartitionName } from './consumer-world.ts'
import {
  ClassicConsumer,
  ModernConsumer,
  type SimulatedConsumer,
  type Surroundings,
} from './simulated-consumers.ts'

const SUBSCRIPTIONS = [['orders'], ['orders', 'clicks'], ['orders', 'clicks'], ['clicks']]
const CONSUMERS_MAX = 6
const SESSION_MS = 10_000
const SETTLE_MS = 120_000

export class ConsumerSimulation implements Surroundings {
  readonly world: ConsumerWorld
  readonly random: SimRandom
  lossPercent = 10
  checks = 0
  conversions = 0
  readonly #consumers = new Set<SimulatedConsumer>()
  readonly #isCooperative: boolean
  readonly #violations: string[] = []
  #kind: string | undefined
  #started = 0

  constructor(seed: number) {
    this.world = new ConsumerWorld({ seed: `consumers ${seed}` })
    this.random = new SimRandom(`consumer simulation ${seed}`)
    this.#isCooperative = seed % 2 === 0
    const { settings } = this.world.cluster
    settings.set('consumer.session.timeout.ms', String(SESSION_MS))
    settings.set('consumer.heartbeat.interval.ms', '2000')
    settings.set('consumer.assignment.interval.ms', seed % 3 === 0 ? '0' : '1000')
  }

  async run(steps: number): Promise<void> {
    const { world, random } = this
    await world.lead()
    for (let step = 0; step < steps; step++) {
      await this.#disturb()
      await world.scheduler.runFor(random.below(4) === 0 ? random.below(5) : random.below(2500))
      assert.deepEqual(this.#violations, [])
    }
    this.lossPercent = 0
    await world.scheduler.runUntil(() => this.#isSettled(), SETTLE_MS).catch(() => {})
    assert.deepEqual(this.#violations, [])
    assert.deepEqual(this.#ownedPartitions(), this.#subscribedPartitions())
    assert.ok(this.#isSettled(), 'the group must become stable')
    for (const consumer of this.#consumers) consumer.stop(true)
    world.coordinator.close()
  }

  /** A consumer that the coordinator has removed may still be processing, and is not counted. */
  check(): void {
    const group = this.world.coordinator.groupSnapshot('group')
    if (group === undefined) return
    this.checks++
    if (group.kind !== (this.#kind ?? group.kind)) this.conversions++
    this.#kind = group.kind
    const members = new Set(group.members.map(({ memberId }) => memberId))
    const owners = new Map<PartitionName, string>()
    for (const { memberId, owned } of this.#consumers) {
      if (!members.has(memberId)) continue
      for (const place of owned) {
        const other = owners.get(place)
        if (other !== undefined) this.#violations.push(`${other} and ${memberId} own ${place}`)
        owners.set(place, memberId)
      }
    }
  }

  async #disturb(): Promise<void> {
    const { world, random } = this
    const one = [...this.#consumers][random.below(Math.max(1, this.#consumers.size))]
    const choice = random.below(14)
    if (one === undefined || choice < 4) this.#start()
    else if (choice < 8) {
      one.stop(choice === 4)
      this.#consumers.delete(one)
    } else if (choice === 8) {
      one.pausedUntilMs = world.clock.monotonicMs() + random.below(2 * SESSION_MS)
    } else if (choice === 9) {
      if (one instanceof ModernConsumer) one.topics = this.#subscription()
    } else if (choice === 10) {
      world.resize('orders', world.topics.get('orders')!.partitionCount + 1)
      for (const each of this.#consumers) if (each instanceof ClassicConsumer) each.rejoin()
    } else if (choice === 11) {
      const log = world.logs[0]!
      log.appendErrorCode = NOT_ENOUGH_REPLICAS
      await world.scheduler.runFor(random.below(3000))
      log.appendErrorCode = 0
    } else {
      // The next leader loses the records that are held back.
      world.logs[0]!.hold()
      await world.scheduler.runFor(random.below(1500))
      await world.leadCompacted(random)
    }
  }

  #subscription(): readonly string[] {
    return SUBSCRIPTIONS[this.random.below(SUBSCRIPTIONS.length)]!
  }

  #start(): void {
    if (this.#consumers.size >= CONSUMERS_MAX) return
    let consumer: SimulatedConsumer
    if (this.random.below(5) < 2) {
      const classic = new ClassicConsumer(this, this.#subscription())
      classic.isCooperative = this.#isCooperative
      consumer = classic
    } else {
      const modern = new ModernConsumer(this, this.#subscription())
      modern.memberId = `member-${this.#started++}`
      const isTaken = [...this.#consumers].some((one) => 'instanceId' in one && one.instanceId)
      if (!isTaken && this.random.below(2) === 0) modern.instanceId = 'static'
      consumer = modern
    }
    this.#consumers.add(consumer)
    void consumer.run()
  }

  #ownedPartitions(): PartitionName[] {
    return [...this.#consumers].flatMap(({ owned }) => [...owned]).sort()
  }

  #subscribedPartitions(): PartitionName[] {
    const names = new Set([...this.#consumers].flatMap(({ topics }) => topics))
    const placesOf = (name: string) =>
      Array.from({ length: this.world.topics.get(name)!.partitionCount }, (_, i) => `${name}/${i}`)
    return [...names].flatMap(placesOf).sort()
  }

  #isSettled(): boolean {
    const [group] = this.world.coordinator.stats()
    if ((group?.memberCount ?? 0) !== this.#consumers.size) return false
    if (group !== undefined && group.state !== 'Stable' && group.state !== 'Empty') return false
    return this.#ownedPartitions().join() === this.#subscribedPartitions().join()
  }
}
