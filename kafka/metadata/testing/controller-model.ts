/**
 * Runs random cluster histories against the controller's decision functions, with a model of each
 * replica's disk. After each step, the image is checked on its own, against the previous image, and
 * against the acknowledged records: a cleanly elected leader has all of them, and removing a
 * replica (and so its log) never loses any.
 */

import { assert } from '../../../base/assert.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { loadSettings } from '../../config/load.ts'
import type { Settings } from '../../config/settings.ts'
import {
  decideRegistration,
  registrationRequest,
  unregistrationRecords,
} from '../brokers/broker-registrations.ts'
import { nextStep, type Step, stepRecords } from '../brokers/broker-states.ts'
import { bootstrapRecords } from '../controller/bootstrap-records.ts'
import { decideIncrementalConfigs } from '../controller/config-changes.ts'
import type { View } from '../controller/decision.ts'
import { replay } from '../image/apply.ts'
import {
  EMPTY_IMAGE,
  type MetadataImage,
  type PartitionImage,
  type TopicImage,
  topicById,
} from '../image/image.ts'
import { decodeRecord, encodeRecord, type MetadataRecord } from '../image/records.ts'
import { ClusterRules } from '../partitions/cluster-rules.ts'
import { balanceRecords, decideElectLeaders } from '../partitions/elections.ts'
import { decideFailedReplica } from '../partitions/failed-replicas.ts'
import { decideAlterPartition } from '../partitions/isr-changes.ts'
import { decideObjection, decideYield } from '../partitions/leader-objections.ts'
import { isNeeded, nextRepairs } from '../partitions/leadership.ts'
import {
  changedPartition,
  changePartition,
  plannedHandoverOf,
  RECOVERED,
  UNCOMPARED,
} from '../partitions/partition-change.ts'
import { decideReassignments } from '../partitions/reassignments.ts'
import { decideReplicaReport } from '../partitions/replica-reports.ts'
import { decideCreateTopics, decideDeleteTopics } from '../topics/topic-changes.ts'
import { checkImage, checkLeaders } from './invariants.ts'
import { type Log, ModelDisks } from './model-disks.ts'
import { idOf } from './records.ts'
import { NO_REBALANCE } from './requests.ts'

const BROKERS = 5
const TOPICS = 3
const CLUSTER_ID = 'MkU3OEVBNTcwNTJENDM2Qg'

interface Machine {
  readonly id: number
  /** True if the process is running, whatever the controller believes. */
  isUp: boolean
  readonly disks: ModelDisks
}

interface Held {
  readonly topic: TopicImage
  readonly partition: PartitionImage
  readonly key: string
}

export class ControllerModel {
  image: MetadataImage = EMPTY_IMAGE
  /** The operations so far, for failure messages. */
  readonly trace: string[] = []
  readonly #random: SimRandom
  readonly #settings: Settings
  readonly #machines: Machine[] = []
  readonly #acknowledged = new Map<string, Log>()
  /** Partitions whose replicas have diverged after an unclean election. */
  readonly #parted = new Set<string>()
  /** The leader of each partition and epoch. */
  readonly #leaders = new Map<string, number>()
  /**
   * Partitions whose last replica lost records but may still lead, because the topic allows unclean
   * leader election or does not require durable writes.
   */
  readonly #mayHaveLost = new Set<string>()
  #nextOffset = 0
  #nextId = 1
  #nextRecord = 1

