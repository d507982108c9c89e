/** The handler and required ACLs of DescribeMirror. */
import { describeMirror as schema } from '../../base/wire/messages/mirror.ts'
import { backupFailure } from './1001-describe-backups.ts'
import { defineApi } from './define.ts'

export const describeMirror = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle: ({ broker }, { checksSource }) => broker.mirror!.describe(checksSource),
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})
