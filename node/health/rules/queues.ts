/** The rules for jobs that fail, that a full queue rejects, or that retention deletes. */

import { counted, nameText } from '../../../base/units.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import { describeTopic } from '../findings/visibility.ts'
import type { QueueFacts } from '../samples/queues.ts'
import type { RecentCount } from '../samples/recent-counts.ts'
import { ofReader, unreadRecordsDeleted } from './groups.ts'

const START_WORKERS = 'Start the workers of the group that `odradek queue list` shows as behind.'

export function* queueFindings(node: number, facts: QueueFacts): Generator<Guarded<Finding>> {
  for (const { group, topic } of facts.blocked) yield deadLettersBlocked(group, topic)
  for (const all of Map.groupBy(facts.limited, (one) => `${one.topic} ${one.group}`).values()) {
    yield turnsLimited(all.find(({ isStalled }) => isStalled) ?? all[0]!)
  }
  for (const [topic, holds] of Map.groupBy(facts.holds, ({ topic }) => topic)) {
    if (holds.some(({ share }) => share > 1)) yield queueFull(topic)
    else if (holds.some(({ share }) => share > 1 / 2)) yield holdFilling(topic)
  }
  const filling = facts.letterHolds.filter(({ share }) => share > 1 / 2)
  for (const topic of new Set(filling.map(({ topic }) => topic))) yield letterHoldFilling(topic)
  for (const one of [
    ...facts.failed.map(jobsFailing),
    ...facts.deleted.map(unreadRecordsDeleted),
  ]) {
    const evidence = `${one.evidence} This counts the partitions on node ${node}.`
    yield { ...one, evidence, subject: { ...one.subject, node } }
  }
}

/** Without a group, the topic is a dead-letter topic. */
function jobsFailing({ group, topic, count }: RecentCount): Guarded<Finding> {
  const failed = `${counted(count, 'job')} failed for good`
  if (group !== undefined) {
    return {
      ...ofKind('jobs-failing'),
      ...ofReader(group, topic),
      title: `Queue ${nameText(group)} discards failed jobs of ${topic}`,
      evidence: `${failed}, and the group has no dead-letter topic.`,
      action: 'Fix the error that the workers log, and give them a dead-letter topic.',
    }
  }
  return {
    ...ofKind('jobs-failing'),
    title: `Failed jobs are arriving in ${topic}`,
    ...ofTopic(topic),
    evidence: `${failed}.`,
    action: 'Fix the error that the dead letters name, and then replay them.',
  }
}

function ofTopic(topic: string) {
  const needs = [describeTopic(topic)]
  return { resource: topic, subject: { topic }, details: [], durationMs: 0, needs }
}

function holdFilling(topic: string): Guarded<Finding> {
  return {
    ...ofKind('retention-hold-filling'),
    ...ofTopic(topic),
    title: `Queue ${topic} may soon reject new jobs`,
    evidence:
      'In one of its partitions, unfinished jobs use over half of `queue.retention.hold.bytes`.',
    action: START_WORKERS,
  }
}

function letterHoldFilling(topic: string): Guarded<Finding> {
  return {
    ...holdFilling(topic),
    title: `Dead-letter topic ${topic} is filling up with failed jobs`,
    evidence: 'In one of its partitions, they use over half of `queue.retention.hold.bytes`.',
    action: 'Replay or discard the failed jobs, with `odradek queue replay` or `discard`.',
  }
}

function queueFull(topic: string): Guarded<Finding> {
  return {
    ...ofKind('queue-full'),
    ...ofTopic(topic),
    title: `Queue ${topic} rejects new jobs`,
    evidence: 'In one of its partitions, unfinished jobs exceed `queue.retention.hold.bytes`.',
    action: START_WORKERS,
  }
}

function deadLettersBlocked(group: string, topic: string): Guarded<Finding> {
  return {
    ...ofKind('dead-letters-blocked'),
    ...ofReader(group, topic),
    title: `Queue ${nameText(group)} cannot write the dead letters of ${topic}`,
    evidence: 'The failed records are kept, but delivery stops once they fill the in-flight limit.',
    action: 'Fix the dead-letter topic as the log event share.dead_letter_failed says.',
  }
}

function turnsLimited({
  group,
  topic,
  isStalled,
}: QueueFacts['limited'][number]): Guarded<Finding> {
  return {
    ...ofKind('queue-turns-limited'),
    ...(isStalled && { severity: 'warning' }),
    ...ofReader(group, topic),
    title: `Not all keys of queue ${topic} take turns`,
    evidence:
      'A partition has reached a limit on waiting jobs, retries or keys, so later jobs wait in ' +
      'the order in which they were added.' +
      (isStalled ? ' The limits of their keys let none of the earlier jobs start now.' : ''),
    action:
      'Find the longest backlogs with `odradek queue describe`, and add workers. If the ' +
      'workers are idle, add partitions or relax the limits per key.',
  }
}
