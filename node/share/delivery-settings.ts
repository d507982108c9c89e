/** Reads the delivery settings of share groups, and caches them until the metadata changes. */
import {
  SHARE_TOPICS,
  shareTopicsOf,
  topicOverridesOf,
} from '../../base/wire/queue/share-topics.ts'
import { DELIVERY_LIMIT } from '../../kafka/config/group-values.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { isQueue } from '../../kafka/config/topic-log-config.ts'
import { resetDurationMs } from '../../kafka/config/validators.ts'
import type { ClusterView } from '../../kafka/coordinator/group/cluster-view.ts'
import type { DeliverySettings } from '../../kafka/coordinator/share/leader/settings.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'

/** The level of `share.version` that enables dead-letter topics (KIP-1191). */
const DEAD_LETTERS_LEVEL = 2
const CACHED_MAX = 10_000

export function cachedDeliverySettings(
  cluster: ClusterView,
  image: () => MetadataImage,
  broker: () => Settings,
): (groupId: string, topic: string) => DeliverySettings {
  const cache = new Map<string, DeliverySettings>()
  let seen: { defaults: Settings; features: MetadataImage['features'] } | undefined
  return (groupId, topic) => {
    const { features } = image()
    // The broker's settings are a new object after any change of a setting.
    const defaults = broker()
    if (defaults !== seen?.defaults || features !== seen.features || cache.size > CACHED_MAX) {
      cache.clear()
      seen = { defaults, features }
    }
    const key = `${topic}/${groupId}`
    let settings = cache.get(key)
    if (settings === undefined) {
      settings = deliverySettings(cluster, image(), broker(), groupId, topic)
      cache.set(key, settings)
    }
    return settings
  }
}

function deliverySettings(
  cluster: ClusterView,
  image: MetadataImage,
  broker: Settings,
  groupId: string,
  topic: string,
): DeliverySettings {
  const text = (name: string) => cluster.groupSetting(groupId, name, topic)
  const number = (name: string) => Number(text(name))
  const isOn = (name: string) => text(name).toLowerCase() === 'true'
  const reset = text('share.auto.offset.reset')
  const hasDeadLetters = cluster.featureLevel('share.version') >= DEAD_LETTERS_LEVEL
  const keyConcurrency = text('share.ordering') === 'key' ? 1 : number('share.key.concurrency')
  const keyRateLimit = number('share.key.rate.limit.records')
  const declared = shareTopicsOf(cluster.groupSetting(groupId, SHARE_TOPICS))
  const isOfQueue =
    isQueue(overridesOf(image, RESOURCE.topic, topic)) &&
    (groupId === topic || declared.some((one) => one.topic === topic))
  const deadLetterTopic = hasDeadLetters ? text('errors.deadletterqueue.topic.name') : ''
  const spareDeliveries = number('share.spare.delivery.count')
  const own = overridesOf(image, RESOURCE.group, groupId)
  // The `attempts` of a queue's workers are explicit, but are not stored if they equal the default.
  const hasLimit =
    isOfQueue ||
    spareDeliveries > 0 ||
    own.has(DELIVERY_LIMIT) ||
    topicOverridesOf(own.get(SHARE_TOPICS), topic).has(DELIVERY_LIMIT) ||
    broker.isSet('group.share.delivery.count.limit')
  return {
    lockDurationMs: number('share.record.lock.duration.ms'),
    deliveryLimit: number('share.delivery.count.limit'),
    keepsRetrying: !hasLimit && deadLetterTopic === '',
    groupDeliveryLimit: Number(cluster.groupSetting(groupId, 'share.delivery.count.limit')),
    spareDeliveries,
    inFlightMax: number('share.partition.max.record.locks'),
    isRenewalEnabled: isOn('share.renew.acknowledge.enable'),
    isolation: text('share.isolation.level') === 'read_committed' ? 'committed' : 'uncommitted',
    offsetReset: reset === 'latest' ? reset : (resetDurationMs(reset) ?? 'earliest'),
    retryBackoffMs: number('share.retry.backoff.ms'),
    retryBackoffMaxMs: number('share.retry.backoff.max.ms'),
    deliveryDelayMs: number('share.delivery.delay.ms'),
    isKeyed: isOfQueue || keyConcurrency > 0 || keyRateLimit > 0,
    keyConcurrency,
    keyRateLimit,
    keyRateIntervalMs: number('share.key.rate.limit.interval.ms'),
    isPaused: isOn('share.paused'),
    rateLimit: number('share.rate.limit.records'),
    rateIntervalMs: number('share.rate.limit.interval.ms'),
    deadLetterTopic,
    copiesDeadLetters: isOn('errors.deadletterqueue.copy.record.enable'),
  }
}
