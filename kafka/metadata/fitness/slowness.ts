/**
 * Decides which node is much slower than its peers, from the delays that every node measures
 * (decision 31). Disks, links and CPUs are judged by the same comparison.
 *
 * Invariants: a node is never slow unless its peers are known to be fast. The candidate is judged
 * by its typical delay and the peers by their worst ones, so nodes that differ only by chance, or
 * that become slow a moment apart, are never told apart.
 */

import { HANG_MS } from '../../../base/timings.ts'
import type { SlowCause, SlowPart } from '../image/demoted-nodes.ts'

/** A summary of the last SAMPLE_COUNT measurements of one delay. */
export interface Delay {
  /** The delay that TYPICAL_RANK of the measurements reached. */
  readonly typicalMs: number
  /** The second longest delay. */
  readonly recurringMs: number
  readonly worstMs: number
  /** How long the measurement in progress has taken so far. */
  readonly pendingMs: number
}

/** What a node reports with each heartbeat. A delay that it has not measured is left out. */
export interface NodeDelays {
  /** How late the event loop runs a timer. */
  readonly loop: Delay
  /** The CPU time that the process has used, in percent of one core. */
  readonly cpuPercent: number
  /** The directory, if any, whose writes have blocked the event loop much of the time. */
  readonly blockingDirectory?: string
  /** The time to write and fsync one block. */
  readonly disks: readonly (Delay & { readonly directory: string })[]
  /** The round trip on the connection that carries records. */
  readonly links: readonly (Delay & { readonly nodeId: number })[]
}

type Slowness = SlowPart & { readonly nodeId: number }

export const SAMPLE_COUNT = 20
const TYPICAL_RANK = 8
/** How many times slower than its peers a slow node is. */
export const SLOW_FACTOR = 4
/** A node must also be this many times slower than the peers have been even once. */
const OUTLIER_FACTOR = 1.5
/** A measurement of a disk or a link takes up to this many turns of the event loop. */
const TURNS_PER_MEASUREMENT = 4
/** An event loop that is late although it gets this much CPU time is busy, not starved. */
const BUSY_PERCENT = 25
/** Differences in CPU usage below this are noise. */
const IDLE_PERCENT = 5
/** From this many peers on, two nodes may be slow together. Three are an overloaded replica set. */
const PEERS_FOR_TWO = 4

export function summarize(samplesMs: readonly number[], pendingMs: number): Delay {
  const sorted = samplesMs.toSorted((a, b) => b - a)
  return {
    typicalMs: Math.round(sorted[TYPICAL_RANK - 1] ?? 0),
    recurringMs: Math.round(sorted[1] ?? 0),
    worstMs: Math.round(Math.max(sorted[0] ?? 0, pendingMs)),
    pendingMs: Math.round(pendingMs),
  }
}

/** The number of nodes that may be demoted at the same time. */
export const demotionsMax = (nodeCount: number): number => (nodeCount > PEERS_FOR_TWO ? 2 : 1)

/** One delay of a node, next to the same delay of its peers. */
interface Contrast {
  readonly cause: SlowCause
  readonly where: string
  readonly own: Delay
  /** Undefined if no peer has measured it. */
  readonly peers: Delay | undefined
}

export interface ComparisonDeps {
  /** The current reports, by node ID. */
  readonly reports: ReadonlyMap<number, NodeDelays>
  /** `broker.slow.threshold.ms` */
  readonly thresholdMs: number
  isDemoted(nodeId: number): boolean
  /** Whether `otherId` does the same kind of work as `nodeId`. */
  isPeer(nodeId: number, otherId: number): boolean
}

export class Comparison {
  readonly #deps: ComparisonDeps

  constructor(deps: ComparisonDeps) {
    this.#deps = deps
  }

  /** Returns the slowest of the slow nodes that are not demoted yet. */
  slowest(): Slowness | undefined {
    const { reports, thresholdMs, isDemoted } = this.#deps
    const delayOf = ({ typicalMs, pendingMs }: Delay) =>
      Math.max(typicalMs, pendingMs >= HANG_MS ? pendingMs : 0)
    const isSuspect = (delay: Delay) => delayOf(delay) >= thresholdMs
    let best: { readonly slowness: Slowness; readonly totalMs: number } | undefined
    for (const nodeId of reports.keys()) {
      if (isDemoted(nodeId)) continue
      const contrasts = this.#contrasts(nodeId, isSuspect)
      const slow = contrasts.find(({ own, peers }) => peers && isMuchSlower(own, peers))
      if (slow === undefined) continue
      // A slow link is a delay of both its ends, so the node with more such links is at fault.
      const totalMs = contrasts.reduce((sum, { own }) => sum + delayOf(own), 0)
      if (best !== undefined && best.totalMs > totalMs) continue
      const delays = { delayMs: delayOf(slow.own), peerMs: slow.peers!.typicalMs }
      best = { slowness: { nodeId, ...this.#causeOf(nodeId, slow), ...delays }, totalMs }
    }
    return best?.slowness
  }

  /** An event loop that stalls delays the echoes too, and writes that block can make it stall. */
  #causeOf(nodeId: number, { cause, where }: Contrast): Pick<Slowness, 'cause' | 'where'> {
    const { loop, cpuPercent, blockingDirectory } = this.#deps.reports.get(nodeId)!
    if (cause !== 'disk' && blockingDirectory) return { cause: 'disk', where: blockingDirectory }
    const isStarved = loop.typicalMs >= this.#deps.thresholdMs && cpuPercent < BUSY_PERCENT
    return cause === 'link' && isStarved ? { cause: 'cpu', where: '' } : { cause, where }
  }

  /**
   * Returns the longest delay that keeps a demoted node from returning, or 0 if it is well. The
   * limits are half of those for a demotion, so that a node at the limit does not flap. A link
   * gets the whole threshold, because a distant node can never get below its round trip.
   */
  ailmentMs(nodeId: number): number {
    const delayOf = ({ recurringMs, pendingMs }: Delay) => Math.max(recurringMs, pendingMs)
    const isSuspect = (delay: Delay, cause: SlowCause) =>
      delayOf(delay) >= this.#deps.thresholdMs / (cause === 'link' ? 1 : 2)
    const ailments = this.#contrasts(nodeId, isSuspect).filter(
      ({ own, peers }) => delayOf(own) > (SLOW_FACTOR / 2) * (peers?.recurringMs ?? 0),
    )
    return Math.max(0, ...ailments.map(({ own }) => delayOf(own)))
  }

