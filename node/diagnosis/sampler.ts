/**
 * Samples what this node is responsible for: the groups that it coordinates, the partitions that it
 * leads and its disks. Nothing is gathered from the other nodes until a user asks.
 */

import type { Clock, Timer } from '../../base/clock.ts'
import { stackOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { World } from '../../base/world.ts'
import type { Finding } from '../health/findings.ts'
import { FINDING_KINDS, WARNING_KINDS } from '../health/findings.ts'
import type { Guarded } from '../health/visibility.ts'
import type { NodeView } from '../node-view.ts'
import { DiskSamples } from './disk-samples.ts'
import { EventLog } from './event-log.ts'
import { GroupSamples } from './group-samples.ts'
import { InflowSamples } from './inflow-samples.ts'
import { OpenFindings } from './open-findings.ts'
import { diskFilling } from './rules/disk-filling.ts'
import { SAMPLE_MS } from './series.ts'

const HEALTH_KINDS: readonly string[] = [...FINDING_KINDS, ...WARNING_KINDS]

export class Sampler {
  readonly groups: GroupSamples
  readonly inflows: InflowSamples
  readonly events: EventLog
  readonly #disks: DiskSamples
  readonly #findings = new OpenFindings()
  readonly #node: NodeView
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #startedMs: number
  #timer: Timer | undefined
  #isClosed = false

  constructor(node: NodeView, { disk, logger }: Pick<World, 'disk' | 'logger'>) {
    // With cluster time, the events of different nodes are in order despite a wrong local clock.
    const clock = node.member.mesh.time.asClock()
    this.#node = node
    this.#clock = clock
    this.#logger = logger
    this.#startedMs = clock.monotonicMs()
    this.groups = new GroupSamples(node, clock)
    this.inflows = new InflowSamples(node.settings.nodeId)
    this.events = new EventLog(node, clock)
    this.#disks = new DiskSamples(node, disk)
    this.#timer = clock.after(0, () => void this.#tick(Math.floor(this.#startedMs)))
  }

  /** How long this node has been sampling. */
  get historyMs(): number {
    return this.#clock.monotonicMs() - this.#startedMs
  }

  /** The findings of the rules. Health findings are left out, because they are read afresh. */
  findings(): Guarded<Finding>[] {
    return this.#findings.list().filter(({ kind }) => !HEALTH_KINDS.includes(kind))
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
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
      this.#logger.error('Failed to take a diagnostic sample', {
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
    this.inflows.sample(this.#node.partitions.all(), atMs)
    this.#disks.sample(atMs)
    const health = this.#node.health.findings()
    await this.groups.sample(atMs)
    const disks = this.#disks.disks().flatMap((disk) => {
      const found = diskFilling(disk)
      return found === 'unknown' ? [] : found
    })
    const changes = this.#findings.update([...health, ...disks, ...this.groups.findings()], atMs)
    this.events.addFindings(changes)
  }
}
