/**
 * The rule for a replica that keeps leaving its ISR. One failure that removes a node from many
 * ISRs is not flapping, and neither is a restart.
 */

import type { MetadataDelta } from '../../../kafka/metadata/image/apply.ts'
import { type MetadataImage, topicById } from '../../../kafka/metadata/image/image.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import { MINUTE_MS } from '../samples/series.ts'
import { ofNode } from './node-state.ts'

const WINDOW_MS = 10 * MINUTE_MS
const DEPARTURES_MIN = 4

export class IsrDepartures {
  /** The latest departures of each replica within one broker epoch. */
  readonly #replicas = new Map<string, { readonly node: number; readonly timesMs: number[] }>()
  #image: MetadataImage

  constructor(image: MetadataImage) {
    this.#image = image
  }

  apply(after: MetadataImage, { changedPartitions }: MetadataDelta, atMs: number): void {
    const before = this.#image
    this.#image = after
    for (const [topicId, indexes] of changedPartitions) {
      const [old, now] = [before, after].map((image) => topicById(image, topicId)?.partitions)
      for (const index of indexes) {
        const { isr = [], replicas = [] } = now?.[index] ?? {}
        for (const node of old?.[index]?.isr ?? []) {
          if (isr.includes(node) || !replicas.includes(node)) continue
          const key = `${node} ${before.brokers.get(node)?.epoch} ${topicId} ${index}`
          const timesMs = [...(this.#replicas.get(key)?.timesMs ?? []), atMs].slice(-DEPARTURES_MIN)
          this.#replicas.set(key, { node, timesMs })
        }
      }
    }
  }

  findings(atMs: number): Guarded<Finding>[] {
    const nodes = new Set<number>()
    for (const [key, { node, timesMs }] of this.#replicas) {
      const { length } = timesMs.filter((ms) => atMs - ms < WINDOW_MS)
      if (length === 0) this.#replicas.delete(key)
      else if (length === DEPARTURES_MIN) nodes.add(node)
    }
    return [...nodes].map((node) => ({
      ...ofNode('isr-flapping', node),
      title: `Replicas on node ${node} keep falling out of sync`,
      evidence: `One of them has left its ISR at least ${DEPARTURES_MIN} times in 10 minutes.`,
      action: `Check the disks, the CPU and the network of node ${node}.`,
    }))
  }
}
