/** Collects what the controller knows about the nodes, for fencing.ts and demotion.ts to judge. */
import type { Clock } from '../../../base/clock.ts'
import { NEWCOMER_MS, REPORT_AGE_MS, SILENCE_MS } from '../../../base/timings.ts'
import type { Settings } from '../../config/settings.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataQuorum } from '../quorum/quorum.ts'
import type { LinkGraph } from './connectivity.ts'
import { grantableLeaseMs } from './lease-lengths.ts'
import { Liveness } from './liveness.ts'
import { commonStallMs, type NodeDelays } from './slowness.ts'

export interface Observations {
  readonly controllerId: number
  readonly nowMs: number
  readonly image: MetadataImage
  readonly settings: Settings
  /** The voters, beginning with the one that has the longest metadata log. */
  voters(): readonly number[]
  readonly liveness: Liveness
  readonly links: LinkGraph
  /** The recent measurements, by node ID. */
  readonly reports: ReadonlyMap<number, NodeDelays>
  /** The brokers that have only just registered. */
  readonly newcomers: readonly number[]
  /** The brokers whose process has exited, or that have reported nothing for a long time. */
  readonly gone: readonly number[]
  /** The incarnation ID of the process that responds at each broker's address, if one does. */
  readonly processes: ReadonlyMap<number, string | undefined>
}

export interface ObserverDeps {
  readonly nodeId: number
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly quorum: Pick<MetadataQuorum, 'image' | 'voters'>
  settings(): Settings
  links?(): LinkGraph
  ownDelays?(): NodeDelays | undefined
  /** See `Observations.processes`. By default, every registered process responds. */
  runningAs?(nodeId: number): string | undefined
  /** For how many milliseconds the previous controller has been silent, by its node ID. */
  silentFor?(): ReadonlyMap<number, number>
}

interface Registration {
  readonly epoch: number
  readonly seenAtMs: number
  report?: { readonly delays: NodeDelays; readonly atMs: number } | undefined
}

export class Observer {
  readonly liveness: Liveness
  readonly sessionTimeoutMs: number
  readonly #deps: ObserverDeps
  readonly #registrations = new Map<number, Registration>()
  #beganMs = 0

  constructor(deps: ObserverDeps) {
    this.#deps = deps
    this.sessionTimeoutMs = deps.settings().number('broker.session.timeout.ms')
    this.liveness = new Liveness(this)
  }

  /** Called when this node becomes the active controller. */
  begin(): void {
    this.#beganMs = this.#deps.clock.monotonicMs()
    const { image } = this.#deps.quorum
    const brokers = [...image.brokers.values()].map((broker) => {
      this.#registration(broker.id, broker.epoch, Number.NEGATIVE_INFINITY).report = undefined
      return { ...broker, leaseMs: grantableLeaseMs(image, broker, this.sessionTimeoutMs) }
    })
    this.liveness.begin(brokers, this.#beganMs, this.#deps.silentFor?.())
  }

  onReport(nodeId: number, brokerEpoch: number, delays: NodeDelays): void {
    if (this.#deps.quorum.image.brokers.get(nodeId)?.epoch !== brokerEpoch) return
    const atMs = this.#deps.clock.monotonicMs()
    this.#registration(nodeId, brokerEpoch, atMs).report = { delays, atMs }
  }

  observe(): Observations {
    const { nodeId, clock, quorum, settings, links, ownDelays, runningAs } = this.#deps
    const { liveness } = this
    const seen = {
      controllerId: nodeId,
      nowMs: clock.monotonicMs(),
      image: quorum.image,
      settings: settings(),
      voters: () =>
        quorum.voters.toSorted((a, b) => b.logEndOffset - a.logEndOffset).map((one) => one.nodeId),
      liveness,
      links: links?.() ?? { running: [], failures: [], lasting: [] },
      reports: new Map<number, NodeDelays>(),
      newcomers: [] as number[],
      gone: [] as number[],
      processes: new Map<number, string | undefined>(),
    }
    for (const [id, broker] of seen.image.brokers) {
      const { seenAtMs, report } = this.#registration(id, broker.epoch, seen.nowMs)
      const ageMs = seen.nowMs - (report?.atMs ?? this.#beganMs)
      if (liveness.isKnownDead(broker) || ageMs > SILENCE_MS) seen.gone.push(id)
      else if (report !== undefined && ageMs < REPORT_AGE_MS) seen.reports.set(id, report.delays)
      if (seen.nowMs - seenAtMs < NEWCOMER_MS) seen.newcomers.push(id)
      seen.processes.set(id, runningAs ? runningAs(id) : broker.incarnationId)
    }
    const own = ownDelays?.()
    if (own !== undefined && seen.image.brokers.has(nodeId)) seen.reports.set(nodeId, own)
    liveness.allowFor(commonStallMs([...seen.reports.values()]))
    return seen
  }

  #registration(id: number, epoch: number, seenAtMs: number): Registration {
    const all = this.#registrations
    if (all.get(id)?.epoch !== epoch) all.set(id, { epoch, seenAtMs })
    return all.get(id)!
  }
}
