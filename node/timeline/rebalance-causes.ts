/** Explains the reasons that a coordinator records for a rebalance. */
import type { RebalanceReason } from '../../kafka/coordinator/probe.ts'

const CAUSES: Readonly<Record<RebalanceReason, string>> = {
  'member-joined': 'a member joined',
  'member-rejoined': 'a member rejoined',
  'member-left': 'a member left',
  'member-expired': "a member's session expired",
  'sync-expired': 'a member did not fetch its assignment in time',
  'static-member-replaced': 'a static member was replaced',
  'assignment-lost': 'the assignment could not be stored',
  'over-capacity': 'the group exceeded its maximum size',
  'subscription-changed': 'a member changed its subscription',
  'topics-changed': 'the subscribed topics changed',
  'rebalance-expired': 'a member did not revoke its partitions in time',
  'group-converted': 'the group changed its protocol',
  'coordinator-changed': 'the coordinator moved during a rebalance',
}

/** Returns a clause that completes "The group rebalanced because". */
export const causeText = (reason: RebalanceReason): string => CAUSES[reason]
