/** Samples the failed and the deleted jobs of the partitions that this node leads. */

import { counted, nameText } from '../../../base/units.ts'
import type { NodeView } from '../../node-view.ts'
import { takesDeadLetters } from '../../share/dead-letter-topics.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { describeTopic, type Guarded } from '../findings/visibility.ts'
import { ofReader, unreadRecordsDeleted } from '../rules/unread-records.ts'
import { type RecentCount, RecentCounts } from './recent-counts.ts'

export class QueueSamples {
  readonly #node: Pick<NodeView, 'partitions' | 'coordinators' | 'settings'>
  readonly #failed = new RecentCounts()
  readonly #deleted = new RecentCounts()
  /** The last values of the counters of each replica, and of each share-partition. */
  readonly #written = new WeakMap<object, number>()
  readonly #losses = new WeakMap<object, { discarded: number; deleted: number }>()
  #deadLetters = 0

  constructor(node: Pick<NodeView, 'partitions' | 'coordinators' | 'settings'>) {
    this.#node = node
  }

  /**
   * Returns the total so far. Workers write their own dead letters and then accept the job, so only
   * the leader of the dead-letter topic sees all failures.
   */
  countDeadLetters(atMs: number): number {
    const { partitions } = this.#node
    for (const { topic, traffic } of partitions.all()) {
      const written = traffic.recordsIn - traffic.controlRecordsIn
      const count = written - (this.#written.get(traffic) ?? 0)
      if (count === 0) continue
      this.#written.set(traffic, written)
      if (!takesDeadLetters(partitions.image, topic)) continue
      this.#deadLetters += count
      this.#failed.add({ topic }, count, atMs)
    }
    return this.#deadLetters
  }

  *sample(atMs: number): Generator<Guarded<Finding>> {
    this.countDeadLetters(atMs)
    for (const led of this.#node.coordinators.shares.fetches.partitions.all()) {
      const losses = led.state?.losses
      const place = { group: led.key.groupId, topic: led.replica.topic }
      if (led.deadLetterFailure !== undefined) yield deadLettersBlocked(place.group, place.topic)
      if (losses === undefined) continue
      const { discarded = 0, deleted = 0 } = this.#losses.get(losses) ?? {}
      this.#losses.set(losses, { ...losses })
      if (losses.discarded > discarded) this.#failed.add(place, losses.discarded - discarded, atMs)
      if (losses.deleted > deleted) this.#deleted.add(place, losses.deleted - deleted, atMs)
    }
    for (const { replica, heldBytes, hold } of this.#node.coordinators.shares.queues.all()) {
      if (heldBytes > hold.bytesMax / 2) yield holdFilling(replica.topic)
    }
    const node = this.#node.settings.nodeId
    const lost = [
      ...this.#failed.list(atMs).map(jobsFailing),
      ...this.#deleted.list(atMs).map(unreadRecordsDeleted),
    ]
    for (const one of lost) {
      const evidence = `${one.evidence} This counts the partitions on node ${node}.`
      yield { ...one, evidence, subject: { ...one.subject, node } }
    }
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
    title: `Retention may soon delete unfinished jobs of ${topic}`,
    evidence: 'In one of its partitions, they use over half of `queue.retention.hold.bytes`.',
    action: 'Start the workers of the group that `odradek queue list` shows as behind.',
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
