/**
 * Checks two rules for as long as no disk is damaged: a follower that has caught up has its
 * leader's history of epochs, and no node reports corruption.
 */

import { reportsCorruption } from '../../../base/testing/corruption-events.ts'
import type { SimCluster } from '../runner/cluster.ts'
import { type Host, hostsOf, type Replica } from './in-sync.ts'

export class IntegrityWatch {
  readonly #cluster: SimCluster
  /** The ISR with which each follower was last compared. */
  readonly #compared = new WeakMap<Replica, readonly number[]>()
  readonly #differences: string[] = []

  constructor(cluster: SimCluster) {
    this.#cluster = cluster
  }

  /** An earlier release keeps neither rule. */
  get #applies(): boolean {
    const { nodes, hasOtherBuild } = this.#cluster
    return !hasOtherBuild && !nodes.some(({ host }) => host.disk.wasDamaged)
  }

  sample(hosts: readonly Host[]): void {
    if (!this.#applies) return
    for (const { id, replicas } of hosts) {
      for (const one of replicas) {
        if (this.#compared.get(one) === one.isr || !one.isr.includes(id)) continue
        if (one.following.link?.hasLeaderContact === true) this.#compare(id, one)
      }
    }
  }

  #compare(id: number, follower: Replica): void {
    const { topic, topicId, index, leaderId, leaderEpoch } = follower
    const leader = this.#cluster.node(leaderId).running?.partitions.find(topic, index)
    if (leader?.topicId !== topicId || leader.leaderEpoch !== leaderEpoch) return
    this.#compared.set(follower, follower.isr)
    const fromOffset = Math.max(leader.logStartOffset, follower.logStartOffset)
    const toOffset = Math.min(leader.logEndOffset, follower.logEndOffset)
    const [own, expected] = [follower, leader].map(({ log }) =>
      log
        .epochStarts(fromOffset)
        // No epoch ends where epoch 0 begins. A restored log can start with a gap, which only a
        // replica that has run recovery counts as part of that epoch.
        .map((one) => (one.epoch === 0 ? { ...one, startOffset: 0 } : one))
        .filter(({ startOffset }) => startOffset < toOffset)
        .map(({ epoch, startOffset }) => `${epoch}@${Math.max(startOffset, fromOffset)}`)
        .join(' '),
    )
    if (fromOffset >= toOffset) return
    this.#cluster.countCheck('integrity')
    if (own === expected) return
    const place = `${topic}-${index} at ${this.#cluster.nowMs} ms`
    this.#differences.push(`${place}: node ${id} has the epochs ${own}, its leader ${expected}`)
  }

  /** Describes each violation so far. */
  violations(): string[] {
    this.sample(hostsOf(this.#cluster))
    const reports = (this.#applies ? this.#cluster.nodes : []).flatMap(({ id, host }) =>
      host.logLines
        .filter(({ fields }) => reportsCorruption(String(fields['event'])))
        .map(({ atMs, fields }) => `node ${id} at ${atMs} ms: ${JSON.stringify(fields)}`),
    )
    return [...this.#differences, ...reports]
  }
}
