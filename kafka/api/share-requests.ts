/** The checks that the handlers of share group requests have in common. */
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import { SHARE_GROUPS_DISABLED, type ShareReader } from '../share-ports.ts'
import type { Failure, HandlerContext } from './define.ts'

/** The length of a UUID in its longest text form. */
const MEMBER_ID_CHARACTERS_MAX = 36
/** Records store a group ID as a string with an int16 length. */
const GROUP_ID_BYTES_MAX = 0x7fff

export function invalid(message: string): Failure {
  return { errorCode: INVALID_REQUEST, message }
}

/** Checks a request that changes a group. */
export function checkGroup({ broker }: HandlerContext, groupId: string): Failure | undefined {
  if (!broker.shareGroups.isEnabled) return SHARE_GROUPS_DISABLED
  if (Buffer.byteLength(groupId) <= GROUP_ID_BYTES_MAX) return undefined
  return invalid(`The group ID is longer than ${GROUP_ID_BYTES_MAX} bytes.`)
}

/** Checks a request from a member. */
export function checkMember(
  context: HandlerContext,
  { groupId, memberId }: { readonly groupId: string | null; readonly memberId: string | null },
): Failure | undefined {
  const failure = checkGroup(context, groupId ?? '')
  if (failure !== undefined) return failure
  if (!groupId?.trim()) return invalid('The group ID must not be empty.')
  if (memberId?.trim() && memberId.length <= MEMBER_ID_CHARACTERS_MAX) return undefined
  return invalid(`The member ID must have 1 to ${MEMBER_ID_CHARACTERS_MAX} characters.`)
}

export function readerOf({ permissions, fetchQuota }: HandlerContext): ShareReader {
  return {
    mayRead(topicId) {
      const name = permissions.topicOf(topicId)
      return name === undefined || permissions.check('read', 'topic', name)
    },
    bytesMax: fetchQuota?.fetchBytesMax ?? Number.MAX_SAFE_INTEGER,
  }
}
