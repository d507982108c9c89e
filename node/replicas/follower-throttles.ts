/**
 * Throttles followers that are catching up (KIP-73). The follower's
 * `follower.replication.throttled.rate` applies to the replicas listed in
 * `follower.replication.throttled.replicas`. The leaders enforce the rate, since they know both the
 * settings and the bytes sent; each leader gets an equal share.
 */
import {
  type MetadataImage,
  overridesOf,
  parseConfigKey,
  RESOURCE,
} from '../../kafka/metadata/image/image.ts'

const RATE = 'follower.replication.throttled.rate'
const REPLICAS = 'follower.replication.throttled.replicas'

export const isListed = (replicas: readonly string[], index: number, nodeId: number): boolean =>
  replicas[0] === '*' || replicas.includes(`${index}:${nodeId}`)

export class FollowerThrottles {
  readonly #current: () => MetadataImage
  #image: MetadataImage | undefined
  /** Throttled replicas by topic. */
  #replicas: ReadonlyMap<string, readonly string[]> = new Map()
  /** Cached rates by follower ID. */
  readonly #rates = new Map<number, number>()

  constructor(image: () => MetadataImage) {
    this.#current = image
  }

  isThrottled(topic: string, index: number, followerId: number): boolean {
    this.#refresh()
    if (this.#replicas.size === 0) return false
    return isListed(this.#replicas.get(topic) ?? [], index, followerId)
  }

  /** Returns the bytes per second that this node may send to the follower. */
  rateOf(followerId: number): number {
    const image = this.#refresh()
    let rate = this.#rates.get(followerId)
    if (rate === undefined) {
      const own = overridesOf(image, RESOURCE.broker, String(followerId)).get(RATE)
      const text = own ?? overridesOf(image, RESOURCE.broker, '').get(RATE)
      const total = text === undefined ? Number.MAX_SAFE_INTEGER : Number(text)
      rate = total / Math.max(1, this.#leadersOf(image, followerId).size)
      this.#rates.set(followerId, rate)
    }
    return rate
  }

  #refresh(): MetadataImage {
    const image = this.#current()
    if (image === this.#image) return image
    if (image.configs !== this.#image?.configs) this.#replicas = throttledReplicas(image)
    this.#rates.clear()
    this.#image = image
    return image
  }

  /** Returns the leaders from which the follower is catching up on throttled replicas. */
  #leadersOf(image: MetadataImage, followerId: number): ReadonlySet<number> {
    const leaders = new Set<number>()
    for (const [topic, throttled] of this.#replicas) {
      for (const { index, replicas, isr, leader } of image.topics.get(topic)?.partitions ?? []) {
        const isBehind = replicas.includes(followerId) && !isr.includes(followerId)
        if (isBehind && isListed(throttled, index, followerId)) leaders.add(leader)
      }
    }
    return leaders
  }
}

function throttledReplicas({ configs }: MetadataImage): ReadonlyMap<string, readonly string[]> {
  const found = new Map<string, readonly string[]>()
  for (const [key, overrides] of configs.entries()) {
    const { type, name } = parseConfigKey(key)
    const text = type === RESOURCE.topic ? overrides.get(REPLICAS) : undefined
    if (text !== undefined && text.trim() !== '') found.set(name, text.trim().split(/\s*,\s*/))
  }
  return found
}
