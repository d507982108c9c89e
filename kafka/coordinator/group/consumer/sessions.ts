/** The volatile state of the members of consumer groups, which is mainly their timeouts. */
import { NONE } from '../../../../base/wire/errors.ts'
import type { ShardPort } from '../../shard.ts'
import { ScheduledTask } from '../../timers.ts'
import type { GroupDeps } from '../options.ts'
import type { GroupRecord } from '../records.ts'
import type { ConsumerGroup } from './consumer-group.ts'
import { UNREVOKED_PARTITIONS } from './reconcile.ts'

export type Expiry = 'member-expired' | 'rebalance-expired'

/** Removes a member and returns an error code. */
type Expire = (group: ConsumerGroup, memberId: string, reason: Expiry) => number

/** The delay before a member is removed, if the log did not allow it. */
const EXPIRE_AGAIN_MS = 1000

export interface Session {
  readonly timeout: ScheduledTask
  /** The deadline for a revocation, or for the next JoinGroup or SyncGroup of a classic member. */
  readonly rebalanceTimeout: ScheduledTask
  /** True if the last response told the member to use the short heartbeat interval. */
  isHurried: boolean
  /** True once the member has reported that it owns exactly its current assignment. */
  isAcknowledged: boolean
}

export class Sessions {
  readonly #deps: GroupDeps
  readonly #port: ShardPort<GroupRecord>
  readonly #expire: Expire
  readonly #groups = new Map<ConsumerGroup, Map<string, Session>>()

  constructor(deps: GroupDeps, port: ShardPort<GroupRecord>, expire: Expire) {
    this.#deps = deps
    this.#port = port
    this.#expire = expire
  }

  /** The member must be in the group. */
  of(group: ConsumerGroup, memberId: string): Session {
    return this.#groups.get(group)!.get(memberId)!
  }

  /** Starts or stops a member's timeouts according to its records, whenever one is replayed. */
  follow(group: ConsumerGroup, memberId: string): void {
    const { timers } = this.#port
    const member = group.members.get(memberId)
    const sessions = this.#groups.get(group) ?? new Map<string, Session>()
    let session = sessions.get(memberId)
    if (member === undefined) {
      if (session === undefined) return
      timers.cancel(session.timeout)
      timers.cancel(session.rebalanceTimeout)
      sessions.delete(memberId)
      if (sessions.size === 0) this.#groups.delete(group)
      return
    }
    if (session === undefined) {
      session = {
        timeout: this.#task(group, memberId, 'member-expired'),
        rebalanceTimeout: this.#task(group, memberId, 'rebalance-expired'),
        isHurried: false,
        isAcknowledged: false,
      }
      this.#groups.set(group, sessions.set(memberId, session))
      this.renew(group, memberId)
    }
    if (member.classicMemberMetadata !== null) return
    if (group.assignmentOf(memberId).state === UNREVOKED_PARTITIONS) this.expect(group, memberId)
    else timers.cancel(session.rebalanceTimeout)
  }

  #task(group: ConsumerGroup, memberId: string, reason: Expiry): ScheduledTask {
    const { timers } = this.#port
    const task = new ScheduledTask(() => {
      if (this.#expire(group, memberId, reason) === NONE || !group.members.has(memberId)) return
      timers.set(task, EXPIRE_AGAIN_MS)
    })
    return task
  }

  /** Restarts the session timeout and returns its length. */
  renew(group: ConsumerGroup, memberId: string): number {
    const timeoutMs =
      group.members.get(memberId)!.classicMemberMetadata?.sessionTimeoutMs ??
      Number(this.#deps.cluster.groupSetting(group.groupId, 'consumer.session.timeout.ms'))
    this.#port.timers.set(this.of(group, memberId).timeout, timeoutMs)
    return timeoutMs
  }

  /** Starts the rebalance timeout unless it is already running. */
  expect(group: ConsumerGroup, memberId: string): void {
    const { rebalanceTimeout } = this.of(group, memberId)
    if (rebalanceTimeout.isSet) return
    const timeoutMs = Math.max(0, group.members.get(memberId)!.rebalanceTimeoutMs)
    this.#port.timers.set(rebalanceTimeout, timeoutMs)
  }

  cancelRebalanceTimeout(group: ConsumerGroup, memberId: string): void {
    this.#port.timers.cancel(this.of(group, memberId).rebalanceTimeout)
  }
}
