/** The recent events that this node has observed, in memory and limited in number. */

import type { Clock } from '../../base/clock.ts'
import type { MetadataDelta } from '../../kafka/metadata/image/apply.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import type { Finding } from '../health/findings/finding.ts'
import type { FindingChanges } from '../health/findings/open-findings.ts'
import type { Guarded } from '../health/findings/visibility.ts'
import type { NodeView } from '../node-view.ts'
import { type AdminLog, adminObserver } from './admin-requests.ts'
import type { Authorship } from './authors.ts'
import { LETTERS_HANDLED } from './data-events.ts'
import { condensed, metadataEvents, nodeEvent, type Occurrence } from './metadata-events.ts'
import type { TimelineEvent } from './timeline-event.ts'

const METADATA_EVENTS_MAX = 3000
const OWN_EVENTS_MAX = 500
const REPLAY_EVENT_MS = 60_000

/**
 * The events of a range of the metadata log. A node's ranges are contiguous, which lets the ranges
 * of several nodes be merged without duplicates.
 */
export interface Step<E> {
  /** Exclusive. */
  readonly fromOffset: number
  readonly toOffset: number
  readonly atMs: number
  readonly events: readonly E[]
}

export class EventLog implements AdminLog {
  /** The changes of the metadata, which all nodes observe. Oldest first. */
  readonly steps: Step<Guarded<TimelineEvent>>[] = []
  /** The events that only this node knows. Oldest first. */
  readonly own: Guarded<TimelineEvent>[] = []
  /** The changes of groups and records that this node has served. Oldest first. */
  readonly admin: Guarded<TimelineEvent>[] = []
  /** The requests for metadata changes that this node has served. Oldest first. */
  readonly authorships: Authorship[] = []
  /** The metadata events are complete from this time. */
  sinceMs: number
  readonly close: () => void
  readonly #node: NodeView
  readonly #clock: Clock
  readonly #fencedAtMs = new Map<number, number>()
  #image: MetadataImage
  #offset: number
  #eventCount = 0

  constructor(node: NodeView, clock: Clock) {
    this.#node = node
    this.#clock = clock
    this.#image = node.quorum.image
    this.#offset = this.#image.offset
    this.sinceMs = clock.nowMs()
    const { nodeId } = node.settings
    this.#addOwn([nodeEvent('node.started', nodeId, `Node ${nodeId} finished starting`)])
    const unsubscribe = node.quorum.onApplied((image, delta) => this.#apply(image, delta))
    node.server.observe(adminObserver(node, clock, this))
    this.close = () => {
      unsubscribe()
      node.server.observe(undefined)
    }
  }

  addAdminEvents(events: readonly Occurrence[]): void {
    // A replay stores its progress many times, which must not displace the other events.
    const fromMs = this.#clock.nowMs() - REPLAY_EVENT_MS
    const textOf = ({ summary, details }: Occurrence) => JSON.stringify([summary, details])
    const isRepeated = (event: Occurrence) =>
      event.event === LETTERS_HANDLED &&
      this.admin.some((one) => one.atMs > fromMs && textOf(one) === textOf(event))
    this.#addOwn(
      events.filter((event) => !isRepeated(event)),
      this.admin,
    )
  }

  addAuthorship(authorship: Authorship): void {
    if (this.authorships.push(authorship) > OWN_EVENTS_MAX) this.authorships.shift()
  }

  /** Returns 0 if the node is not fenced, or was fenced before this node started. */
  fencedForMs(nodeId: number): number {
    const nowMs = this.#clock.monotonicMs()
    return nowMs - (this.#fencedAtMs.get(nodeId) ?? nowMs)
  }

  /** Whether any partition changed its leader between two wall-clock times. */
  hasLeaderChange(fromMs: number, toMs: number): boolean {
    return this.steps.some(
      ({ atMs, events }) =>
        atMs >= fromMs &&
        atMs <= toMs &&
        events.some(({ event }) => event === 'partition.leader_changed'),
    )
  }

  addFindings({ raised, cleared }: FindingChanges): void {
    const eventOf = (finding: Guarded<Finding>): Occurrence => {
      const { kind, severity, title: summary, subject, needs } = finding
      const details = [{ label: 'Kind', value: kind }]
      return {
        category: 'finding',
        event: 'finding.raised',
        severity,
        summary,
        subject,
        details,
        needs,
      }
    }
    const ends = cleared.map(eventOf).map((one): Occurrence => {
      const summary = `No longer reported: ${one.summary}`
      return { ...one, event: 'finding.cleared', severity: 'info', summary }
    })
    this.#addOwn(condensed([...raised.map(eventOf), ...ends]))
  }

  #addOwn(events: readonly Occurrence[], list = this.own): void {
    const atMs = this.#clock.nowMs()
    list.push(...events.map((event) => ({ atMs, ...event })))
    const dropped = list.splice(0, Math.max(0, list.length - OWN_EVENTS_MAX))
    this.sinceMs = Math.max(this.sinceMs, dropped.at(-1)?.atMs ?? 0)
  }

  #apply(after: MetadataImage, { changedConfigs, changedBrokers }: MetadataDelta): void {
    const before = this.#image
    this.#image = after
    for (const id of changedBrokers) {
      if (after.brokers.get(id)?.isFenced !== true) this.#fencedAtMs.delete(id)
      else if (!this.#fencedAtMs.has(id)) this.#fencedAtMs.set(id, this.#clock.monotonicMs())
    }
    const controller = this.#node.quorum.leaderId
    const found = metadataEvents({ before, after, changedConfigs, controller })
    if (found.length === 0) return
    const atMs = this.#clock.nowMs()
    const events = found.map((event) => ({ atMs, ...event }))
    this.steps.push({ fromOffset: this.#offset, toOffset: after.offset, atMs, events })
    this.#offset = after.offset
    this.#eventCount += events.length
    while (this.#eventCount > METADATA_EVENTS_MAX) {
      const dropped = this.steps.shift()!
      this.#eventCount -= dropped.events.length
      this.sinceMs = Math.max(this.sinceMs, dropped.atMs)
    }
  }
}
