/** A test controller on an in-memory quorum, with brokers that register and send heartbeats. */
import { assert } from '../../../base/assert.ts'
import { type Logger, SILENT } from '../../../base/logger.ts'
import type { Vault } from '../../../base/security/vault.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import type { BrokerHeartbeatRequest } from '../../../base/wire/messages/63-broker-heartbeat.ts'
import { createTopics } from '../../api/19-create-topics.ts'
import { alterPartition } from '../../api/56-alter-partition.ts'
import { brokerRegistration } from '../../api/62-broker-registration.ts'
import { loadSettings } from '../../config/load.ts'
import type { Settings } from '../../config/settings.ts'
import type { AuthorizerPort } from '../../control.ts'
import { type Registration, registrationRequest } from '../brokers/broker-registrations.ts'
import { Controller, type ControllerDeps } from '../controller/controller.ts'
import type { PartitionImage } from '../image/image.ts'
import type { AskLogEnds } from '../partitions/recovered-partitions.ts'
import { MemoryQuorum } from './memory-quorum.ts'
import { idOf } from './records.ts'

const BEAT_MS = 200

interface FixtureBroker {
  epoch: number
  lives: number
  progress: number
  /** If false, the broker sends no heartbeats. */
  isBeating: boolean
  wantsShutdown: boolean
  mayShutDown: boolean
  registration: Registration
}

export interface FixtureOptions {
  readonly seed?: number
  /** Number of brokers to register and unfence at the start, with IDs from 1. */
  readonly brokers?: number
  readonly flags?: Record<string, string>
  readonly ignoresCase?: boolean
  readonly askLogEnds?: AskLogEnds
  readonly logger?: Logger
  readonly authorizer?: AuthorizerPort
  readonly vault?: () => Vault
  readonly migrate?: ControllerDeps['migrate']
}

export class ControllerFixture {
  readonly scheduler = new Scheduler()
  readonly random: SimRandom
  readonly quorum: MemoryQuorum
  readonly controller: Controller
  readonly settings: Settings
  readonly brokers = new Map<number, FixtureBroker>()
  /** Brokers that the controller currently cannot reach. */
  readonly cutOff = new Set<number>()
  readonly #vault: (() => Vault) | undefined

  constructor(options: FixtureOptions = {}) {
    this.#vault = options.vault
    this.random = new SimRandom(options.seed ?? 11)
    const clock = new SimClock(this.scheduler)
    const flags = { 'node.id': '1', 'min.insync.replicas': '1', ...options.flags }
    this.settings = loadSettings({ flags })
    this.quorum = new MemoryQuorum({ nodeId: 1, clock })
    this.controller = new Controller({
      nodeId: 1,
      quorum: this.quorum,
      clock,
      random: this.random,
      logger: options.logger ?? SILENT,
      settings: () => this.settings,
      clusterId: 'the-cluster',
      ignoresCase: options.ignoresCase ?? false,
      runningAs: (id) => {
        return this.cutOff.has(id) ? undefined : this.image.brokers.get(id)?.incarnationId
      },
      authorizer: options.authorizer,
      vault: options.vault,
      ...(options.migrate && { migrate: options.migrate }),
      ...(options.askLogEnds && { askLogEnds: options.askLogEnds }),
    })
  }

  static async start(options: FixtureOptions = {}): Promise<ControllerFixture> {
    const fixture = new ControllerFixture(options)
    fixture.controller.start()
    fixture.quorum.lead()
    for (let id = 1; id <= (options.brokers ?? 1); id++) await fixture.join(id)
    return fixture
  }

