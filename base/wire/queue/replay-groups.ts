/** The consumer groups whose offsets record which dead letters of a queue have been replayed. */

export interface GroupFacts {
  readonly groupId: string
  /** Empty unless a member has ever joined the group. */
  readonly protocolType: string
  hasOffsetsOf(topic: string): boolean
}

export const REPLAY_INFIX = '.replay.'

export function replayGroupOf({ topic, group }: { topic: string; group: string }): string {
  return `${group}${REPLAY_INFIX}${topic}`
}

/**
 * Returns the queue and the share group of a replay group, or undefined for any other group. A
 * replay group has no members. Its name ends with a queue, and it has no offsets of that.
 */
export function replaySourceOf(group: GroupFacts, topicExists: (name: string) => boolean) {
  if (group.protocolType !== '') return undefined
  const names = group.groupId.slice(-300).matchAll(/\.replay(?=\.(.+))/g)
  const topic = [...names].find(([, one]) => topicExists(one!) && !group.hasOffsetsOf(one!))?.[1]
  if (topic === undefined) return undefined
  return { topic, group: group.groupId.slice(0, -REPLAY_INFIX.length - topic.length) }
}

export function isReplayGroup(group: GroupFacts, topicExists: (name: string) => boolean): boolean {
  return replaySourceOf(group, topicExists) !== undefined
}
