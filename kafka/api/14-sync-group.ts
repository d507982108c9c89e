/** The handler and required ACLs of SyncGroup. */
import { INCONSISTENT_GROUP_PROTOCOL } from '../../base/wire/errors.ts'
import { syncGroup as schema } from '../../base/wire/messages/14-sync-group.ts'
import { EMPTY_BYTES } from '../../base/wire/reader.ts'
import { defineApi } from './define.ts'

export const syncGroup = defineApi(schema, {
  requiredAcls: { whole: [{ to: 'read', on: 'group', name: ({ groupId }) => groupId }] },
  handle(context, request) {
    // From v5 on, members must send the protocol type and name (KIP-559).
    const isSilent = request.protocolType === null || request.protocolName === null
    if (context.apiVersion >= 5 && isSilent) {
      return { errorCode: INCONSISTENT_GROUP_PROTOCOL, assignment: EMPTY_BYTES }
    }
    return context.broker.groups.syncGroup(context, request)
  },
  errorResponse: (_context, _request, { errorCode }) => ({ errorCode, assignment: EMPTY_BYTES }),
})
