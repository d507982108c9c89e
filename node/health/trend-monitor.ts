/**
 * Every ten seconds, samples what this node is responsible for, which is the groups that it
 * coordinates, the partitions that it leads and its disks, and applies the rules for histories.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import { stackOf } from '../../base/errors.ts'
import { inBackground } from '../../base/slices.ts'
import type { World } from '../../base/world.ts'
import { storeConfigOf } from '../../kafka/config/object-store.ts'
import { isRunning, type NodeView } from '../node-view.ts'
import { EventLog } from '../timeline/event-log.ts'
import type { Finding } from './findings/finding.ts'
import { FINDING_KINDS, WARNING_KINDS } from './findings/finding.ts'
import { OpenFindings } from './findings/open-findings.ts'
import type { Guarded } from './findings/visibility.ts'
import type { AvailabilityFacts } from './rules/availability.ts'
import { availabilityFindings } from './rules/availability.ts'
import { clientStateNearLimit } from './rules/client-state.ts'
import { diskFilling } from './rules/disk-filling.ts'
import { groupFindings } from './rules/groups.ts'
import { hotPartitions } from './rules/hot-partition.ts'
import {
  backupFailed,
  backupOverdue,
  certificateExpiry,
  clockOff,
  connectionsNearLimit,
  failingHandshakes,
  isrFlapping,
  leaderLacksRecords,
  leaderWithoutClients,
  nodeCrashing,
  settingsDiffer,
  shareStateWritesFailing,
} from './rules/node-state.ts'
import { queueFindings } from './rules/queues.ts'
import { rejectedRequests, unmatchableRejections } from './rules/rejected-requests.ts'
import { loadCrashes } from './samples/crashes.ts'
import { DiskSamples } from './samples/disks.ts'
import { GroupSamples } from './samples/groups.ts'
import { IsrDepartures } from './samples/metadata.ts'
import { QueueSamples } from './samples/queues.ts'
import { MINUTE_MS, SAMPLE_MS, Series } from './samples/series.ts'
import { TrafficComparison } from './samples/traffic.ts'

export const HEALTH_KINDS: readonly string[] = [...FINDING_KINDS, ...WARNING_KINDS]

/** The active controller reports these kinds for the whole cluster. */
const CONTROLLER_KINDS = ['backup-failed', 'backup-overdue', 'isr-flapping']

type SampledWorld = Pick<World, 'disk' | 'logger' | 'certificateEndsMs' | 'tlsFailures'>

export class TrendMonitor {
  readonly groups: GroupSamples
  readonly queues: QueueSamples
  readonly events: EventLog
  readonly #traffic: TrafficComparison
  readonly #disks: DiskSamples
  readonly #crashesMs: Promise<number[]>
  readonly #findings = new OpenFindings()
  readonly #node: NodeView
  readonly #clock: Clock
  readonly #world: SampledWorld
  readonly #departures: IsrDepartures
  readonly #tlsFailures = new Series(MINUTE_MS)
  readonly #objections = new Series(10 * MINUTE_MS)
  readonly #shareFailures = new Series(2 * MINUTE_MS)
  readonly #backupAges = new Series(MINUTE_MS)
  readonly #unsubscribe: () => void
  readonly #startedMs: number
  /** The value of `expected.rejections` that has been checked. */
  #expected = ''
  #timer: Timer | undefined
  #isClosed = false