  constructor(seed: number) {
    this.#random = new SimRandom(seed)
    this.#settings = loadSettings({ flags: { 'node.id': '1', 'min.insync.replicas': '1' } })
    this.#write(bootstrapRecords(this.#view, CLUSTER_ID, this.#random))
    for (let id = 1; id <= BROKERS; id++) {
      const disks = new ModelDisks(this.#random, () => this.#newId())
      this.#machines.push({ id, isUp: false, disks })
    }
  }

  run(steps: number): void {
    const operations = this.#operations()
    for (let step = 0; step < steps; step++) {
      const [name, act] = operations[this.#random.below(operations.length)]!
      this.trace.push(name)
      act()
      this.#check()
    }
    this.#calmDown()
  }

  /**
   * Starts all brokers and lets followers catch up. Every reassignment with a leader must finish.
   */
  #calmDown(): void {
    this.trace.push('calm down')
    for (const machine of this.#machines) {
      machine.isUp = false
      while (!machine.isUp) this.#start('clean', machine)
      this.#step('unfence', machine)
    }
    this.#compare()
    for (const { topic, partition } of [...this.#partitions()]) {
      for (const id of partition.replicas) {
        const now = this.image.topics.get(topic.name)!.partitions[partition.index]!
        const held = { topic, partition: now, key: `${topic.id}/${partition.index}` }
        if (now.replicas.includes(id)) this.#follow(held, id)
      }
    }
    this.#check()
    const moving = this.#anyMoving()?.partition
    assert(moving === undefined || moving.leader === -1, `a move ends: ${JSON.stringify(moving)}`)
  }

  /** The operations, each repeated according to its weight. */
  #operations(): [name: string, act: () => void][] {
    const often = (count: number, name: string, act: () => void) =>
      Array.from({ length: count }, (): [string, () => void] => [name, act])
    return [
      ...often(8, 'start', () => this.#start('crash')),
      ...often(3, 'start cleanly', () => this.#start('clean')),
      ...often(1, 'start wiped', () => this.#start('wiped')),
      ...often(10, 'start changed', () => this.#start('changed')),
      ...often(6, 'compare', () => this.#compare()),
      ...often(8, 'checkpoint', () => this.#checkpoint(this.#anyMachine())),
      ...often(10, 'unfence', () => this.#step('unfence')),
      ...often(4, 'fence', () => this.#step('fence')),
      ...often(3, 'depart', () => this.#step('depart')),
      ...often(3, 'leave', () => this.#step('leave')),
      ...often(1, 'unregister', () => this.#unregister()),
      ...often(4, 'create', () => this.#create()),
      ...often(1, 'delete', () => this.#delete()),
      ...often(20, 'write', () => this.#produce()),
      ...often(3, 'zombie', () => this.#zombie()),
      ...often(16, 'catch up', () => this.#catchUp()),
      ...often(8, 'shrink', () => this.#shrink()),
      ...often(2, 'nonsense', () => this.#nonsense()),
      ...often(2, 'elect', () => this.#elect()),
      ...often(2, 'balance', () => this.#write(balanceRecords(this.#view))),
      ...often(6, 'move', () => this.#move()),
      ...often(4, 'move again', () => this.#moveAgain()),
      ...often(2, 'cancel', () => this.#cancel()),
      ...often(2, 'fail', () => this.#fail()),
      ...often(2, 'object', () => this.#object()),
      ...often(2, 'give way', () => this.#giveWay()),
      ...often(3, 'configure', () => this.#configure()),
    ]
  }

  get #view(): View {
    return {
      image: this.image,
      nextOffset: this.#nextOffset,
      settings: this.#settings,
      voterIds: [],
    }
  }

  #newId(): string {
    return idOf(this.#nextId++ + 1_000)
  }

  #write(records: readonly MetadataRecord[]): void {
    if (records.length === 0) return
    const onWire = records.map((record) => decodeRecord(encodeRecord(record)))
    const before = this.image
    this.#nextOffset += onWire.length
    this.image = replay(before, onWire, this.#nextOffset - 1, 1).image
    checkImage(this.image, before)
    for (const { id, disks } of this.#machines) disks.follow(this.image, id)
    for (const held of this.#partitions()) this.#checkData(held, before)
    this.#dropLogs(before, onWire)
  }

  /** Applies the changes one by one, since each in a batch depends on those before it. */
  #dropLogs(before: MetadataImage, records: readonly MetadataRecord[]): void {
    const now = new Map<string, PartitionImage>()
    for (const record of records) {
      if (record.type !== 'PartitionChangeRecord') continue
      const key = `${record.topicId}/${record.partitionId}`
      const was = now.get(key) ?? topicById(before, record.topicId)?.partitions[record.partitionId]
      assert(was !== undefined, 'a partition that changes is there')
      const partition = changedPartition(was, record)
      this.#dropLogsOf(key, was, partition)
      now.set(key, partition)
    }
  }

  /** Deletes the logs of removed replicas, and checks that no acknowledged record is lost. */
  #dropLogsOf(key: string, was: PartitionImage, partition: PartitionImage): void {
    const dropped = was.replicas.filter((id) => !partition.replicas.includes(id))
    if (dropped.length === 0) return
    const acknowledged = this.#acknowledged.get(key) ?? []
    const kept = (id: number) => this.#kept(key, this.#log(key, id))
    const left = partition.replicas.map(kept)
    const where = `${key}: ${JSON.stringify([was, partition])}`
    assert(
      Math.max(...left) >= Math.max(...dropped.map(kept)),
      `the best copy is dropped, ${where}`,
    )
    const known = [...was.isr, ...was.eligibleLeaderReplicas, ...was.lastKnownElr]
    if (dropped.some((id) => known.includes(id) && kept(id) === acknowledged.length)) {
      const isWhole = left.every((count) => count === acknowledged.length)
      assert(isWhole, `a whole copy is dropped, and one that is not stays, ${where}`)
    }
    for (const id of dropped) this.#machines[id - 1]!.disks.drop(key)
  }

  /** Checks that no repair is outstanding after any operation. */
  #check(): void {
    const left = nextRepairs(new ClusterRules(this.image, this.#settings))
    assert(left.length === 0, `nothing is to be repaired: ${JSON.stringify(left)}`)
    checkLeaders(new ClusterRules(this.image, this.#settings))
  }

  #checkData({ topic, partition, key }: Held, before: MetadataImage): void {
    const { leader, leaderEpoch, leaderRecoveryState } = partition
    if (leader === -1) return
    const atEpoch = `${key}@${leaderEpoch}`
    const known = this.#leaders.get(atEpoch)
    assert(known === undefined || known === leader, `one leader in ${atEpoch}`)
    this.#leaders.set(atEpoch, leader)
    if (known !== undefined) return
    const log = this.#log(key, leader)
    const acknowledged = this.#acknowledged.get(key) ?? []
    const was = before.topics.get(topic.name)?.partitions[partition.index]
    const { isDurable } = new ClusterRules(this.image, this.#settings).of(topic.name)
    const wasThere =
      was !== undefined &&
      new ClusterRules(before, this.#settings).of(topic.name).isKept(was, leader)
    // Suspect replicas in this model are in fact complete, so a last-resort leader is too.
    const wasSafe =
      was?.isr.includes(leader) ||
      was?.eligibleLeaderReplicas.includes(leader) ||
      (isDurable && was?.lastKnownElr.includes(leader))
    if (leaderRecoveryState === 1 && (wasSafe !== true || !wasThere)) {
      // Data loss is allowed here. The remaining records become the new baseline.
      this.#acknowledged.set(key, log.slice(0, Math.min(log.length, acknowledged.length)))
      this.#parted.add(key)
      return
    }
    const kept = this.#kept(key, log)
    if (kept === acknowledged.length) return
    // Disks may be corrupt or restored from old copies, so compare with the best remaining log.
    const best = Math.max(...partition.replicas.map((id) => this.#kept(key, this.#log(key, id))))
    // If the replicas have diverged, the log with the newer epoch wins, even if the other one holds
    // the records that were acknowledged last.
    const isCompared = was?.leaderRecoveryState === UNCOMPARED
    const isNewer = (isCompared && this.#parted.has(key)) || this.#mayHaveLost.delete(key)
    const what = `${key}: ${leader} leads with ${log}, and ${acknowledged} was acknowledged`
    assert(
      kept >= best || isNewer,
      `${what}, ${best} are left: ${JSON.stringify([was, partition])}`,
    )
    this.#acknowledged.set(key, isNewer ? log : log.slice(0, kept))
  }

  *#partitions(): Generator<Held> {
    for (const topic of this.image.topics.values()) {
      for (const partition of topic.partitions) {
        yield { topic, partition, key: `${topic.id}/${partition.index}` }
      }
    }
  }

  #anyPartition(): Held | undefined {
    const all = [...this.#partitions()]
    return all.length === 0 ? undefined : all[this.#random.below(all.length)]
  }

  #anyMachine(): Machine {
    return this.#machines[this.#random.below(BROKERS)]!
  }

  #log(key: string, broker: number): Log {
    return this.#machines[broker - 1]!.disks.log(key)
  }

  #setLog(key: string, broker: number, log: Log): void {
    this.#machines[broker - 1]!.disks.write(key, log)
  }

  #checkpoint({ disks }: Machine): void {
    disks.checkpoint((key, log) => this.#kept(key, log))
  }

  /**
   * Starts a new broker process. `end` determines how the previous one ended and what data is left.
   */
  #start(end: 'clean' | 'crash' | 'wiped' | 'changed', machine = this.#anyMachine()): void {
    const { id, disks } = machine
    const before = this.image.brokers.get(id)
    if (end === 'clean' || end === 'changed') this.#checkpoint(machine)
    if (end === 'crash') this.#crash(machine)
    if (end === 'wiped') disks.wipe()
    if (end === 'changed') this.trace.push(`${id}: ${disks.change(before)}`)
    disks.begin(before)
    const request = registrationRequest({
      nodeId: id,
      clusterId: CLUSTER_ID,
      incarnationId: this.#newId(),
      rack: null,
      endpoints: [],
      directoryIds: disks.ids,
    })
    const { records, result } = decideRegistration(this.#view, request, false)
    assert(result.response.errorCode === 0 && !result.isUnfinished, 'it is registered')
    this.#write(records)
    // The process may exit before it reports its replicas.
    machine.isUp = this.#random.below(10) > 0
    if (machine.isUp) this.#report(machine, end === 'crash' && this.#random.below(3) === 0)
  }

  /** Elects leaders as RecoveredPartitions does once all replicas have reported. */
  #compare(): void {
    for (const { topic, partition, key } of [...this.#partitions()]) {
      if (partition.leaderRecoveryState !== UNCOMPARED) continue
      const rules = new ClusterRules(this.image, this.#settings).of(topic.name)
      const isHere = (id: number) => this.#machines[id - 1]!.isUp && rules.isActive(partition, id)
      if (!partition.replicas.every(isHere)) continue
      // The newest epoch takes priority over length. Later records have larger numbers.
      const newest = (id: number) => Math.max(-1, ...this.#log(key, id))
      const best = partition.replicas.reduce((one, id) => (newest(id) > newest(one) ? id : one))
      const target = { isr: [best], leaderRecoveryState: RECOVERED }
      const record = changePartition(topic.id, partition, target, rules)
      assert(record?.leader === best, 'the longest leads')
      this.#write([record])
    }
  }

  #crash({ id, disks }: Machine): void {
    const rules = new ClusterRules(this.image, this.#settings)
    for (const { topic, key } of this.#partitions()) {
      const log = this.#log(key, id)
      const kept = rules.of(topic.name).isDurable ? this.#kept(key, log) : 0
      disks.cut(key, kept + this.#random.below(log.length - kept + 1))
    }
  }

  /** `isCut` means that startup truncated a torn write from every log. */
  #report({ id: brokerId, disks }: Machine, isCut: boolean): void {
    const { epoch: brokerEpoch } = this.image.brokers.get(brokerId)!
    const groups = disks.findings(this.image, brokerId, isCut)
    const rules = new ClusterRules(this.image, this.#settings)
    for (const { topicId, partitionIndexes, state } of groups) {
      const { isUncleanAllowed, isDurable } = rules.of(this.image.topicNames.get(topicId)!)
      const mayLose = state === 'short' && (isUncleanAllowed || !isDurable)
      if (mayLose) this.#mayHaveLost.add(`${topicId}/${partitionIndexes[0]}`)
    }
    const { records, result } = decideReplicaReport(this.#view, { brokerId, brokerEpoch, groups })
    assert(result === 0, 'it is heard')
    this.#write(records)
    disks.settle(this.image, brokerId)
  }

  /** Counts the acknowledged records in a log. With `flush=group`, these are durable. */
  #kept(key: string, log: Log): number {
    const acknowledged = this.#acknowledged.get(key) ?? []
    let kept = 0
    while (kept < log.length && log[kept] === acknowledged[kept]) kept++
    return kept
  }

  #step(step: Step, machine = this.#anyMachine()): void {
    const broker = this.image.brokers.get(machine.id)
    if (broker === undefined) return
    if (step === 'fence') {
      if (!broker.isFenced) this.#write(stepRecords(this.#view, broker, 'fence'))
      return
    }
    if (!machine.isUp) return
    const wantShutDown = step !== 'unfence'
    const heartbeat = {
      brokerId: broker.id,
      brokerEpoch: broker.epoch,
      currentMetadataOffset: this.image.offset,
      wantFence: false,
      wantShutDown,
      offlineLogDirs: [],
      cordonedLogDirs: null,
    }
    const isHeld = isNeeded(new ClusterRules(this.image, this.#settings), broker.id)
    const departedOffset = isHeld ? undefined : 0
    const progress = { departedOffset, slowestOffset: this.image.offset }
    const next = nextStep(this.image, broker, heartbeat, progress)
    if (next !== step) return
    this.#write(stepRecords(this.#view, broker, next))
    const left = nextRepairs(new ClusterRules(this.image, this.#settings))
    assert(left.every(plannedHandoverOf), 'a transition leaves only planned handovers')
    this.#write(left)
    if (next === 'leave') machine.isUp = false
  }

  #unregister(): void {
    const broker = this.image.brokers.get(this.#anyMachine().id)
    if (broker?.isFenced === true) this.#write(unregistrationRecords(this.#view, broker))
  }

  #create(): void {
    const name = `t${this.#random.below(TOPICS)}`
    const flush = this.#random.below(4) === 0 ? 'none' : 'group'
    const topic = {
      name,
      numPartitions: 1 + this.#random.below(2),
      replicationFactor: 1 + this.#random.below(3),
      assignments: [],
      configs: [{ name: 'flush', value: flush }],
    }
    const request = { topics: [topic], timeoutMs: 1, validateOnly: false }
    this.#write(decideCreateTopics(this.#view, this.#random, request).records)
  }

  #delete(): void {
    const name = `t${this.#random.below(TOPICS)}`
    const topics = [{ name, topicId: 'AAAAAAAAAAAAAAAAAAAAAA' }]
    const request = { topics, topicNames: [], timeoutMs: 1 }
    this.#write(decideDeleteTopics(this.#view, request).records)
  }

  /** Produces with acks=all, or with acks=1 and no guarantee if the ISR is below the minimum. */
  #produce(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { topic, partition, key } = held
    const { leader, isr, replicas } = partition
    if (leader === -1 || !this.#machines[leader - 1]!.isUp) return
    if (this.image.brokers.get(leader)?.isFenced !== false) return
    const log = [...this.#log(key, leader), this.#nextRecord++]
    this.#setLog(key, leader, log)
    const { minInsyncReplicas } = new ClusterRules(this.image, this.#settings).of(topic.name)
    if (isr.length < Math.min(minInsyncReplicas, replicas.length)) return
    for (const id of isr) this.#setLog(key, id, log)
    this.#acknowledged.set(key, log)
  }

  /**
   * Simulates a write to a zombie leader, which does not know that it is fenced and can acknowledge
   * writes on its own.
   */
  #zombie(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { topic, partition, key } = held
    const { replicas, leaderEpoch } = partition
    const leader =
      this.#leaders.get(`${key}@${leaderEpoch}`) ?? this.#leaders.get(`${key}@${leaderEpoch - 1}`)
    if (leader === undefined || !replicas.includes(leader)) return
    const { minInsyncReplicas } = new ClusterRules(this.image, this.#settings).of(topic.name)
    const isAlone = partition.leader === -1 && partition.lastKnownElr[0] === leader
    const { eligibleLeaderReplicas, lastKnownElr } = partition
    // A replica that has since become suspect was also in the leader's ISR.
    const hadOthers = [...eligibleLeaderReplicas, ...lastKnownElr].some((id) => id !== leader)
    const isFenced = this.image.brokers.get(leader)?.isFenced !== false
    // Continue only if the zombie was the only ISR member and `min.insync.replicas` is 1.
    if (!isAlone || hadOthers || !isFenced || minInsyncReplicas > 1) return
    if (!partition.eligibleLeaderReplicas.includes(leader)) return
    const log = [...this.#log(key, leader), this.#nextRecord++]
    this.#setLog(key, leader, log)
    this.#acknowledged.set(key, log)
  }

  #catchUp(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { replicas } = held.partition
    this.#follow(held, replicas[this.#random.below(replicas.length)]!)
  }

  /** Catches a follower up with its leader and proposes it for the ISR. */
  #follow(held: Held, follower: number): void {
    const { partition, key } = held
    const { leader, isr } = partition
    if (leader === -1 || follower === leader || this.image.brokers.get(leader)?.isFenced !== false)
      return
    const { isUp, disks } = this.#machines[follower - 1]!
    if (!isUp || !disks.serves(key)) return
    this.#setLog(key, follower, this.#log(key, leader))
    if (!isr.includes(follower)) this.#propose(held, [...isr, follower])
  }

  #shrink(): void {
    const held = this.#anyPartition()
    if (held === undefined || held.partition.leader === -1) return
    const { leader, isr } = held.partition
    this.#propose(
      held,
      isr.filter((id) => id === leader || this.#random.below(2) === 0),
    )
  }

  #nonsense(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const some = [1, 2, 3, 4, 5].filter(() => this.#random.below(2) === 0)
    const from = 1 + this.#random.below(BROKERS)
    this.#propose(
      held,
      some.filter((id) => held.partition.isr.includes(id)),
      from,
    )
  }

  #propose({ topic, partition }: Held, isr: number[], from = partition.leader): void {
    const brokerEpoch = this.image.brokers.get(from)?.epoch ?? -1
    const proposal = {
      partitionIndex: partition.index,
      leaderEpoch: partition.leaderEpoch,
      partitionEpoch: partition.partitionEpoch,
      newIsr: isr,
      newIsrWithEpochs: [],
      leaderRecoveryState: 0,
    }
    const topics = [{ topicId: topic.id, partitions: [proposal] }]
    const request = { brokerId: from, brokerEpoch, topics }
    this.#write(decideAlterPartition(this.#view, request).records)
  }

  #elect(): void {
    const electionType = this.#random.below(2)
    const request = { electionType, topicPartitions: null, timeoutMs: 1 }
    this.#write(decideElectLeaders(this.#view, request).records)
  }

  #move(held = this.#anyPartition()): void {
    const shuffled = [1, 2, 3, 4, 5].sort(() => this.#random.below(3) - 1)
    this.#reassign(held, shuffled.slice(0, 1 + this.#random.below(3)))
  }

  #moveAgain(): void {
    const moving = this.#anyMoving()
    if (moving !== undefined) this.#move(moving)
  }

  #cancel(): void {
    this.#reassign(this.#anyMoving() ?? this.#anyPartition(), null)
  }

  #anyMoving(): Held | undefined {
    const moving = [...this.#partitions()].filter(
      ({ partition }) => partition.addingReplicas.length + partition.removingReplicas.length > 0,
    )
    return moving[this.#random.below(Math.max(moving.length, 1))]
  }

  #reassign(held: Held | undefined, replicas: number[] | null): void {
    if (held === undefined) return
    const partitions = [{ partitionIndex: held.partition.index, replicas }]
    const topics = [{ name: held.topic.name, partitions }]
    const request = { timeoutMs: 1, allowReplicationFactorChange: true, topics, ...NO_REBALANCE }
    this.#write(decideReassignments(this.#view, request).records)
  }

  #fail(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { topic, partition } = held
    const brokerId = partition.replicas[this.#random.below(partition.replicas.length)]!
    const report = {
      brokerId,
      brokerEpoch: this.image.brokers.get(brokerId)?.epoch ?? -1,
      topicId: topic.id,
      partitionIndex: partition.index,
      leaderEpoch: partition.leaderEpoch,
      isCorrupt: this.#random.below(2) !== 0,
      isDropping: false,
      isFull: false,
    }
    this.#write(decideFailedReplica(this.#view, report).records)
  }

  /** A follower reports, rightly or not, that its leader is missing records. */
  #object(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { replicas } = held.partition
    const brokerId = replicas[this.#random.below(replicas.length)]!
    this.#write(decideObjection(this.#view, this.#inEpoch(held, brokerId)).records)
  }

  /** A leader yields to a replica that has its whole log. */
  #giveWay(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const { partition, key } = held
    const { leader, replicas } = partition
    if (leader === -1) return
    const successorId = replicas[this.#random.below(replicas.length)]!
    const other = this.#log(key, successorId)
    if (!this.#log(key, leader).every((record, at) => other[at] === record)) return
    const isLacking = this.#random.below(2) === 0
    const request = { ...this.#inEpoch(held, leader), successorId, isLacking }
    this.#write(decideYield(this.#view, request).records)
  }

  #inEpoch({ topic, partition }: Held, brokerId: number) {
    const brokerEpoch = this.image.brokers.get(brokerId)?.epoch ?? -1
    const { index: partitionIndex, leaderEpoch } = partition
    return { brokerId, brokerEpoch, topicId: topic.id, partitionIndex, leaderEpoch }
  }

  #configure(): void {
    const held = this.#anyPartition()
    if (held === undefined) return
    const change =
      this.#random.below(3) === 0
        ? { name: 'unclean.leader.election.enable', value: String(this.#random.below(2) === 0) }
        : { name: 'min.insync.replicas', value: String(1 + this.#random.below(3)) }
    const configs = [{ ...change, configOperation: 0 }]
    const resources = [{ resourceType: 2, resourceName: held.topic.name, configs }]
    const request = { resources, validateOnly: false }
    this.#write(decideIncrementalConfigs(this.#view, request).records)
  }
}
