/** The list of all checkers. Each reads a history and reports violations under its own codes. */
import { unavailability } from './availability.ts'
import { disorderedRows, lostKeys, unwrittenRows } from './compacted-topics.ts'
import { endsThatGoBack, staleLatest, watermarksThatGoBack, wrongSearches } from './ends.ts'
import {
  commitsThatRegress,
  doubleOwners,
  staleCommits,
  unprocessedCommits,
  wrongBookmarks,
} from './groups.ts'
import type { History, Violation } from './history.ts'
import { membersBehind, membersWithoutDisk, prematureReplicaRemovals } from './in-sync.ts'
import { lostJobs } from './jobs.ts'
import { twoLeaders } from './leaders.ts'
import { memoryBeyondLimit } from './memory.ts'
import { metadataOrder } from './metadata.ts'
import { externalPolls, internalPolls, skippedRecords } from './polls.ts'
import {
  corruptReads,
  duplicates,
  inconsistentOffsets,
  lostWrites,
  producerOrder,
  realtimeInversions,
  unseenWrites,
  unwrittenReads,
  vanishedReads,
} from './records.ts'
import { divergedReplicas } from './replicas.ts'
import { abortedReads, stuckStableOffsets, tornTransactions, zombies } from './transactions.ts'
import { deletedRecords, earlyDeletions, lostStarts, recreatedTopics } from './trims.ts'
import { leadersWithoutVotes, votesThatGoBack } from './votes.ts'

export type Checker = (history: History) => Violation[]

/**
 * The order matters: only the first violation of a seed is printed, so the checkers whose
 * violations help most with a diagnosis come first.
 */
export const CHECKERS: readonly Checker[] = [
  lostWrites,
  unseenWrites,
  inconsistentOffsets,
  duplicates,
  lostStarts,
  deletedRecords,
  earlyDeletions,
  recreatedTopics,
  zombies,
  abortedReads,
  tornTransactions,
  stuckStableOffsets,
  lostJobs,
  vanishedReads,
  unwrittenReads,
  corruptReads,
  producerOrder,
  realtimeInversions,
  internalPolls,
  externalPolls,
  skippedRecords,
  lostKeys,
  unwrittenRows,
  disorderedRows,
  staleLatest,
  endsThatGoBack,
  watermarksThatGoBack,
  wrongSearches,
  membersBehind,
  membersWithoutDisk,
  prematureReplicaRemovals,
  doubleOwners,
  commitsThatRegress,
  staleCommits,
  unprocessedCommits,
  wrongBookmarks,
  twoLeaders,
  votesThatGoBack,
  leadersWithoutVotes,
  divergedReplicas,
  metadataOrder,
  memoryBeyondLimit,
  unavailability,
]

export function checkAll(history: History): Violation[] {
  return CHECKERS.flatMap((checker) => checker(history))
}
