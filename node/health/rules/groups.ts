/** The rules for a group whose records wait for too long, or are deleted before it reads them. */

import { commandOf } from '../../../base/shell-command.ts'
import { counted, durationText, nameText } from '../../../base/units.ts'
import { MAX_WAIT } from '../../../kafka/config/group-settings.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import { describeGroup, describeTopic, detailsOf } from '../findings/visibility.ts'
import type { Deletion } from '../samples/deleted-records.ts'
import type { GroupFacts } from '../samples/groups.ts'
import type { ReaderFacts, WaitingPartition } from '../samples/waits.ts'
import { rebalanceStorms } from './rebalance-storm.ts'

export function groupFindings(facts: GroupFacts): Guarded<Finding>[] {
  return [
    ...facts.deletions.map(unreadRecordsDeleted),
    ...facts.readers.flatMap((reader) => [...lateConsumers(reader)]),
    ...rebalanceStorms(facts.group, facts.rebalances, facts.wallMs),
  ]
}

/** Returns the fields of a finding about what a group does with a topic. */
export function ofReader(group: string, topic: string) {
  const needs = [describeGroup(group), describeTopic(topic)]
  return { resource: topic, subject: { group, topic }, details: [], durationMs: 0, needs }
}

export function unreadRecordsDeleted(deletion: Deletion): Guarded<Finding> {
  const { group = '', topic, count, behind = [] } = deletion
  const reset =
    behind.length > 0 ? ` These partitions need an offset reset: ${behind.join(', ')}.` : ''
  return {
    ...ofKind('unread-records-deleted'),
    ...ofReader(group, topic),
    title: `Records of ${topic} were deleted before group ${nameText(group)} read them`,
    evidence:
      `Retention or DeleteRecords has removed up to ${counted(count, 'record')} after the ` +
      `group's offsets. The lag does not include them.${reset}`,
    action:
      'Raise the retention of the topic, and restore the records if the application needs them. ' +
      'Then reset the offsets, or, if the group has given up the topic, delete them with ' +
      '`odradek group delete NAME --topic TOPIC`.',
  }
}

const CHECK_CONSUMER = 'Check the log of the consumer, which may fail or hang.'

/** Only the wait decides whether a group is reported. Members and commits select the finding. */
function* lateConsumers(facts: ReaderFacts): Generator<Guarded<Finding>> {
  const { partitions, limitMs } = facts
  const blocked = partitions.find(({ lag, blockedMs }) => lag === 0 && blockedMs >= limitMs)
  if (blocked !== undefined) yield blockedFinding(facts, blocked)
  const late = partitions.filter(({ wait }) => wait.waitedMs >= limitMs)
  late.sort((a, b) => b.wait.waitedMs - a.wait.waitedMs || a.partition - b.partition)
  const stuck = late.filter(({ wait, isOwnerBusy }) => wait.assignedMs >= limitMs && !isOwnerBusy)
  if (stuck.length > 0) yield stuckFinding(facts, stuck[0]!, stuck.slice(1))
  const worst = late.find(({ isCommitted }) => isCommitted)
  if (worst === undefined) return
  const isStalled = late.every(({ wait }) => wait.stalledMs >= limitMs) && !worst.isOwnerBusy
  if (isStalled || !facts.mayHaveBacklog)
    yield staleFinding(facts, worst, isStalled && !facts.hasMembers, stuck.length > 0)
}

function declaration(group: string): string {
  const options = ['--config', `${MAX_WAIT}=DURATION`]
  const command = commandOf(
    'odradek group alter',
    [nameText(group) === group ? group : 'NAME'],
    options,
  )
  return `If such a wait is normal, declare it with \`${command}\`, where -1 means any wait.`
}

function staleFinding(
  facts: ReaderFacts,
  worst: WaitingPartition,
  isStopped: boolean,
  isStuck: boolean,
): Guarded<Finding> {
  const { group, topic, isQueue, limitMs } = facts
  let remedy = isQueue
    ? 'Check that the running jobs finish, or add workers.'
    : 'Add consumers, or speed them up.'
  if (isStuck) remedy = CHECK_CONSUMER
  if (isStopped) remedy = 'Start its application.'
  return {
    ...ofKind('consumer-stale'),
    ...ofReader(group, topic),
    ...(isStopped && { conditions: ['stopped'] }),
    title: `Group ${nameText(group)} ${isStopped ? 'no longer reads' : 'is behind on'} ${topic}`,
    evidence:
      `Records of ${topic}-${worst.partition} have waited for at least ` +
      `${durationText(worst.wait.waitedMs)}, and the group allows ${durationText(limitMs)}.`,
    action: `${remedy} ${declaration(group)}`,
  }
}

function stuckFinding(
  { group, topic, isQueue }: ReaderFacts,
  { partition, offset, isCommitted, lag, wait, owner }: WaitingPartition,
  others: readonly WaitingPartition[],
): Guarded<Finding> {
  const place = `${topic}-${partition}`
  const more = others.length === 0 ? '' : ` and ${counted(others.length, 'other partition')}`
  const waited = durationText(wait.assignedMs)
  const isUncommitted = !isCommitted && others.every((one) => !one.isCommitted)
  return {
    ...ofKind('stuck-consumer'),
    ...ofReader(group, topic),
    title: `${isQueue ? 'Queue' : 'Group'} ${nameText(group)} is stuck on ${place}${more}`,
    resource: isQueue ? topic : place,
    subject: { group, topic, partition, ...(isCommitted && { offset: String(offset) }) },
    ...(isUncommitted && { conditions: ['uncommitted'] }),
    evidence: isCommitted
      ? `The group has stayed at offset ${offset} of ${place} for ${waited}, although the ` +
        `partition is assigned and has ${counted(lag, 'unread record')}.`
      : `The group has no committed offset in ${place}, although the partition is assigned and ` +
        `has received ${counted(lag, 'record')} since then, the first of them ${waited} ago.`,
    action: `${CHECK_CONSUMER} ${declaration(group)}`,
    details: detailsOf({
      Member: owner?.memberId,
      'Client ID': owner?.clientId,
      Host: owner?.clientHost.replace(/^\//, ''),
      'Next record': isCommitted ? offset : null,
      'Other stuck partitions': others.map((one) => one.partition).join(', '),
    }),
    durationMs: Math.round(wait.assignedMs),
  }
}

function blockedFinding(
  { group, topic }: ReaderFacts,
  { partition, blockedMs }: WaitingPartition,
): Guarded<Finding> {
  return {
    ...ofKind('transaction-open-for-long'),
    title: `An open transaction holds back ${topic}`,
    resource: topic,
    subject: { topic },
    evidence:
      `It has blocked ${topic}-${partition} for ${durationText(blockedMs)}, which is longer than ` +
      `the \`${MAX_WAIT}\` of a group that waits for it.`,
    action:
      'Find it with `odradek transaction list --open 60`, and restart its application. ' +
      'Read the runbook before you abort it, which discards its records.',
    details: [{ label: 'Waiting group', value: group, needs: [describeGroup(group)] }],
    durationMs: blockedMs,
    needs: [describeTopic(topic)],
  }
}
