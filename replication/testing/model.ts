/**
 * Runs a cluster of replicas through a random history: acks=all producers, crashes, power losses of
 * one or all machines, network partitions, leader changes, late or lost controller responses, and
 * one disk that loses records while all nodes are down. The seed determines everything.
 *
 * Checked after each step: high watermarks never decrease within a process, the elected leader's
 * high watermark never passes what an in-sync replica has durably, and each epoch has one leader.
 * Checked after healing: acknowledged records are at their acknowledged offsets, and the replicas
 * are identical byte for byte.
 */
import { assert } from '../../base/assert.ts'
import { CorruptionError } from '../../base/errors.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { ReadPlan } from '../../storage/log/partition-log.ts'
import type { Partition } from '../partition.ts'
import { TestCluster, type TestNode, TOPIC } from './cluster.ts'
import { copyOf, type DirectoryCopy, putBack, takeOut } from './copies.ts'
import { readAll, type Sent, send } from './records.ts'

export interface ModelOptions {
  readonly seed: number
  readonly flush: 'group' | 'none'
  readonly steps?: number
}

type Step = readonly [weight: number, run: () => Promise<void> | void]

interface Write {
  readonly partition: number
  readonly values: readonly string[]
  readonly sent: Sent
}

interface DiskCopy {
  readonly files: DirectoryCopy
  /** The end of each partition's log when the copy was taken. */
  readonly ends: readonly { readonly epoch: number; readonly offset: number }[]
}

const PARTITIONS = 3
/** A node whose disk was full rejects records until it next checks the free space. */
const FULL_DISK_POLL_MS = 100

export class ReplicationModel {
  readonly #options: ModelOptions
  readonly #random: SimRandom
  cluster!: TestCluster
  readonly #writes: Write[] = []
  /** Keyed by partition object. */
  readonly #watermarks = new Map<Partition, number>()
  readonly #leaders = new Map<string, number>()
  #nextValue = 0
  /** A disk has lost records, and its replicas may not have fetched them yet. */
  #isHarmed = false
  /** Earlier copies of a node's directories. */
  readonly #copies = new Map<number, DiskCopy>()

  constructor(options: ModelOptions) {
    this.#options = options
    this.#random = new SimRandom(`model ${options.seed}`)
  }

  async run(): Promise<void> {
    const { seed, flush, steps = 120 } = this.#options
    this.cluster = await TestCluster.start(
      {
        seed,
        nodes: 3,
        minInsyncReplicas: 1 + this.#random.below(2),
        lagMaxMs: 300,
        hasSmallTail: seed % 3 !== 0,
        hasJournal: seed % 2 === 0,
        config: { flush, segmentBytes: 2000 },
      },
      PARTITIONS,
    )
    const cluster = this.cluster
    cluster.controller.delayMs = 1 + this.#random.below(20)
    for (let step = 0; step < steps; step++) {
      await this.#step()
      await cluster.run(this.#pauseMs())
      this.check()
    }
    await this.#heal()
    this.#checkEnd()
  }

  /** The wait is usually so short that the next step overlaps with the previous one. */
  #pauseMs(): number {
    switch (this.#random.below(4)) {
      case 0:
        return this.#random.below(100)
      case 1:
        return this.#random.below(5)
      default:
        return this.#random.unit()
    }
  }

