/** Remembers when each replica has left its ISR. */

import type { MetadataDelta } from '../../../kafka/metadata/image/apply.ts'
import { type MetadataImage, topicById } from '../../../kafka/metadata/image/image.ts'
import { MINUTE_MS } from './series.ts'

const WINDOW_MS = 10 * MINUTE_MS
export const DEPARTURES_KEPT = 4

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
          const timesMs = [...(this.#replicas.get(key)?.timesMs ?? []), atMs].slice(
            -DEPARTURES_KEPT,
          )
          this.#replicas.set(key, { node, timesMs })
        }
      }
    }
  }

  /** Returns the nodes with a replica whose remembered departures are all recent. */
  frequent(atMs: number): number[] {
    const nodes = new Set<number>()
    for (const [key, { node, timesMs }] of this.#replicas) {
      const { length } = timesMs.filter((ms) => atMs - ms < WINDOW_MS)
      if (length === 0) this.#replicas.delete(key)
      else if (length === DEPARTURES_KEPT) nodes.add(node)
    }
    return [...nodes]
  }
}