  /** Compares a node's suspect delays. A disk comes first, as it can block the loop. */
  #contrasts(nodeId: number, isSuspect: (delay: Delay, cause: SlowCause) => boolean): Contrast[] {
    const { reports, isDemoted } = this.#deps
    const { loop, cpuPercent, disks } = reports.get(nodeId)!
    const contrasts: Contrast[] = []
    const add = (cause: SlowCause, where: string, own: Delay, ofPeer: OfPeer) => {
      if (isSuspect(own, cause))
        contrasts.push({ cause, where, own, peers: this.#ofPeers(nodeId, ofPeer) })
    }
    for (const disk of disks) {
      add('disk', disk.directory, without(disk, loop), (peer) => longest(diskDelays(peer), 0))
    }
    if (cpuPercent < BUSY_PERCENT) {
      // On a shared machine, the node with the most work waits the longest.
      add('cpu', '', loop, (peer) => {
        const factor = Math.max(1, cpuPercent / Math.max(IDLE_PERCENT, peer.cpuPercent))
        const loop = peer.blockingDirectory ? longest(diskDelays(peer), 0)! : peer.loop
        return mapDelay((name) => loop[name] * factor)
      })
    }
    for (const [otherId, other] of reports) {
      const link = isDemoted(otherId) ? undefined : this.#link(nodeId, otherId)
      if (link === undefined) continue
      add('link', String(otherId), without(without(link, loop), other.loop), (_, peerId) => {
        const links = [...reports.keys()].flatMap((id) => {
          return (id === nodeId ? undefined : this.#link(peerId, id)) ?? []
        })
        return longest(links, Math.floor(links.length / 2))
      })
    }
    return contrasts
  }

  /** Returns the delay of the slowest peer, or of the second slowest among many. */
  #ofPeers(nodeId: number, ofPeer: OfPeer): Delay | undefined {
    const { reports, isPeer } = this.#deps
    const delays = [...reports].flatMap(([id, report]) => {
      return (id !== nodeId && isPeer(nodeId, id) ? ofPeer(report, id) : undefined) ?? []
    })
    return longest(delays, demotionsMax(delays.length + 1) - 1)
  }

  /** Records queue in one direction, so both ends measure a link and the longer delay applies. */
  #link(oneId: number, otherId: number): Delay | undefined {
    const measured = (from: number, to: number) =>
      this.#deps.reports.get(from)!.links.filter(({ nodeId }) => nodeId === to)
    return longest([...measured(oneId, otherId), ...measured(otherId, oneId)], 0)
  }
}

type OfPeer = (report: NodeDelays, peerId: number) => Delay | undefined

/** A write that blocks shows as a disk delay if it is the probe's, and otherwise as a late loop. */
function diskDelays({ disks, loop, blockingDirectory }: NodeDelays): readonly Delay[] {
  return blockingDirectory ? [...disks, loop] : disks
}

function isMuchSlower({ typicalMs, pendingMs }: Delay, peers: Delay): boolean {
  if (pendingMs >= Math.max(HANG_MS, SLOW_FACTOR * peers.worstMs)) return true
  return typicalMs > Math.max(SLOW_FACTOR * peers.recurringMs, OUTLIER_FACTOR * peers.worstMs)
}

/** Subtracts the part of a measured delay that a late event loop explains. */
function without(delay: Delay, loop: Delay): Delay {
  return mapDelay((name) => {
    const explainedMs = name === 'pendingMs' ? loop.worstMs : TURNS_PER_MEASUREMENT * loop[name]
    return Math.max(0, delay[name] - explainedMs)
  })
}

/** Returns the longest of the delays after skipping some, separately for each field. */
function longest(delays: readonly Delay[], skipped: number): Delay | undefined {
  if (delays.length === 0) return undefined
  return mapDelay((name) => delays.map((delay) => delay[name]).sort((a, b) => b - a)[skipped]!)
}

function mapDelay(fieldOf: (name: keyof Delay) => number): Delay {
  return {
    typicalMs: fieldOf('typicalMs'),
    recurringMs: fieldOf('recurringMs'),
    worstMs: fieldOf('worstMs'),
    pendingMs: fieldOf('pendingMs'),
  }
}

/** Returns how long the event loops of most nodes have stalled recently. */
export function commonStallMs(reports: readonly NodeDelays[]): number {
  const loops = reports.map(({ loop }) => loop)
  return longest(loops, Math.floor(loops.length / 2))?.worstMs ?? 0
}
