/** Logs changes to the voter set, and reports a configured voter that is not in it. */
import type { Logger } from '../base/logger.ts'
import type { Member, Membership } from './messages.ts'
import { isJoint, isVoter } from './quorum.ts'

export class VoterSetLogger {
  readonly #logger: Logger
  readonly #self: Member
  /** The node IDs of the configured voters. */
  readonly #namedIds: readonly number[]
  #logged: Membership

  constructor(
    deps: { readonly logger: Logger; readonly member: Member; readonly voters: readonly Member[] },
    membership: Membership,
  ) {
    this.#logger = deps.logger
    this.#self = deps.member
    this.#namedIds = deps.voters.map(({ nodeId }) => nodeId)
    this.#logged = membership
    this.#logOwnRole(membership)
  }

  update(membership: Membership): void {
    if (membership === this.#logged || isJoint(membership)) return
    const before = this.#logged
    this.#logged = membership
    const voters = namesOf(membership)
    if (namesOf(before).join() !== voters.join()) {
      this.#logger.info('Voters of the metadata quorum changed', {
        event: 'raft.voters_changed',
        voters,
      })
    }
    if (isVoter(before, this.#self) !== isVoter(membership, this.#self))
      this.#logOwnRole(membership)
  }

  #logOwnRole(membership: Membership): void {
    if (isVoter(membership, this.#self)) return
    const { nodeId, directoryId: directory } = this.#self
    if (!this.#namedIds.includes(nodeId)) return
    const ids = membership.voters.map((voter) => voter.nodeId)
    const others = this.#namedIds.filter((id) => id !== nodeId && !ids.includes(id))
    if (!ids.includes(nodeId)) {
      // This is normal for a node that is about to be added or has been removed.
      const message =
        'This node is in controller.quorum.voters but is not a voter of the quorum; ' +
        'it runs as an observer until it is added'
      const event = 'raft.not_a_voter'
      if (others.length === 0) this.#logger.info(message, { event })
      else this.#logger.warn(message, { event, voters: ids, settings: this.#namedIds })
      return
    }
    this.#logger.warn(
      'The quorum lists this voter under a different directory ID; ' +
        'it runs as an observer until it has caught up',
      { event: 'raft.voter_directory_changed', directory },
    )
  }
}

const namesOf = ({ voters }: Membership): string[] =>
  voters.map(({ nodeId, directoryId }) => `${nodeId} (${directoryId})`)
