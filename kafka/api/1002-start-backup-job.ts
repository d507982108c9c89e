// StartBackupJob, v0
// Odradek's own API, which makes the controller create, restore or verify a backup

import { response, startRequest } from '../../wire/messages/backups.ts'
import { backupFailure } from './1001-describe-backups.ts'
import { defineApi } from './define.ts'

const TOPICS_MAX = 10_000

export const startBackupJob = defineApi({
  key: 1002,
  name: 'StartBackupJob',
  versions: [0, 0],
  flexibleSince: 0,
  request: startRequest,
  response,
  // Whoever may alter the cluster may also create ACLs, and so has access to every topic.
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ kind, backupId, topics }) => [`${kind} ${backupId}`.trim(), ...topics],
  handle: ({ broker }, request) =>
    broker.backups!.start({ ...request, topics: [...request.topics] }),
  excess: ({ topics }) =>
    topics.length > TOPICS_MAX ? `A request can name at most ${TOPICS_MAX} topics.` : undefined,
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})
