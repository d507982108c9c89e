/** The handler and required ACLs of DescribeMirror. */
import { describeMirror as schema } from '../../base/wire/messages/mirror.ts'
import { backupFailure } from './1001-describe-backups.ts'
import { defineApi } from './define.ts'

export const describeMirror = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'describe', on: 'cluster' }] },
  handle({ broker, permissions }, { checksSource }) {
    // Whoever may change the mirror must see all of it.
    const seesAll = permissions.allows('alter', 'cluster')
    const isVisible = (name: string) => seesAll || permissions.allows('describe', 'topic', name)
    return broker.mirror!.describe(checksSource, isVisible)
  },
  errorResponse: (_context, _request, failure) => backupFailure(failure),
})
