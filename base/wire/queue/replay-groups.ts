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

/** A replay group has no members. Its name ends with a queue, and it has no offsets of that. */
export function isReplayGroup(group: GroupFacts, topicExists: (name: string) => boolean): boolean {
  if (group.protocolType !== '') return false
  const names = group.groupId.slice(-300).matchAll(/\.replay(?=\.(.+))/g)
  return [...names].some(([, queue]) => topicExists(queue!) && !group.hasOffsetsOf(queue!))
}
