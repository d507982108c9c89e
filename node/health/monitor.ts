/**
 * Computes the health findings of this node. The monitor only reads state, once per second and for
 * each report, so it adds nothing to the path of a record.
 */

import type { Clock } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { Demotions } from '../../kafka/metadata/image/demoted-nodes.ts'
import type { RaftQuorum } from '../../kafka/metadata/quorum/raft-quorum.ts'
import type { ConnectionCounts } from '../../kafka/server/connection-limits.ts'
import type { LogStore } from '../../storage/log/store/store.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Coordinators } from '../coordination/coordinators.ts'
import { internalReplicasOf } from '../coordination/internal-replicas.ts'
import type { NodeMirror } from '../mirror/node-mirror.ts'
import type { Partitions } from '../replicas/partitions.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import {
  type Finding,
  findingOfWarning,
  type HealthReport,
  type Symptom,
  Symptoms,
  type Warning,
} from './findings/finding.ts'
import type { Guarded } from './findings/visibility.ts'
import { describeFailure, linkSymptoms, type ReportedLink, reportedLinks } from './rules/links.ts'
import { mirrorSymptoms, mirrorWarnings } from './rules/mirror.ts'
import { PlacementReview } from './rules/placement.ts'
import { replicaSymptoms, STALL_MS } from './rules/replicas.ts'
import { reportedDemotions, slowNodeSymptoms } from './rules/slow-nodes.ts'
import { TierHealth } from './rules/tier.ts'
import { LostRecords } from './samples/lost-records.ts'
import { OpenTransactions } from './samples/open-transactions.ts'
import { Shortages } from './samples/shortages.ts'

/**
 * How long a follower's metadata log may stall before it is reported. The limit allows for
 * installing a snapshot, during which the offset does not advance.
 */
const FOLLOWER_STALL_MS = 15_000
/** A larger cluster is scanned less often than once per second. A report always scans. */
const PARTITIONS_PER_SECOND = 1000
/** Less than `STALL_MS`, so that a stall must be seen three times. */
const SCAN_SECONDS_MAX = 4

export interface HealthMonitorDeps {
  readonly clock: Clock
  readonly disk: Disk
  readonly settings: Settings
  readonly store: LogStore
  readonly partitions: Partitions
  readonly coordinators: Coordinators
  readonly member: ClusterMember
  readonly tier: NodeTier | undefined
  readonly mirror: Pick<NodeMirror, 'copies'>
  connections(): ConnectionCounts
}

export class HealthMonitor {
  readonly openTransactions: OpenTransactions
  readonly tier: TierHealth
  readonly #deps: HealthMonitorDeps
  readonly #symptoms = new Symptoms()
  #secondsSinceScan = 0
  readonly #shortages: Shortages
  readonly #placement: PlacementReview
  readonly #lost: LostRecords

