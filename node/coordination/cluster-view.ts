/** Presents the metadata image and the broker's settings to the group coordinator. */

import { SHARE_TOPICS, shareTopicsOf } from '../../base/wire/queue/share-topics.ts'
import { groupSettingValue } from '../../kafka/config/group-values.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import { isQueue } from '../../kafka/config/topic-log-config.ts'
import type {
  ClusterChange,
  ClusterView,
  GroupFeature,
  TopicInfo,
} from '../../kafka/coordinator/group/cluster-view.ts'
import type { MetadataDelta } from '../../kafka/metadata/image/apply.ts'
import {
  type MetadataImage,
  overridesOf,
  RESOURCE,
  type TopicImage,
  topicById,
} from '../../kafka/metadata/image/image.ts'
import { awaitsPositions } from '../../kafka/metadata/tier/restores.ts'

export class ImageClusterView implements ClusterView {
  readonly #image: () => MetadataImage
  readonly #settings: () => Settings
  /** The image at the last call of `changeOf`. */
  #seen: MetadataImage

  constructor(image: () => MetadataImage, settings: () => Settings) {
    this.#image = image
    this.#settings = settings
    this.#seen = image()
  }

  topic(name: string): TopicInfo | undefined {
    return infoOf(this.#image().topics.get(name))
  }

  topicById(id: string): TopicInfo | undefined {
    return infoOf(topicById(this.#image(), id))
  }

  topicNames(): Iterable<string> {
    return this.#image().topicNames.values()
  }

  isQueueOf(groupId: string, topic: string): boolean {
    const image = this.#image()
    if (isQueue(overridesOf(image, RESOURCE.topic, topic))) return true
    const named = shareTopicsOf(overridesOf(image, RESOURCE.group, groupId).get(SHARE_TOPICS))
    return named.some((one) => one.topic === topic)
  }

  featureLevel(feature: GroupFeature): number {
    return this.#image().features.get(feature) ?? 0
  }

  groupSetting(groupId: string, name: string, topic?: string): string {
    const overrides = overridesOf(this.#image(), RESOURCE.group, groupId)
    return groupSettingValue(name, overrides, this.#settings(), topic)
  }

  /** Must be called for each delta. Returns undefined if nothing that concerns groups changed. */
  changeOf(delta: MetadataDelta): ClusterChange | undefined {
    const before = this.#seen
    const image = this.#image()
    this.#seen = image
    const topics = new Set([...delta.createdTopics, ...delta.removedTopics].map(({ name }) => name))
    for (const id of delta.changedPartitions.keys()) {
      const topic = topicById(image, id)
      if (topic === undefined) continue
      if (topic.partitions.length !== topicById(before, id)?.partitions.length) {
        topics.add(topic.name)
      }
    }
    const areAclsChanged = image.acls !== before.acls
    const newTopics = delta.createdTopics.flatMap(({ id }) => {
      const topic = topicById(image, id)
      return topic?.partitions[0]?.restore === undefined ? (infoOf(topic) ?? []) : []
    })
    return topics.size > 0 || areAclsChanged ? { topics, newTopics, areAclsChanged } : undefined
  }
}

function infoOf(topic: TopicImage | undefined): TopicInfo | undefined {
  if (topic === undefined) return undefined
  const info = { name: topic.name, id: topic.id, partitionCount: topic.partitions.length }
  return awaitsPositions(topic) ? { ...info, awaitsPositions: true } : info
}