  get image() {
    return this.quorum.image
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  /** Waits until all pending decisions are applied. */
  async settle(): Promise<void> {
    await this.scheduler.runFor(50)
  }

  registration(id: number, more: Partial<Registration> = {}): Registration {
    const lives = this.brokers.get(id)?.lives ?? 0
    return {
      nodeId: id,
      clusterId: 'the-cluster',
      incarnationId: idOf(10_000 + id * 100 + lives),
      rack: null,
      endpoints: [{ name: 'PLAINTEXT', host: 'localhost', port: 9092 + id }],
      directoryIds: [idOf(100 + id)],
      keyIds: this.#vault?.().keyIds,
      ...more,
    }
  }

  /** Registers a new process of the broker and returns the error code. */
  async register(id: number, more: Partial<Registration> = {}): Promise<number> {
    const before = this.brokers.get(id)
    const lives = (before?.lives ?? 0) + 1
    const registration = this.registration(id, more)
    const request = registrationRequest(registration)
    const result = await this.complete(this.controller.ask(brokerRegistration, request))
    if (result.errorCode !== 0) return result.errorCode
    this.brokers.set(id, {
      epoch: result.brokerEpoch ?? -1,
      lives,
      progress: 0,
      isBeating: false,
      wantsShutdown: false,
      mayShutDown: false,
      registration,
    })
    return 0
  }

  /** Registers and unfences a broker, and starts its heartbeats. */
  async join(id: number, more: Partial<Registration> = {}): Promise<void> {
    const error = await this.register(id, more)
    assert(error === 0, `broker ${id} registers (error ${error})`)
    await this.unfence(id)
  }

  async unfence(id: number): Promise<void> {
    await this.beat(id)
    await this.settle()
    const broker = this.broker(id)
    if (broker.isBeating) return
    broker.isBeating = true
    this.#beatOn(id, broker)
  }

  broker(id: number): FixtureBroker {
    const broker = this.brokers.get(id)
    assert(broker !== undefined, `broker ${id} has registered`)
    return broker
  }

  async beat(id: number, more: Partial<BrokerHeartbeatRequest> = {}) {
    return this.complete(this.#heartbeat(id, this.broker(id), more))
  }

  #heartbeat(id: number, broker: FixtureBroker, more: Partial<BrokerHeartbeatRequest> = {}) {
    const request = {
      brokerId: id,
      brokerEpoch: broker.epoch,
      currentMetadataOffset: this.image.offset,
      wantFence: false,
      wantShutDown: broker.wantsShutdown,
      offlineLogDirs: [],
      cordonedLogDirs: null,
      ...more,
    }
    return this.controller.heartbeat(request, ++broker.progress)
  }

  #beatOn(id: number, broker: FixtureBroker): void {
    this.scheduler.after(BEAT_MS * 1000, 'beat', () => {
      if (!broker.isBeating || this.brokers.get(id) !== broker) return
      this.#heartbeat(id, broker).then(
        ({ shouldShutDown }) => {
          if (!shouldShutDown || !broker.wantsShutdown) return
          broker.mayShutDown = true
          broker.isBeating = false
        },
        () => undefined,
      )
      this.#beatOn(id, broker)
    })
  }

  /** Simulates a hung process or a network partition. */
  silence(id: number): void {
    this.broker(id).isBeating = false
  }

  /** Simulates a killed process whose port refuses connections. */
  async kill(id: number): Promise<void> {
    this.silence(id)
    this.controller.nodeIsDead(id)
    await this.settle()
  }

  async create(name: string, ...assignments: number[][]): Promise<void> {
    await this.createWith(name, {}, ...assignments)
  }

  async createWith(
    name: string,
    configs: Record<string, string>,
    ...assignments: number[][]
  ): Promise<void> {
    const topic = {
      name,
      numPartitions: -1,
      replicationFactor: -1,
      assignments: assignments.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds })),
      configs: Object.entries(configs).map(([key, value]) => ({ name: key, value })),
    }
    const request = { topics: [topic], timeoutMs: 1000, validateOnly: false }
    const result = await this.complete(this.controller.ask(createTopics, request))
    const [made] = result.topics
    assert(made?.errorCode === 0, `${name} is made (${made?.errorMessage})`)
  }

  partition(name: string, index = 0): PartitionImage {
    const partition = this.image.topics.get(name)?.partitions[index]
    assert(partition !== undefined, `${name}-${index} is there`)
    return partition
  }

  /** Sends AlterPartition from the partition's leader and returns the partition's response. */
  async alterIsr(
    name: string,
    isr: readonly number[],
    more: { index?: number; leaderEpoch?: number; partitionEpoch?: number; from?: number } = {},
  ) {
    const partition = this.partition(name, more.index ?? 0)
    const from = more.from ?? partition.leader
    const result = await this.complete(
      this.controller.ask(alterPartition, {
        brokerId: from,
        brokerEpoch: this.image.brokers.get(from)?.epoch ?? -1,
        topics: [
          {
            topicId: this.image.topics.get(name)!.id,
            partitions: [
              {
                partitionIndex: partition.index,
                leaderEpoch: more.leaderEpoch ?? partition.leaderEpoch,
                partitionEpoch: more.partitionEpoch ?? partition.partitionEpoch,
                newIsr: [],
                newIsrWithEpochs: isr.map((brokerId) => ({
                  brokerId,
                  brokerEpoch: this.image.brokers.get(brokerId)?.epoch ?? -1,
                })),
                leaderRecoveryState: 0,
              },
            ],
          },
        ],
      }),
    )
    assert(result.errorCode === 0, `the request is taken (error ${result.errorCode})`)
    return result.topics[0]!.partitions[0]!
  }
}
