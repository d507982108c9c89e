/**
 * The cluster metadata that the group coordinator reads: topics, feature levels and group settings.
 * Every call returns the current value, so a change takes effect on the next request.
 */

export interface TopicInfo {
  readonly name: string
  readonly id: string
  readonly partitionCount: number
  /** True while a restore has yet to give the groups their positions in the topic. */
  readonly awaitsPositions?: boolean
}

/** The features (KIP-584) that gate the records of consumer groups and share groups. */
export type GroupFeature = 'group.version' | 'share.version'

export interface ClusterView {
  topic(name: string): TopicInfo | undefined
  topicById(id: string): TopicInfo | undefined
  /** The names of all topics at the time of the call. */
  topicNames(): Iterable<string>
  /** Whether the topic is a job queue, or the share group's `share.topics` names it. */
  isQueueOf(groupId: string, topic: string): boolean
  /** Returns the finalized level, or 0 if there is none. */
  featureLevel(feature: GroupFeature): number
  /**
   * Returns a setting of kafka/config/group-settings.ts: the group's own value within the broker's
   * bounds, or else the broker's default. A `topic` may have a value of its own.
   */
  groupSetting(groupId: string, name: string, topic?: string): string
}

/** A change of the cluster metadata. The `ClusterView` already reflects it. */
export interface ClusterChange {
  /** The names of the topics that were created or deleted, or that have more partitions. */
  readonly topics: ReadonlySet<string>
  /** The created topics that start without records, unlike restored ones. */
  readonly newTopics?: readonly TopicInfo[]
  readonly areAclsChanged: boolean
}
