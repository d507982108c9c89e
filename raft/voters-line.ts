/** Logs changes to the voter set, and reports a configured voter that is not in it. */
import type { Logger } from '../base/logger.ts'
import type { Member, Membership } from './messages.ts'
import { isJoint, isVoter } from './quorum.ts'

export class VotersLine {
  readonly #logger: Logger
  readonly #self: Member
  /** The node IDs of the configured voters. */
  readonly #namedIds: readonly number[]
  #said: Membership

  constructor(
    parts: { readonly logger: Logger; readonly member: Member; readonly voters: readonly Member[] },
    membership: Membership,
  ) {
    this.#logger = parts.logger
    this.#self = parts.member
    this.#namedIds = parts.voters.map(({ nodeId }) => nodeId)
    this.#said = membership
    this.#sayOwn(membership)
  }

  look(membership: Membership): void {
    if (membership === this.#said || isJoint(membership)) return
    const before = this.#said
    this.#said = membership
    const voters = namesOf(membership)
    if (namesOf(before).join() !== voters.join()) {
      this.#logger.info('The voters of the metadata quorum are these from now on.', { voters })
    }
    if (isVoter(before, this.#self) !== isVoter(membership, this.#self)) this.#sayOwn(membership)
  }

  #sayOwn(membership: Membership): void {
    if (isVoter(membership, this.#self)) return
    const { nodeId, directoryId: directory } = this.#self
    if (!this.#namedIds.includes(nodeId)) return
    const ids = membership.voters.map((voter) => voter.nodeId)
    const others = this.#namedIds.filter((id) => id !== nodeId && !ids.includes(id))
    if (!ids.includes(nodeId)) {
      // This is normal for a node that is about to be added or has been removed.
      const message =
        'This node is among the voters of its settings, and not of the quorum: ' +
        'it follows without a vote until it is added as a voter.'
      if (others.length === 0) this.#logger.info(message)
      else this.#logger.warn(message, { voters: ids, settings: this.#namedIds })
      return
    }
    this.#logger.warn(
      'This node is among the voters of its settings, and its directory not among those of the ' +
        'quorum: it follows without a vote.',
      { directory },
    )
  }
}

const namesOf = ({ voters }: Membership): string[] =>
  voters.map(({ nodeId, directoryId }) => `${nodeId} (${directoryId})`)
