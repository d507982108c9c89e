/** The estimated heap sizes of groups, and the admission of new groups and members. */
import { COORDINATOR_LOAD_IN_PROGRESS, GROUP_MAX_SIZE_REACHED } from '../../../base/wire/errors.ts'
import type { Failure } from '../../api/spec.ts'
import type { AdmitState, Creator } from '../../state-budget.ts'
import type { GroupDirectory } from './group.ts'

export const EMPTY_GROUP_BYTES = 280
/** What a group needs in addition while it has members, including its rebalance history. */
export const LIVE_GROUP_BYTES = 1500
export const MEMBER_BYTES = 1200
/** A subscribed topic or an owned partition. */
export const ELEMENT_BYTES = 100
/** The tables in which a group keeps one topic of a member's assignment. */
export const TOPIC_BYTES = 600

/** Returns an error if the memory budget does not allow the member, or its group if that is new. */
export type AdmitMember = (
  creator: Creator,
  groupId: string,
  metadataBytes?: number,
) => Failure | undefined

export type AdmitBytes = (bytes: number) => boolean

export class GroupAdmission {
  readonly #admitState: AdmitState | undefined
  readonly #directoryOf: (groupId: string) => GroupDirectory | undefined

  /** `directoryOf` returns undefined unless this node coordinates the group. */
  constructor(
    admitState: AdmitState | undefined,
    directoryOf: (groupId: string) => GroupDirectory | undefined,
  ) {
    this.#admitState = admitState
    this.#directoryOf = directoryOf
  }

  readonly member: AdmitMember = (creator, groupId, metadataBytes = 0) => {
    const groups = this.#directoryOf(groupId)
    if (groups === undefined) return undefined
    const isNew = groups.get(groupId) === undefined
    const bytes = MEMBER_BYTES + metadataBytes + (isNew ? LIVE_GROUP_BYTES + groupId.length : 0)
    const message = this.#admitState?.(isNew ? 'groups' : 'members', creator, bytes)
    if (message === undefined) return undefined
    // Groups last for days, so their clients should fail. Sessions end soon, so members can retry.
    return { errorCode: isNew ? GROUP_MAX_SIZE_REACHED : COORDINATOR_LOAD_IN_PROGRESS, message }
  }

  /** A commit needs admission only for a new partition, or for longer metadata. */
  commit(creator: Creator, groupId: string): AdmitBytes {
    return (bytes) => {
      const isNew = this.#directoryOf(groupId)?.get(groupId) === undefined
      const totalBytes = bytes + (isNew ? EMPTY_GROUP_BYTES + groupId.length : 0)
      return this.#admitState?.(isNew ? 'groups' : 'offsets', creator, totalBytes) === undefined
    }
  }
}
