/** The handler and required ACLs of StartBackupJob. */
import { startBackupJob as schema } from '../../base/wire/messages/backups.ts'
import { backupFailure } from './1001-describe-backups.ts'
import { defineApi } from './define.ts'

const TOPICS_MAX = 10_000

export const startBackupJob = defineApi(schema, {
  // Whoever may alter the cluster may also create ACLs, and so has access to every topic.
  requiredAcls: { whole: [{ to: 'alter', on: 'cluster' }] },
  names: ({ kind, backupId, topics, targetName }) => [
    `${kind} ${backupId}`.trim(),
    ...topics,
    ...(targetName ? [targetName] : []),
  ],
  handle: ({ broker }, request) =>
    broker.backups!.start({
      ...request,
      topics: [...request.topics],
      configs: [...request.configs],
    }),
  excess: ({ topics }) =>
    topics.length > TOPICS_MAX ? `A request can name at most ${TOPICS_MAX} topics.` : undefined,
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})
