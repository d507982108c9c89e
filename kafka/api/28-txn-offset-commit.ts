/** The handler and required ACLs of TxnOffsetCommit. */
import { INVALID_GROUP_ID } from '../../base/wire/errors.ts'
import { txnOffsetCommit as schema } from '../../base/wire/messages/28-txn-offset-commit.ts'
import { commitExisting, failAll } from './08-offset-commit.ts'
import { defineApi } from './define.ts'
import { topicName } from './required-acls.ts'

export const txnOffsetCommit = defineApi(schema, {
  requiredAcls: {
    whole: [
      { to: 'write', on: 'transactionalId', name: ({ transactionalId }) => transactionalId },
      { to: 'read', on: 'group', name: ({ groupId }) => groupId },
    ],
    parts: [
      {
        list: 'topics',
        answers: 'topics',
        needs: [{ to: 'read', on: 'topic', name: topicName }],
      },
    ],
  },
  async handle(context, request) {
    const { data, groups } = context.broker
    if (request.groupId === '') return failAll(request, INVALID_GROUP_ID)
    return await commitExisting(data, request, (topics) =>
      groups.txnOffsetCommit(context, { ...request, topics }),
    )
  },
  errorResponse: (_context, request, { errorCode }) => failAll(request, errorCode),
})