  constructor(deps: HealthMonitorDeps) {
    const { clock, disk, settings, store, partitions, coordinators, member } = deps
    this.#deps = deps
    const directories = [...new Set([...settings.logDirectories, settings.metadataDirectory])]
    const { nodeId } = settings
    this.#shortages = new Shortages({
      nodeId,
      clock,
      disk,
      directories,
      probe: store.probe,
      isRejectingClients: () => deps.connections().isOutOfDescriptors,
      topClient: () => deps.connections().usage().top.address,
    })
    this.#lost = new LostRecords({
      nodeId,
      clock,
      disk,
      directories: settings.logDirectories,
      losses: [partitions.incomplete, member.controller.elections.unclean],
    })
    this.tier = new TierHealth({
      nodeId,
      clock,
      tier: deps.tier,
      appendedBytes: () => store.probe.appendedBytes,
      freeBytes: () => this.#shortages.freeBytes,
    })
    this.#placement = new PlacementReview({
      nodeId,
      clock,
      quorum: member.quorum,
      context: () => ({
        image: member.quorum.image,
        settings: member.settings(),
        internalReplicas: (topic) => internalReplicasOf(settings, topic),
      }),
    })
    this.openTransactions = new OpenTransactions({
      self: member.self,
      clock: member.mesh.time.asClock(),
      coordinator: coordinators.transactions,
      maxTimeoutMs: settings.number('transaction.max.timeout.ms'),
      image: () => partitions.image,
      peer: (id) => member.mesh.peer(id),
    })
  }

  /** Called once per second. A stall is only visible by comparing one sample with the next. */
  sample(): void {
    this.#shortages.sample()
    void this.#lost.save()
    const { clock, partitions } = this.#deps
    const seconds = Math.min(
      partitions.image.partitionCount / PARTITIONS_PER_SECOND,
      SCAN_SECONDS_MAX,
    )
    if (++this.#secondsSinceScan >= seconds) {
      this.#secondsSinceScan = 0
      this.#symptoms.update(this.#observe(), clock.monotonicMs())
    }
    this.openTransactions.investigate()
    this.#placement.warnings()
  }

  /** Only the active controller reports the warnings about placement. */
  warnings(): readonly Warning[] {
    const mirror = mirrorWarnings(this.#deps.settings.nodeId, this.#deps.mirror.copies)
    return [...this.#lost.warnings(), ...this.#placement.warnings(), ...mirror]
  }

  /** The findings of `report`, followed by the warnings. */
  findings(): Guarded<Finding>[] {
    const findings = this.report().findings.map(({ offsets: _, ...finding }) => finding)
    return [...findings, ...this.warnings().map(findingOfWarning)]
  }

  /** Empty unless this node is the one that reports slow nodes. */
  demotions(): Demotions {
    return reportedDemotions(this.#deps.member.quorum.image, this.#deps.settings)
  }

  /**
   * Whether other nodes may have taken over the partitions that this node's metadata gives it. The
   * failed link or the demotion is then the finding, and the partitions are not.
   */
  get isOutdated(): boolean {
    const { mesh, session } = this.#deps.member
    if (mesh.contact() === 'cut-off') return true
    return session.isDemoted && session.lease.untilMs <= this.#deps.clock.monotonicMs()
  }

  failedLinks(): ReportedLink[] {
    const { settings, member } = this.#deps
    return reportedLinks(settings.nodeId, member.quorum.image, member.mesh)
  }

  report(): HealthReport {
    const { clock, settings } = this.#deps
    const nowMs = clock.monotonicMs()
    this.#shortages.checkDescriptors()
    this.#symptoms.update(this.#observe(), nowMs)
    return this.#symptoms.report(settings.nodeId, nowMs)
  }

  *#observe(): Generator<Symptom> {
    const { settings, store, partitions, coordinators, member } = this.#deps
    const { nodeId } = settings
    yield* this.#shortages.symptoms()
    yield* metadataSymptoms(nodeId, member)
    yield* linkSymptoms(this.failedLinks(), member.quorum.image)
    yield* slowNodeSymptoms(this.demotions())
    const { isOutdated } = this
    yield* replicaSymptoms({ nodeId, store, partitions, coordinators, isOutdated })
    const all = [...partitions.all()]
    const open = all.filter((one) => one.isLeader && !isOutdated && !one.tier.rejectsClients)
    yield* this.openTransactions.symptoms(open)
    yield* this.tier.symptoms(all)
    yield* mirrorSymptoms(this.#deps.mirror.copies)
  }
}

function* metadataSymptoms(nodeId: number, { quorum, mesh }: ClusterMember): Generator<Symptom> {
  const { leaderId, highWatermark, nextOffset } = quorum
  const stalled = { kind: 'metadata-log-stalled', position: highWatermark } as const
  const own = { ...stalled, resource: { node: nodeId }, graceMs: STALL_MS }
  if (leaderId < 0) {
    yield {
      ...own,
      explain: () => ({
        evidence: [
          'The node does not know of an active controller; ' +
            `its metadata ends at offset ${highWatermark}.`,
          ...mesh.peers.reports.ownFailures().map(describeFailure),
        ].join(' '),
        action: 'Check that this node can reach the voters, and start them if most are stopped.',
      }),
    }
  } else if (nextOffset > highWatermark) {
    yield {
      ...own,
      explain: () => ({
        evidence:
          `The metadata log ends at offset ${nextOffset}, but is committed and applied only up ` +
          `to ${highWatermark}.`,
        action:
          'Run `odradek cluster quorum`, and check the disks and logs of the voters that lag.',
      }),
    }
  }
  if (leaderId !== nodeId) return
  // The leader checks its followers, because a follower that receives heartbeats but no entries
  // cannot tell that it is behind.
  for (const [id, endOffset] of followerOffsets(quorum)) {
    const isServing = quorum.image.brokers.get(id)?.isFenced === false
    if (id === nodeId || !isServing || endOffset < 0 || endOffset >= highWatermark) continue
    yield {
      ...stalled,
      resource: { node: id },
      graceMs: FOLLOWER_STALL_MS,
      position: endOffset,
      explain: () => ({
        evidence:
          `Node ${id} serves clients, but its metadata log stays at offset ${endOffset} while ` +
          `${highWatermark} is committed.`,
        action: `Check the metadata disk and the log of node ${id}.`,
      }),
    }
  }
}

/**
 * Returns each node's metadata log end offset. A node whose disk was replaced is listed once per
 * directory ID, and its highest offset is the current one.
 */
function followerOffsets(quorum: RaftQuorum): Map<number, number> {
  const { voters, observers } = quorum.describe()
  const offsets = new Map<number, number>()
  for (const { nodeId, logEndOffset } of [...voters, ...observers]) {
    offsets.set(nodeId, Math.max(logEndOffset, offsets.get(nodeId) ?? -1))
  }
  return offsets
}
