/** Reads the delivery settings of share groups, and caches them until the metadata changes. */
import { resetDurationMs } from '../../kafka/config/validators.ts'
import type { ClusterView } from '../../kafka/coordinator/group/cluster-view.ts'
import type { DeliverySettings } from '../../kafka/coordinator/share/leader/settings.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'

/** The level of `share.version` that enables dead-letter topics (KIP-1191). */
const DEAD_LETTERS_LEVEL = 2
const CACHED_MAX = 10_000

export function cachedDeliverySettings(
  cluster: ClusterView,
  image: () => MetadataImage,
): (groupId: string, topic: string) => DeliverySettings {
  const cache = new Map<string, DeliverySettings>()
  let seen: Pick<MetadataImage, 'configs' | 'features'> | undefined
  return (groupId, topic) => {
    const { configs, features } = image()
    if (configs !== seen?.configs || features !== seen.features || cache.size > CACHED_MAX) {
      cache.clear()
      seen = { configs, features }
    }
    const key = `${topic}/${groupId}`
    let settings = cache.get(key)
    if (settings === undefined) {
      settings = deliverySettings(cluster, groupId, topic)
      cache.set(key, settings)
    }
    return settings
  }
}

function deliverySettings(cluster: ClusterView, groupId: string, topic: string): DeliverySettings {
  const text = (name: string) => cluster.groupSetting(groupId, name, topic)
  const number = (name: string) => Number(text(name))
  const isOn = (name: string) => text(name).toLowerCase() === 'true'
  const reset = text('share.auto.offset.reset')
  const hasDeadLetters = cluster.featureLevel('share.version') >= DEAD_LETTERS_LEVEL
  return {
    lockDurationMs: number('share.record.lock.duration.ms'),
    deliveryLimit: number('share.delivery.count.limit'),
    groupDeliveryLimit: Number(cluster.groupSetting(groupId, 'share.delivery.count.limit')),
    spareDeliveries: number('share.spare.delivery.count'),
    inFlightMax: number('share.partition.max.record.locks'),
    isRenewalEnabled: isOn('share.renew.acknowledge.enable'),
    isolation: text('share.isolation.level') === 'read_committed' ? 'committed' : 'uncommitted',
    offsetReset: reset === 'latest' ? reset : (resetDurationMs(reset) ?? 'earliest'),
    retryBackoffMs: number('share.retry.backoff.ms'),
    retryBackoffMaxMs: number('share.retry.backoff.max.ms'),
    deliveryDelayMs: number('share.delivery.delay.ms'),
    isOrderedByKey: text('share.ordering') === 'key',
    isPaused: isOn('share.paused'),
    rateLimit: number('share.rate.limit.records'),
    rateIntervalMs: number('share.rate.limit.interval.ms'),
    deadLetterTopic: hasDeadLetters ? text('errors.deadletterqueue.topic.name') : '',
    copiesDeadLetters: isOn('errors.deadletterqueue.copy.record.enable'),
  }
}