  constructor(node: NodeView, world: SampledWorld) {
    // With cluster time, the events of different nodes are in order despite a wrong local clock.
    const clock = node.member.mesh.time.asClock()
    this.#node = node
    this.#clock = clock
    this.#world = world
    this.#startedMs = clock.monotonicMs()
    this.events = new EventLog(node, clock)
    this.groups = new GroupSamples(node, clock, this.events, groupFindings)
    this.#traffic = new TrafficComparison(node, clock, () => this.groups.consumedTopics())
    this.queues = new QueueSamples(node)
    this.#departures = new IsrDepartures(node.quorum.image)
    this.#unsubscribe = node.quorum.onApplied((image, delta) =>
      this.#departures.apply(image, delta, clock.monotonicMs()),
    )
    this.#disks = new DiskSamples(node)
    this.#crashesMs = loadCrashes(node, world.disk, clock.nowMs())
    this.#timer = clock.after(0, () => void this.#tick(Math.floor(this.#startedMs)))
  }

  /** How long this node has been sampling. */
  get historyMs(): number {
    return this.#clock.monotonicMs() - this.#startedMs
  }

  /** The findings of the rules. Health findings are left out, because they are read afresh. */
  findings(): Guarded<Finding>[] {
    if (!this.#isController) this.#findings.handOver(CONTROLLER_KINDS)
    const sampled = this.#findings.list().filter(({ kind }) => !HEALTH_KINDS.includes(kind))
    // A failed backup is in the metadata, so a new controller need not wait for its first sample.
    const { durationMs = 0 } = sampled.find(({ kind }) => kind === 'backup-failed') ?? {}
    return [
      ...sampled.filter(({ kind }) => kind !== 'backup-failed'),
      ...this.#backupFailures().map((one) => ({ ...one, durationMs })),
    ]
  }

  /** Without a store, no later backup could clear the failure. */
  #backupFailures(): Guarded<Finding>[] {
    const { settings, quorum } = this.#node
    if (!this.#isController || !storeConfigOf(settings)) return []
    return [...backupFailed(settings.nodeId, quorum.image)]
  }

  /** The findings for this node's metrics. The controller adds those that the metadata shows. */
  exported(): Finding[] {
    const sampled = this.#findings.current()
    return this.#isController
      ? [...availabilityFindings(this.availability([])), ...sampled]
      : sampled
  }

  availability(unreachableNodes: readonly number[]): AvailabilityFacts {
    return {
      counts: this.#node.health.counts,
      unreachableNodes,
      isRunning: (id) => isRunning(this.#node, id),
      fencedForMs: (id) => this.events.fencedForMs(id),
    }
  }

  get #isController(): boolean {
    return this.#node.quorum.leaderId === this.#node.settings.nodeId
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#unsubscribe()
    this.events.close()
  }

  /** Samples are stamped with the time at which they were due, so that windows line up. */
  async #tick(dueMs: number): Promise<void> {
    if (this.#node.state === 'stopped') return this.close()
    const atMs = dueMs + SAMPLE_MS * Math.floor(Math.max(0, this.#lateMs(dueMs)) / SAMPLE_MS)
    try {
      await this.#sample(atMs)
    } catch (error) {
      // Diagnosis must never take down the node that it observes.
      this.#world.logger.error('Failed to take a diagnostic sample', {
        event: 'diagnosis.sample_failed',
        error: stackOf(error),
      })
    }
    if (this.#isClosed) return
    const nextMs = atMs + SAMPLE_MS
    const delayMs = Math.max(0, -this.#lateMs(nextMs))
    this.#timer = this.#clock.after(delayMs, () => void this.#tick(nextMs))
  }

  #lateMs(dueMs: number): number {
    return this.#clock.monotonicMs() - dueMs
  }

  async #sample(atMs: number): Promise<void> {
    const { settings, health, quorum } = this.#node
    const { nodeId } = settings
    const queues = await inBackground(this.#clock, this.queues.sample(atMs))
    const disks = await inBackground(this.#clock, this.#disks.sample(atMs))
    await health.refresh()
    const local = [
      ...health.findings(),
      ...queueFindings(nodeId, queues),
      ...this.#localFindings(atMs),
    ]
    const [traffic] = await Promise.all([this.#traffic.sample(atMs), this.groups.sample(atMs)])
    const inflows = traffic.nodes.flatMap((one) => one.inflows)
    const hot = [...Map.groupBy(inflows, ({ topic }) => topic)].flatMap(([topic, some]) =>
      hotPartitions(some, quorum.image.topics.get(topic)?.partitions.length ?? 0),
    )
    const all = [
      ...local,
      ...nodeCrashing(nodeId, await this.#crashesMs, this.#clock.nowMs()),
      ...(health.isOutdated ? [] : leaderWithoutClients(nodeId, traffic)),
      ...hot.filter(({ subject }) => subject.node === nodeId),
      ...disks.flatMap(diskFilling),
      ...this.groups.findings(),
    ]
    if (!this.#isController) this.#findings.handOver(CONTROLLER_KINDS)
    this.events.addFindings(this.#findings.update(all, atMs))
  }

  #expectRejections(list: string): void {
    this.#node.server.probe.rejections.expect(list)
    for (const entry of list === this.#expected ? [] : unmatchableRejections(list)) {
      this.#world.logger.warn('An entry of expected.rejections can match nothing', {
        event: 'config.rejection_unmatchable',
        entry,
        remedy: 'write CLIENT:CAUSE or CLIENT:CAUSE:TOPIC, as the finding shows it',
      })
    }
    this.#expected = list
  }

  *#localFindings(atMs: number): Generator<Guarded<Finding>> {
    const { settings, server, member } = this.#node
    const { nodeId } = settings
    const nowMs = this.#clock.nowMs()
    this.#expectRejections(member.settings().text('expected.rejections'))
    yield* rejectedRequests(nodeId, server.probe.rejections, this.#clock.monotonicMs())
    yield* connectionsNearLimit(nodeId, server.counts.usage())
    const { clientState } = this.#node
    yield* clientStateNearLimit(nodeId, clientState.usage(), clientState.mainSource)
    yield* certificateExpiry(nodeId, this.#world.certificateEndsMs?.(), nowMs)
    yield* clockOff(nodeId, member.mesh.time.aheadMs)
    yield* settingsDiffer(nodeId, member.disagreements)
    const { replicationProbe, coordinators, backups } = this.#node
    this.#objections.add(atMs, replicationProbe.objections)
    yield* leaderLacksRecords(nodeId, this.#objections)
    this.#shareFailures.add(atMs, coordinators.shares.fetches.partitions.probe.stateWritesFailed)
    yield* shareStateWritesFailing(nodeId, this.#shareFailures)
    this.#backupAges.add(atMs, (backups?.ageMs ?? Infinity) / (backups?.intervalMs ?? Number.NaN))
    yield* backupOverdue(nodeId, this.#backupAges)
    yield* this.#backupFailures()
    // Every node keeps this history, so that it survives a change of the controller.
    const flapping = this.#departures.frequent(atMs)
    if (this.#isController) yield* flapping.map(isrFlapping)
    const { tlsFailures } = this.#world
    if (tlsFailures === undefined) return
    this.#tlsFailures.add(atMs, tlsFailures.count)
    yield* failingHandshakes(nodeId, this.#tlsFailures, tlsFailures)
  }
}
