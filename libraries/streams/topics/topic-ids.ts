/** Remembers topic IDs, because a name can come to mean another topic. */
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Cluster } from '../../client/cluster.ts'

export class TopicIds {
  readonly #cluster: Cluster
  readonly #ids: Map<string, string>

  constructor(cluster: Cluster, topics: readonly string[]) {
    this.#cluster = cluster
    this.#ids = new Map(topics.map((topic) => [topic, ZERO_UUID]))
  }

  /** Notes the IDs that are not known yet. */
  remember(): void {
    for (const [topic, id] of this.#ids) {
      if (id === ZERO_UUID) this.#ids.set(topic, this.#cluster.known(topic)?.id ?? ZERO_UUID)
    }
  }

  /** Returns the topics whose ID in the client's metadata has changed since the last call. */
  takeRecreated(): string[] {
    return [...this.#ids].flatMap(([topic, before]) => {
      const id = this.#cluster.known(topic)?.id ?? ZERO_UUID
      if (id === before || id === ZERO_UUID) return []
      this.#ids.set(topic, id)
      return before === ZERO_UUID ? [] : [topic]
    })
  }
}
