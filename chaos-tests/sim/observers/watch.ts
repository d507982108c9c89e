/**
 * Periodically samples the running nodes and records their leadership claims, votes and high
 * watermarks in the history, where the checkers verify them.
 */

import type { Put, Send } from '../../checkers/history.ts'
import type { SimCluster } from '../runner/cluster.ts'
import { hostsOf, InSync, type Replica } from './in-sync.ts'
import { IntegrityWatch } from './integrity.ts'
import { LeaseWatch } from './leases.ts'
import { MemoryWatch } from './memory.ts'
import type { Recorder } from './recorder.ts'
import { durableVote, durableVoter } from './votes.ts'

const SAMPLE_INTERVAL_US = 100_000

/**
 * The last recorded state of a replica. If a partition is reassigned away from a node and back, the
 * node's replica is treated as a new one.
 */
interface Seen {
  readonly boot: number
  readonly scope: string
  /** The last leader epoch in which the replica was the leader. */
  epoch: number
  watermark: number
}

export class Watch {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  readonly inSync: InSync
  readonly integrity: IntegrityWatch
  readonly leases: LeaseWatch
  readonly #memory: MemoryWatch
  readonly #others: (() => void)[] = []
  readonly #leaders = new Set<string>()
  readonly #seen = new WeakMap<Replica, Seen>()
  #seenCount = 0
  readonly #votes = new Map<number, { readonly who: string; readonly what: string }>()
  #isOver = false

  constructor(cluster: SimCluster, recorder: Recorder) {
    this.#cluster = cluster
    this.#recorder = recorder
    this.inSync = new InSync(cluster, recorder)
    this.integrity = new IntegrityWatch(cluster)
    this.leases = new LeaseWatch(cluster)
    this.#memory = new MemoryWatch(cluster, recorder)
    cluster.onStarted = ({ id }, running) => {
      cluster.countCheck('crash')
      this.inSync.follow(running)
      const { quorum } = running
      quorum.onLeadership((leads, epoch) => {
        if (!leads) return
        this.#leads({ scope: 'raft', epoch, node: id, atMs: recorder.nowMs })
        for (const voters of quorum.electorates) this.#elected(id, epoch, voters)
      })
    }
  }

  start(): void {
    this.#cluster.sim.scheduler.after(SAMPLE_INTERVAL_US, 'watch', () => {
      if (this.#isOver) return
      this.#sample()
      this.start()
    })
  }

  /** Adds a function to call at every sample. */
  also(sample: () => void): void {
    this.#others.push(sample)
  }

  stop(): void {
    this.#isOver = true
  }

  /** Checks that all ISR and ELR members have a write that was just acknowledged. */
  acknowledged({ topic, partition }: Send | Put): void {
    if (!this.#isOver) this.inSync.checkPartition(topic, partition)
  }

  #sample(): void {
    this.#sampleVotes()
    const hosts = hostsOf(this.#cluster)
    this.inSync.sample(hosts)
    this.integrity.sample(hosts)
    this.leases.sample(hosts)
    this.#memory.sample()
    for (const sample of this.#others) sample()
    const atMs = this.#recorder.nowMs
    for (const { id, replicas } of hosts) {
      for (const partition of replicas) {
        const { leaderEpoch: epoch, highWatermark: offset } = partition
        const seen = this.#seenOf(partition)
        const { scope, boot } = seen
        if (partition.isLeader && seen.epoch !== epoch) {
          seen.epoch = epoch
          this.#leads({ scope, epoch, node: id, atMs })
        }
        if (seen.watermark === offset) continue
        seen.watermark = offset
        this.#recorder.add({ op: 'watermark', scope, node: id, boot, offset, atMs })
      }
    }
  }

  #seenOf(replica: Replica): Seen {
    let seen = this.#seen.get(replica)
    if (seen === undefined) {
      const { topic, index, topicId } = replica
      const scope = `${topic}-${index}/${topicId}`
      seen = { boot: ++this.#seenCount, scope, epoch: -1, watermark: -1 }
      this.#seen.set(replica, seen)
    }
    return seen
  }

  /**
   * Records which voters have a durable vote for the new leader. A voter that has lost its stored
   * state is assumed to have voted for it.
   */
  #elected(node: number, term: number, voters: readonly number[]): void {
    const backers = this.#cluster.nodes.filter((one) => {
      if (!voters.includes(one.id)) return false
      const vote = durableVote(one)
      const hasForgotten = one.diskLife > 1 || durableVoter(one) !== ''
      if (vote === undefined || hasForgotten) return hasForgotten
      return vote.term > term || (vote.term === term && vote.votedId === node)
    })
    const poll = { voters: voters.length, backers: backers.map(({ id }) => id) }
    this.#recorder.add({ op: 'elected', term, node, ...poll, atMs: this.#recorder.nowMs })
  }

  #sampleVotes(): void {
    const atMs = this.#recorder.nowMs
    for (const node of this.#cluster.nodes) {
      const vote = durableVote(node)
      const { id, diskLife: life } = node
      const voter = durableVoter(node)
      const who = `${life}/${voter}`
      const what = `${vote?.term}/${vote?.votedId}`
      const before = this.#votes.get(id)
      // A node writes its new voter ID to disk before the term and vote that belong to that ID.
      // Record the new ID only once the term or vote has changed too.
      const isNews = before?.what !== what || (before.who !== who && voter === '')
      if (vote === undefined || !isNews) continue
      this.#votes.set(id, { who, what })
      this.#recorder.add({ op: 'vote', node: id, life, voter, ...vote, atMs })
    }
  }

  #leads(claim: { scope: string; epoch: number; node: number; atMs: number }): void {
    const key = `${claim.scope}/${claim.epoch}/${claim.node}`
    if (this.#leaders.has(key)) return
    this.#leaders.add(key)
    this.#recorder.add({ op: 'leader', ...claim })
  }
}