  async #step(): Promise<void> {
    const steps: readonly Step[] = [
      [60, () => this.#produce()],
      [5, () => this.#end('kill')],
      [5, () => this.#end('power')],
      [1, () => this.#powerLossOfAll()],
      [12, () => this.#bootOne()],
      [8, () => this.#moveLeader()],
      [3, () => this.#cut()],
      [5, () => this.cluster.world.links.healAll()],
      [2, () => this.#controllerMood()],
      [2, () => this.#damage()],
      [1, () => this.#fillDisk()],
      [2, () => this.#makeRoom()],
      [2, () => this.#copyDisk()],
      [1, () => this.#loseRecords()],
    ]
    let draw = this.#random.below(steps.reduce((sum, [weight]) => sum + weight, 0))
    for (const [weight, run] of steps) {
      draw -= weight
      if (draw < 0) return run()
    }
  }

  #produce(): void {
    for (let burst = 1 + this.#random.below(4); burst > 0; burst--) {
      const index = this.#random.below(PARTITIONS)
      // Sometimes produce to a former leader that does not know that it was replaced.
      const stale = this.cluster.node(this.#random.below(3)).partitions[index]
      const isStale = this.#random.below(4) === 0 && stale?.isLeader === true
      const leader = isStale ? stale : this.cluster.leaderOf(index)
      if (leader === undefined) continue
      if (!this.cluster.nodes.some((node) => node.isRunning && node.partitions[index] === leader)) {
        continue
      }
      const count = 1 + this.#random.below(3)
      const values = Array.from({ length: count }, () => this.#value())
      const deadlineMs = Number.POSITIVE_INFINITY
      this.#writes.push({ partition: index, values, sent: send(leader, values, deadlineMs) })
    }
  }

  #value(): string {
    const length = this.#random.below(10) === 0 ? 600 : this.#random.below(30)
    return `${this.#nextValue++}-${'x'.repeat(length)}`
  }

  #running(): TestNode[] {
    return this.cluster.nodes.filter((node) => node.isRunning && node.brokerEpoch >= 0)
  }

  #end(how: 'kill' | 'power'): void {
    const running = this.#running()
    if (running.length === 0) return
    const node = running[this.#random.below(running.length)]!
    if (how === 'kill') node.kill()
    else node.powerLoss()
    this.#fenceLater(node)
  }

  /** Fences as a controller would: after a session timeout, or immediately. */
  #fenceLater(node: TestNode): void {
    const { boots, nodeId } = node
    const delayMs = this.#random.below(3) === 0 ? 0 : this.#random.below(300)
    this.cluster.world.scheduler.after(delayMs * 1000, 'fence', () => {
      if (node.boots === boots && !node.isRunning) this.cluster.controller.fence(nodeId)
    })
  }

  #powerLossOfAll(): void {
    for (const node of this.cluster.nodes) {
      if (!node.isRunning) continue
      node.powerLoss()
      this.#fenceLater(node)
    }
  }

  async #bootOne(): Promise<void> {
    const node = this.cluster.nodes.find(({ isRunning }) => !isRunning)
    if (node === undefined) return
    node.host.disk.fault = () => undefined
    await this.cluster.boot(node.nodeId)
  }

  #moveLeader(): void {
    const { controller } = this.cluster
    const index = this.#random.below(PARTITIONS)
    const { isr } = controller.partitions[index]!
    const living = isr.filter((id) => controller.isActive(id))
    const next = living[this.#random.below(Math.max(1, living.length))]
    if (next !== undefined) controller.move(index, next)
  }

  #cut(): void {
    const from = this.#random.below(3)
    const to = (from + 1 + this.#random.below(2)) % 3
    const { links } = this.cluster.world
    if (this.#random.below(2) === 0) links.cut(`n${from}`, `n${to}`)
    else links.cutOneWay(`n${from}`, `n${to}`)
  }

  /**
   * Corrupts only one node at a time, and only while the others are online and in sync, because a
   * record whose only copy is corrupt cannot be saved.
   */
  #damage(): void {
    const { nodes, controller } = this.cluster
    if (this.#isHarmed) return
    const index = this.#random.below(PARTITIONS)
    const { isr } = controller.partitions[index]!
    if (isr.length < 3 || nodes.some((node) => !node.isRunning)) return
    const all = nodes.map(({ partitions }) => partitions[index])
    if (
      all.some(
        (one) => one === undefined || one.log.integrity.needsRepair || one.state === 'failed',
      )
    )
      return
    const victim = nodes[this.#random.below(3)]!
    const { log, highWatermark } = victim.partition(index)
    const offset = log.logStartOffset + this.#random.below(Math.max(1, log.syncedOffset))
    if (offset >= Math.min(log.syncedOffset, highWatermark)) return
    const segments = victim.host.disk
      .list(log.directory)
      .filter(({ name }) => name.endsWith('.log') && Number.parseInt(name, 10) <= offset)
    const path = `${log.directory}/${segments.at(-1)!.name}`
    const sizeBytes = victim.host.disk.sizeOf(path)
    if (sizeBytes < 100) return
    victim.host.disk.flip(path, 80 + this.#random.below(sizeBytes - 90))
    this.#scrub(victim.partition(index))
  }

  /** Reads all records and reports any corruption to the partition, which forgets it on a crash. */
  #scrub(partition: Partition): void {
    try {
      readAll(partition)
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error
      partition.reads.onCorruption(error)
    }
  }

  #scrubAll(): void {
    for (const node of this.cluster.nodes) {
      for (const partition of node.partitions) this.#scrub(partition!)
    }
  }

  #copyDisk(): void {
    for (const { nodeId, host, store } of this.#running()) {
      if (this.#random.below(2) !== 0) continue
      const ends = Array.from({ length: PARTITIONS }, (_, index) => {
        const log = store.get(TOPIC, index)
        return { epoch: log?.latestEpoch ?? -1, offset: log?.logEndOffset ?? 0 }
      })
      this.#copies.set(nodeId, { files: copyOf(host.disk, 'data'), ends })
    }
  }

  /**
   * Returns true if a later leader has truncated records of the copy. Replicas cannot tell that
   * such a copy is outdated (decision 0011). A real node can, by its run marks.
   */
  #hasDiverged({ ends }: DiskCopy): boolean {
    return ends.some(({ epoch, offset }, index) => {
      const end = this.cluster.leaderOf(index)!.log.endOffsetForEpoch(epoch)
      return offset > 0 && (end.epoch !== epoch || end.endOffset < offset)
    })
  }

  /**
   * Stops all nodes while records are in flight, and restarts one with an older disk or with some
   * logs missing. If a single replica may acknowledge alone, no other has to have those records.
   */
  async #loseRecords(): Promise<void> {
    const { cluster } = this
    if (cluster.options.minInsyncReplicas === 1) return
    await this.#heal()
    for (const [nodeId, copy] of this.#copies) {
      if (this.#hasDiverged(copy)) this.#copies.delete(nodeId)
    }
    this.#produce()
    await cluster.run(this.#random.below(10))
    const isPower = this.#random.below(2) === 0
    for (const node of cluster.nodes) {
      if (isPower) node.powerLoss()
      else node.kill()
    }
    for (const nodeId of this.#shuffled()) cluster.controller.fence(nodeId)
    const victim = cluster.node(this.#random.below(3))
    const copy = this.#copies.get(victim.nodeId)
    this.#isHarmed = true
    if (copy !== undefined && this.#random.below(2) === 0) {
      await cluster.world.complete(putBack(victim.host.disk, 'data', copy.files))
      return
    }
    for (let index = 0; index < PARTITIONS; index++) {
      const folder = `data/t-${index}`
      if (this.#random.below(2) === 0) takeOut(victim.host.disk, folder)
    }
  }

  #shuffled(): number[] {
    const ids = [0, 1, 2]
    return [0, 1, 2].map(() => ids.splice(this.#random.below(ids.length), 1)[0]!)
  }

  #fillDisk(): void {
    if (this.#isHarmed) return // A missing log could not be recreated.
    const { disk } = this.cluster.node(this.#random.below(3)).host
    disk.fault = (operation) => (operation === 'write' ? 'ENOSPC' : undefined)
  }

  #makeRoom(): void {
    for (const { host } of this.cluster.nodes) host.disk.fault = () => undefined
  }

  #controllerMood(): void {
    const { controller } = this.cluster
    controller.isReachable = this.#random.below(2) === 0
    controller.losesAnswers = this.#random.below(4) === 0
  }

  /** Counts of what happened in the history. */
  stats() {
    const { nodes, controller } = this.cluster
    const acks = new Map<string, number>()
    for (const { sent } of this.#writes) {
      const key = String(sent.ack)
      acks.set(key, (acks.get(key) ?? 0) + 1)
    }
    return {
      acks: Object.fromEntries(acks),
      boots: nodes.map(({ boots }) => boots),
      sentTailBytes: nodes.reduce((sum, { probe }) => sum + probe.sentTailBytes, 0),
      truncations: nodes.reduce((sum, { probe }) => sum + probe.truncations, 0),
      proposals: controller.proposals.length,
      epochs: controller.partitions.map(({ leaderEpoch }) => leaderEpoch),
    }
  }

  check(): void {
    const { controller, nodes } = this.cluster
    for (const node of nodes) {
      if (!node.isRunning) continue
      for (const partition of node.partitions) {
        if (partition === undefined) continue
        assert(
          partition.highWatermark >= (this.#watermarks.get(partition) ?? 0),
          'a watermark does not go back',
        )
        this.#watermarks.set(partition, partition.highWatermark)
        if (!partition.isLeader) continue
        const key = `${partition.index}/${partition.leaderEpoch}`
        assert((this.#leaders.get(key) ?? node.nodeId) === node.nodeId, 'one leader an epoch')
        this.#leaders.set(key, node.nodeId)
      }
    }
    controller.partitions.forEach((partition, index) => {
      const leader = this.cluster.leaderOf(index)
      if (leader === undefined || this.#options.flush !== 'group') return
      for (const id of partition.isr) {
        const replica = nodes[id]!.isRunning ? nodes[id]!.partitions[index] : undefined
        assert(
          replica === undefined || replica.log.syncedOffset >= leader.highWatermark,
          'an in-sync replica has durably what is committed',
        )
      }
    })
  }

  async #heal(): Promise<void> {
    const { controller, world, nodes } = this.cluster
    world.links.healAll()
    this.#makeRoom()
    controller.isReachable = true
    controller.losesAnswers = false
    for (const node of nodes) {
      // If the disk was full during a truncation, the log may be offline until a restart.
      if (node.isRunning && node.partitions.some((one) => one?.state === 'failed')) {
        node.kill()
        controller.fence(node.nodeId)
      }
      if (!node.isRunning) await this.cluster.boot(node.nodeId)
    }
    // A report of a full disk may still be on its way to the controller.
    await this.cluster.run(controller.delayMs)
    // After this, a partitioned replica that was never fenced is in sync again.
    for (let index = 0; index < PARTITIONS; index++) await this.#settle(index)
    this.#isHarmed = false
    this.#scrubAll()
    for (let index = 0; index < PARTITIONS; index++) await this.cluster.settled(index)
    await this.cluster.run(FULL_DISK_POLL_MS)
    for (let index = 0; index < PARTITIONS; index++) {
      const leader = this.cluster.leaderOf(index)!
      const sent = send(leader, ['last'])
      await world.runUntil(() => sent.ack !== undefined, 5000)
      assert(sent.ack === 0, 'a healthy cluster takes a record')
      this.#writes.push({ partition: index, values: ['last'], sent })
    }
    for (let index = 0; index < PARTITIONS; index++) await this.cluster.settled(index)
    this.check()
  }

  /**
   * A leader does not accept a copy of a corrupt range whose epoch nobody can prove. An operator
   * then runs `skip-corrupt`, after which the copy must still restore every acknowledged record.
   */
  async #settle(index: number): Promise<void> {
    await this.cluster.settled(index).catch((error: unknown) => {
      const leader = this.cluster.leaderOf(index)
      if (leader?.log.integrity.has('hidden-epochs') !== true) throw error
      leader.remedies.allowSkipping(leader.log.integrity.holes)
      return this.cluster.settled(index)
    })
  }

  #checkEnd(): void {
    for (let index = 0; index < PARTITIONS; index++) {
      const leader = this.cluster.leaderOf(index)!
      const expected = bytesOf(leader)
      for (const node of this.cluster.nodes) {
        assert(bytesOf(node.partition(index)).equals(expected), 'replicas are equal')
        for (const epoch of Array.from({ length: leader.leaderEpoch + 1 }, (_, i) => i)) {
          const own = node.partition(index).log.endOffsetForEpoch(epoch).endOffset
          assert(own === leader.log.endOffsetForEpoch(epoch).endOffset, 'epochs are equal')
        }
      }
      this.#checkAcked(index, expected.toString('latin1'), leader)
    }
  }

  #checkAcked(index: number, text: string, leader: Partition): void {
    const acked = this.#writes.filter(
      ({ partition, sent }) => partition === index && sent.ack === 0,
    )
    assert(acked.length > 0, 'something was acknowledged')
    for (const { values, sent } of acked) {
      assert(
        sent.offset + values.length <= leader.highWatermark,
        'what is acknowledged is committed',
      )
      for (const value of values) assert(text.includes(value), `${value} is not lost`)
    }
  }
}

function bytesOf(partition: Partition): Buffer {
  const plan = new ReadPlan()
  const upTo = partition.highWatermark
  const target = Buffer.alloc(4 << 20)
  let at = 0
  for (let offset = partition.logStartOffset; offset < upTo;) {
    partition.reads.locate(offset, upTo, plan)
    assert(plan.error === 0, 'the log can be read')
    const bytes = partition.reads.copy(plan, upTo, target, at, target.length - at)
    assert(bytes > 0, 'the log has what is committed')
    at += bytes
    offset = plan.nextOffset
  }
  return target.subarray(0, at)
}
