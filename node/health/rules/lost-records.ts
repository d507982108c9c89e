/** The rule for records that may have been acknowledged, and that no partition serves any more. */

import type { Warning } from '../findings/finding.ts'
import { describeTopic } from '../findings/visibility.ts'
import type { LostRecords } from '../samples/lost-records.ts'
import { listOf } from './placement.ts'

export function* lostRecordWarnings(nodeId: number, lost: LostRecords): Generator<Warning> {
  const [folders, partitions] = [lost.folders, lost.partitions()]
  if (folders.length > 0) {
    yield {
      kind: 'records-missing',
      resource: `node-${nodeId}`,
      evidence: `Node ${nodeId} has records in quarantine: ${listOf(folders)}.`,
      evidenceNeeds: folders.map(permissionFor),
      action:
        'Run `odradek topic append FOLDER` to add those that the topic lacks, and then delete ' +
        'the folder.',
    }
  }
  if (partitions.length === 0) return
  yield {
    kind: 'records-missing',
    resource: `partitions-of-node-${nodeId}`,
    evidence:
      'These partitions have continued after an unclean election or the loss of their only ' +
      `copy: ${listOf(partitions)}.`,
    evidenceNeeds: partitions.map(permissionFor),
    action:
      'Restore a backup or produce the records again if you need them, and then delete ' +
      `${lost.path} on node ${nodeId}.`,
  }
}

/** Takes the name of a partition, or the path of its quarantine folder. */
const permissionFor = (name: string) =>
  describeTopic(name.replace(/^.*\/|-\d+(\.[^.]*-stray)?$/g, ''))
