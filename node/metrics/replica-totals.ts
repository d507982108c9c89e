/** The values that several families share, for which a scrape visits each replica once. */

import { type Steps, walk } from '../../base/slices.ts'
import type { Partition } from '../../replication/partition.ts'
import { RULES } from '../../storage/log/integrity/doubts.ts'
import type { Node } from '../node.ts'

export class ReplicaTotals {
  /** The partitions that this node leads. While it is fenced, it leads none. */
  readonly led: Partition[] = []
  /** The directories of the logs that are offline after a storage failure. */
  readonly failedLogs: string[] = []
  /** The number of assigned replicas with each kind of doubt, even if their logs are not open. */
  readonly doubts = new Map(Object.keys(RULES).map((kind) => [kind, 0]))
  producerStates = 0
  waitingProduces = 0

  static *of({ partitions, store, settings: { nodeId } }: Node): Steps<ReplicaTotals> {
    const totals = new ReplicaTotals()
    const isFenced = partitions.image.brokers.get(nodeId)?.isFenced === true
    for (const { directory } of store.failedLogs()) totals.failedLogs.push(directory)
    for (const { name, partitions: images } of partitions.image.topics.values()) {
      yield* walk(images, ({ index, replicas }) => {
        if (!replicas.includes(nodeId)) return
        const replica = partitions.find(name, index)
        const doubts = replica?.log.integrity.doubts ?? store.doubtsOf(name, index)
        for (const kind of doubts.length === 0 ? [] : new Set(doubts.map((one) => one.kind)))
          totals.doubts.set(kind, totals.doubts.get(kind)! + 1)
        if (replica === undefined) return
        if (replica.isLeader && !isFenced) totals.led.push(replica)
        if (replica.state === 'failed') totals.failedLogs.push(replica.log.directory)
        totals.producerStates += replica.log.producers.size
        totals.waitingProduces += replica.writes.waiting
      })
    }
    return totals
  }
}
