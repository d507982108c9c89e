/**
 * The health of this node. Once per second and before each report, the monitor takes the samples of
 * the present state and applies their rules. It only reads state, so it adds nothing to the path of
 * a record. The trend monitor adds the findings that need a history.
 */

import { type Clock, unlessLate } from '../../base/clock.ts'
import type { Disk, DiskSpace } from '../../base/disk.ts'
import { finish, inBackground, type Steps } from '../../base/slices.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { Demotions } from '../../kafka/metadata/image/demoted-nodes.ts'
import { EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import type { ConnectionCounts } from '../../kafka/server/connection-limits.ts'
import type { LogStore } from '../../storage/log/store/store.ts'
import type { ClusterMember } from '../cluster-member.ts'
import type { Coordinators } from '../coordination/coordinators.ts'
import { internalReplicasOf } from '../coordination/internal-replicas.ts'
import type { NodeMirror } from '../mirror/node-mirror.ts'
import type { Partitions } from '../replicas/partitions.ts'
import type { NodeTier } from '../tier/node-tier.ts'
import { type Finding, findingOfWarning, type HealthReport, Symptoms } from './findings/finding.ts'
import type { Guarded } from './findings/visibility.ts'
import { linkSymptoms, type ReportedLink, reportedLinks } from './rules/links.ts'
import { lostRecordWarnings } from './rules/lost-records.ts'
import { metadataSymptoms } from './rules/metadata-log.ts'
import { mirrorSymptoms, mirrorWarnings } from './rules/mirror.ts'
import { descriptorSymptoms, diskSymptoms } from './rules/node-state.ts'
import type { PlacementFacts } from './rules/placement.ts'
import { placementWarnings } from './rules/placement.ts'
import { missingCoordinators, replicaSymptoms, stuckOffsetSymptom } from './rules/replicas.ts'
import { reportedDemotions, slowNodeSymptoms } from './rules/slow-nodes.ts'
import { TierHealth } from './rules/tier.ts'
import { LostRecords } from './samples/lost-records.ts'
import { countPartitions, type PartitionCounts } from './samples/metadata.ts'
import { OpenTransactions } from './samples/open-transactions.ts'
import { PlacementReview, reviewerOf } from './samples/placement.ts'
import { Shortages } from './samples/shortages.ts'
import type { TrendMonitor } from './trend-monitor.ts'
import { isClusterWarning } from './verdict.ts'

/** A larger cluster is scanned less often than once per second. `refresh` always scans. */
const PARTITIONS_PER_SECOND = 1000
/** Less than `STALL_MS`, so that a stall must be seen three times. */
const SCAN_SECONDS_MAX = 4
/** A report does not wait longer for the listing of a slow disk. */
const LISTING_MS = 250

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
  /** The space of the log directories and of the metadata directory, where it is known. */
  readonly spaces: ReadonlyMap<string, DiskSpace>
  /** Set while the node serves the HTTP API's queries. */
  trends: TrendMonitor | undefined
  /** The states of the partitions at the last `refresh`. */
  counts: PartitionCounts
  readonly #deps: HealthMonitorDeps
  readonly #directories: readonly string[]
  readonly #symptoms = new Symptoms()
  #secondsSinceScan = 0
  #refreshing: Promise<void> | undefined
  readonly #shortages: Shortages
  readonly #placement: PlacementReview
  readonly #lost: LostRecords

  constructor(deps: HealthMonitorDeps) {
    const { clock, disk, settings, store, partitions, coordinators, member } = deps
    this.#deps = deps
    this.counts = finish(countPartitions(EMPTY_IMAGE, settings))
    this.#directories = [...new Set([...settings.logDirectories, settings.metadataDirectory])]
    this.#shortages = new Shortages({
      clock,
      disk,
      directories: this.#directories,
      probe: store.probe,
      isRejectingClients: () => deps.connections().isOutOfDescriptors,
    })
    this.spaces = this.#shortages.spaces
    this.#lost = new LostRecords({
      clock,
      disk,
      directories: settings.logDirectories,
      losses: [partitions.incomplete, member.controller.elections.unclean],
    })
    this.tier = new TierHealth({
      nodeId: settings.nodeId,
      clock,
      tier: deps.tier,
      appendedBytes: () => store.probe.appendedBytes,
      freeBytes: () => this.#shortages.freeBytes,
    })
    this.#placement = new PlacementReview(clock)
    this.openTransactions = new OpenTransactions({
      self: member.self,
      clock: member.mesh.time.asClock(),
      coordinator: coordinators.transactions,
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
      void inBackground(clock, this.scan())
    }
    this.openTransactions.investigate()
    this.#review()
  }

  /** Takes the samples that `report`, `findings` and `warnings` present. Callers share a scan. */
  refresh(): Promise<void> {
    this.#refreshing ??= this.#refresh().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #refresh(): Promise<void> {
    const { clock, settings, partitions } = this.#deps
    this.#shortages.checkDescriptors()
    await unlessLate(clock, LISTING_MS, this.#lost.listFolders())
    this.#review()
    this.counts = await inBackground(clock, countPartitions(partitions.image, settings))
    await inBackground(clock, this.scan())
  }

  /** The findings of the present state: those of `report`, followed by the warnings. */
  findings(): Guarded<Finding>[] {
    const findings = this.report().findings.map(({ offsets: _, ...finding }) => finding)
    return [...findings, ...this.#warnings()]
  }

  /** The findings about the cluster that are not in `report`, including those of the trends. */
  warnings(): Guarded<Finding>[] {
    const sampled = (this.trends?.findings() ?? []).filter(isClusterWarning)
    // Commands print no titles, which are what names the node.
    const titled = sampled.map((one) => ({ ...one, evidence: `${one.title}. ${one.evidence}` }))
    return [...this.#warnings(), ...titled]
  }

  #warnings(): Guarded<Finding>[] {
    const { settings, mirror } = this.#deps
    const placement = this.#review()
    return [
      ...lostRecordWarnings(settings.nodeId, this.#lost),
      ...(placement === undefined ? [] : placementWarnings(placement)),
      ...mirrorWarnings(settings.nodeId, mirror.copies),
    ].map(findingOfWarning)
  }

  #review(): PlacementFacts | undefined {
    const { settings, member } = this.#deps
    const { image, leaderId, voters } = member.quorum
    const internalReplicas = (topic: string) => internalReplicasOf(settings, topic)
    const context = { image, settings: member.settings(), internalReplicas }
    const isReviewer = reviewerOf(context, leaderId) === settings.nodeId
    void this.#placement.sample(context, isReviewer)
    if (!isReviewer) return undefined
    return {
      context,
      fragile: this.counts.fragile,
      plan: this.#placement.plan,
      voterIds: voters.map((one) => one.nodeId),
    }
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
    return this.#symptoms.report(settings.nodeId, clock.monotonicMs())
  }

  /** Updates the symptoms that `report` presents. */
  *scan(): Steps<void> {
    const { clock, settings, store, partitions, coordinators, member, mirror } = this.#deps
    const { nodeId } = settings
    const { isOutdated } = this
    const sources = { nodeId, store, partitions, coordinators, isOutdated }
    const ofReplicas = yield* replicaSymptoms(sources)
    const blocked = yield* this.openTransactions.sample(isOutdated ? [] : partitions.all())
    const ofTier = yield* this.tier.symptoms(partitions.all())
    const topAddress = () => this.#deps.connections().usage().top.address
    const timeoutMs = settings.number('transaction.max.timeout.ms')
    const symptoms = [
      ...descriptorSymptoms(nodeId, this.#shortages, topAddress),
      ...diskSymptoms(this.#shortages, this.#directories),
      ...metadataSymptoms(nodeId, member),
      ...linkSymptoms(this.failedLinks(), member.quorum.image),
      ...slowNodeSymptoms(this.demotions()),
      ...ofReplicas,
      ...missingCoordinators(coordinators.topics),
      ...Array.from(blocked, (one) => stuckOffsetSymptom(one, timeoutMs)),
      ...ofTier,
      ...mirrorSymptoms(mirror.copies),
    ]
    this.#symptoms.update(symptoms, clock.monotonicMs())
  }
}
