import { counted, nameText } from '../../../base/units.ts'
import { ofKind } from '../findings/catalogue.ts'
import type { Finding } from '../findings/finding.ts'
import { describeGroup, describeTopic, type Guarded } from '../findings/visibility.ts'
import type { Deletion } from '../samples/deleted-records.ts'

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
