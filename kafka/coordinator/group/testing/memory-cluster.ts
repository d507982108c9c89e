/** Cluster metadata for a coordinator that runs without a node. */
import { assert } from '../../../../base/assert.ts'
import type { ClusterView, GroupFeature, TopicInfo } from '../cluster-view.ts'

export class MemoryCluster implements ClusterView {
  readonly topics = new Map<string, TopicInfo>()
  readonly features = new Map<GroupFeature, number>([
    ['group.version', 1],
    ['share.version', 2],
  ])
  /** The settings of all groups, by name. A test must set those that its code reads. */
  readonly settings = new Map<string, string>([
    ['consumer.assignment.interval.ms', '0'],
    ['consumer.heartbeat.interval.ms', '5000'],
    ['consumer.session.timeout.ms', '45000'],
    ['expired.offset.reset', 'earliest'],
  ])

  topic(name: string): TopicInfo | undefined {
    return this.topics.get(name)
  }

  topicById(id: string): TopicInfo | undefined {
    for (const topic of this.topics.values()) if (topic.id === id) return topic
    return undefined
  }

  topicNames(): Iterable<string> {
    return [...this.topics.keys()]
  }

  isQueueOf(): boolean {
    return false
  }

  featureLevel(feature: GroupFeature): number {
    return this.features.get(feature) ?? 0
  }

  groupSetting(_groupId: string, name: string): string {
    const value = this.settings.get(name)
    assert(value !== undefined, `the test must set ${name}`)
    return value
  }
}
