/**
 * Every way in which a replica can be in doubt, and the table that chooses the remedy for each
 * (docs/internals/replica-integrity.md).
 */
import type { UnreadablePart } from '../files/unreadable.ts'
import type { CorruptRange, SalvagedPiece } from '../segment/corrupt-ranges.ts'

export type Doubt =
  /** A reader found wrong or unreadable bytes in this segment, which is not verified yet. */
  | ({ readonly kind: 'suspect' } & CorruptRange)
  /** These records are corrupt, unreadable or missing. They are not served. */
  | ({ readonly kind: 'hole' } & CorruptRange)
  /** A leader epoch may begin in a hole, so a diverged copy could pass for its records. */
  | { readonly kind: 'hidden-epochs' }
  /** The records of this segment can be read now, but its file is damaged or gone. */
  | ({ readonly kind: 'unsound-file' } & CorruptRange)
  /** A leader cannot fill a hole at present, although another replica may have the records. */
  | { readonly kind: 'repair-blocked' }
  /** Reads of a segment keep failing, with any error. */
  | { readonly kind: 'read-failed'; readonly error: unknown }
  /** The log is wrong from this offset on, and no copy can be combined with it. */
  | { readonly kind: 'unrepairable'; readonly fromOffset: number }
  /** Recovery truncated this many bytes, which may have been acknowledged records. */
  | { readonly kind: 'truncated'; readonly bytes: number }
  /** The last batches before that truncation may be misdirected writes of another log. */
  | { readonly kind: 'uncertain-end' }
  /** The leader could not replace that end, and the follower has not caught up with it since. */
  | { readonly kind: 'unverified-end' }
  /** Recovery kept these intact batches from after a torn write. */
  | { readonly kind: 'salvage'; readonly pieces: readonly SalvagedPiece[] }
  /** At startup, the last batch has a leader epoch that has not begun. */
  | { readonly kind: 'epoch-ahead' }
  /** A leader's log has epochs after its own, so followers must not truncate to match it. */
  | { readonly kind: 'future-epochs' }
  /** The first records were lost rather than deleted, and their offsets are not known. */
  | { readonly kind: 'lost-start' }
  /** The log was opened without records that an earlier run knew to be committed. */
  | { readonly kind: 'short' }
  /** The log directory is older than the node's last run, as after a restored backup. */
  | { readonly kind: 'stale-directory' }
  /** A follower has committed records that its leader lacks. */
  | { readonly kind: 'disputed' }
  /** The controller kept that leader, but the records cannot be copied before their truncation. */
  | { readonly kind: 'quarantine-blocked' }
  /** The log can be opened only without bytes that cannot be read, so its end is not known. */
  | ({ readonly kind: 'unreadable'; readonly error: unknown } & UnreadablePart)
  /** A write or an fsync failed, or the log cannot be opened. */
  | {
      readonly kind: 'storage-failed'
      readonly error: unknown
      /** The end that could not be read before a shortage made the attempts fail earlier. */
      readonly part?: UnreadablePart | undefined
    }
  /** The log had durable records, and its directory is gone. */
  | { readonly kind: 'missing-log' }

export type DoubtKind = Doubt['kind']

export type Remedy =
  /** Verify the segment, fill its holes from any replica, and replace its file. */
  | 'repair-range'
  /** Before leading or following, restore the end of the log from the other replicas. */
  | 'restore-tail'
  /** Leave the ISR, truncate the doubtful part, and fetch it from the leader again. */
  | 'refetch'
  /** Like `refetch`, but stay in the ISR until the leader has compared the two logs. */
  | 'compare-and-refetch'
  /** Keep fetching until the replica is in the ISR. */
  | 'catch-up'
  /** Ask the controller to elect another in-sync replica. */
  | 'hand-over'
  /** Let no follower truncate records that the repair may need. */
  | 'keep-copies'
  /** Accept neither producers nor followers. */
  | 'reject-writes'
  /** Take the log as it is, because the followers will now match it. */
  | 'accept'
  /** Tell the controller before this broker is unfenced. */
  | 'report'
  /** Keep the records, and object to the leader until they are safe. */
  | 'object'
  /** Stay offline until other replicas are known to have the records, then drop them. */
  | 'await-copy'
  /** Stay offline until the operator acts. */
  | 'stay-offline'

export type Role = 'leader' | 'follower'

/** What the controller learns at startup, from the least to the most serious. */
export const EVIDENCE = ['whole', 'cut', 'short', 'missing'] as const
export type Evidence = (typeof EVIDENCE)[number]

export interface Rule extends Readonly<Record<Role, Remedy>> {
  readonly evidence: Evidence
  /** The doubt holds only in the leader epoch in which it arose. */
  readonly endsWithEpoch: boolean
}

function rule(leader: Remedy, follower: Remedy, evidence: Evidence, until?: 'next epoch'): Rule {
  return { leader, follower, evidence, endsWithEpoch: until !== undefined }
}

/** The columns are the remedy on a leader, the remedy on a follower, and the evidence. */
export const RULES: Readonly<Record<DoubtKind, Rule>> = {
  suspect: rule('repair-range', 'repair-range', 'whole'),
  hole: rule('repair-range', 'repair-range', 'cut'),
  'hidden-epochs': rule('keep-copies', 'repair-range', 'cut'),
  'unsound-file': rule('repair-range', 'repair-range', 'whole'),
  'repair-blocked': rule('hand-over', 'repair-range', 'whole', 'next epoch'),
  'read-failed': rule('hand-over', 'repair-range', 'whole', 'next epoch'),
  unrepairable: rule('hand-over', 'refetch', 'whole'),
  truncated: rule('report', 'report', 'cut'),
  'uncertain-end': rule('accept', 'compare-and-refetch', 'cut'),
  'unverified-end': rule('accept', 'catch-up', 'cut'),
  salvage: rule('restore-tail', 'restore-tail', 'whole'),
  'epoch-ahead': rule('restore-tail', 'restore-tail', 'whole'),
  'future-epochs': rule('reject-writes', 'refetch', 'whole', 'next epoch'),
  'lost-start': rule('accept', 'compare-and-refetch', 'short'),
  short: rule('report', 'report', 'short'),
  'stale-directory': rule('report', 'report', 'whole'),
  disputed: rule('object', 'object', 'whole', 'next epoch'),
  'quarantine-blocked': rule('object', 'object', 'whole', 'next epoch'),
  unreadable: rule('await-copy', 'await-copy', 'whole'),
  'storage-failed': rule('stay-offline', 'stay-offline', 'whole'),
  'missing-log': rule('stay-offline', 'stay-offline', 'missing'),
}
