/**
 * Protects a working quorum from a recovery that was forced on a node that could not reach it. The
 * recovered node has the same cluster ID and a far higher term, so Raft alone would make it the
 * leader and discard everything that the quorum has committed since they parted.
 *
 * Every Raft frame names the history of its sender. A node that has a leader rejects a history with
 * a higher term, and a node of that history rejects its own once it hears the leader. Both store
 * the verdict, so that it holds in whichever order they restart. After a justified recovery, no
 * other history has a leader.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Disk } from '../../../base/disk.ts'
import { StorageError, UserError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { type Membership, type Message, NO_MEMBER_ID } from '../../../raft/messages.ts'
import type { MetadataImage } from '../image/image.ts'

const ORIGINAL = 'original'
/** The file in the metadata directory that lists the rejected histories, one per line. */
const REJECTED_FILE = 'rejected-recoveries'
/** As for an invalid setting, so that systemd does not restart the node. */
const EXIT_CODE = 2
/** A leader without a majority steps down sooner than this. */
const LEADS_FOR_MS = 3000

/** Identifies the last forced recovery in a node's metadata. Empty if it has no metadata. */
export const historyOf = ({ clusterId, recoveryId }: MetadataImage): string =>
  clusterId === undefined ? '' : (recoveryId ?? ORIGINAL)

export interface RivalRecoveriesDeps {
  readonly nodeId: number
  readonly disk: Disk
  readonly directory: string
  readonly clock: Clock
  readonly logger: Logger
  /** The history of this node. */
  history(): string
  status(): { readonly term: number; readonly leaderId: number; readonly membership: Membership }
  onFatal(error: unknown): void
}

export class RivalRecoveries {
  readonly #deps: RivalRecoveriesDeps
  readonly #rejected = new Set<string>()
  /** The leader of an earlier history that this node has heard, and since when. */
  #heard = { key: '', sinceMs: 0 }
  /** The history that this node has begun to follow, though its image may not show that yet. */
  #adopted = ''

  constructor(deps: RivalRecoveriesDeps) {
    this.#deps = deps
  }

  /** Call once the stored metadata is loaded. Throws UserError if its history was rejected. */
  load(): void {
    const { disk, directory, history } = this.#deps
    const path = `${directory}/${REJECTED_FILE}`
    if (!disk.exists(path)) return
    for (const line of disk.readFile(path).toString('latin1').split('\n')) {
      if (line !== '') this.#rejected.add(line)
    }
    if (this.#rejected.has(history())) throw this.#needlessRecovery()
  }

  /** Returns true if the message must be ignored. `history` is the sender's, or empty. */
  isRival(message: Message, history: string): boolean {
    const ownHistory = this.#deps.history()
    if (history === '' || ownHistory === '' || history === ownHistory) return false
    // A request to follow carries no term, and lets the sender hear this quorum's leader.
    if (this.#rejected.has(history)) return message.type !== 'follow'
    const own = this.#deps.status()
    if (message.term < own.term) {
      if (message.type === 'heartbeat' && ownHistory !== ORIGINAL) this.#onEarlierLeader(message)
      return false
    }
    // A recovery that has not grown beyond its first voter gives way to a later one.
    const isTentative = ownHistory !== ORIGINAL && own.membership.voters.length === 1
    const isWorking = own.leaderId !== NO_MEMBER_ID && !isTentative && history !== this.#adopted
    if (!isWorking || history === ORIGINAL || message.term === own.term) {
      this.#adopted = history
      return false
    }
    void this.#reject(history)
    this.#deps.logger.error('Ignoring a node that was recovered although this quorum works', {
      event: 'raft.rival_recovery',
      peer: message.from,
      reason: `stop node ${message.from}, and start it again with empty data directories`,
    })
    return true
  }

  #onEarlierLeader({ from, term }: Message): void {
    const { clock, history, onFatal } = this.#deps
    const key = `${from} ${term}`
    const nowMs = clock.monotonicMs()
    if (key !== this.#heard.key) this.#heard = { key, sinceMs: nowMs }
    if (nowMs - this.#heard.sinceMs < LEADS_FOR_MS) return
    this.#heard.sinceMs = Number.POSITIVE_INFINITY
    void this.#reject(history()).then(() => onFatal(this.#needlessRecovery()))
  }

  async #reject(history: string): Promise<void> {
    const { disk, directory, logger } = this.#deps
    this.#rejected.add(history)
    const lines = [...this.#rejected].map((one) => `${one}\n`).join('')
    try {
      await disk.replaceFile(`${directory}/${REJECTED_FILE}`, Buffer.from(lines))
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      logger.warn('Failed to store that a recovery is rejected', {
        event: 'raft.rival_recovery_not_stored',
        error: error.message,
      })
    }
  }

  #needlessRecovery(): UserError {
    const { nodeId } = this.#deps
    return new UserError(
      `node ${nodeId} has the metadata of \`odradek cluster recover\`, but the previous quorum ` +
        `still works. Move the data directories of node ${nodeId} elsewhere, and start it again ` +
        'with empty ones. Records that it has accepted since the recovery can be sent again ' +
        'from there with `odradek topic append`',
      EXIT_CODE,
    )
  }
}
