/** The result of `odradek cluster verify`. Its field names appear in JSON, so they are stable. */

import {
  CLUSTER_AUTHORIZATION_FAILED,
  GROUP_AUTHORIZATION_FAILED,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
} from '../../base/wire/errors.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import { ClientError, KafkaError } from '../../libraries/client/errors.ts'
import { isExpected } from '../traffic/traffic.ts'

export const NODE_STEPS = ['connect', 'write', 'read', 'commit', 'transaction'] as const
export type NodeStep = (typeof NODE_STEPS)[number]
export type Step = NodeStep | 'create' | 'describe' | 'traffic' | 'cleanup'

export interface Problem {
  /** Null if the step concerns the whole cluster. */
  readonly node: number | null
  readonly step: Step
  /** Whether a missing permission or rejected credentials are the cause. */
  readonly isDenied: boolean
  readonly message: string
}

export interface NodeReport {
  readonly node: number
  /** Null if the node lacks the client's listener, as a dedicated controller does. */
  readonly address: string | null
  /** The steps that succeeded. */
  readonly latenciesMs: Partial<Record<NodeStep, number>>
  /** The coordinator of each step, which is another node if this one coordinates nothing. */
  readonly coordinators: { commit?: number; transaction?: number }
}

export interface TrafficReport {
  readonly durationMs: number
  readonly acknowledged: number
  readonly unacknowledged: number
  readonly lost: number
  readonly duplicated: number
  /** Acknowledged records that could be neither read back nor proven lost. */
  readonly unread: number
  readonly longestPausesMs: Readonly<Record<'write' | 'commit' | 'transaction', number>>
}

export interface Report {
  readonly verdict: 'passed' | 'failed' | 'denied' | 'interrupted'
  readonly topic: string
  readonly nodes: readonly NodeReport[]
  readonly traffic: TrafficReport | null
  readonly problems: readonly Problem[]
  /** The topic and the groups that may still exist. */
  readonly leftovers: readonly { readonly type: 'topic' | 'group'; readonly name: string }[]
}

/** One round of `--watch`. */
export type Round = Pick<Report, 'nodes' | 'problems'>

const TOPIC_OPERATIONS: Partial<Record<Step, string>> = {
  create: 'Create',
  describe: 'Read and Write',
  write: 'Write',
  transaction: 'Write',
  cleanup: 'Delete',
}

/** Describes the failure of a step. Rethrows an error that no fault of the cluster explains. */
export function problemIn(step: Step, node: number | null, error: unknown): Problem {
  if (!isExpected(error)) throw error
  const acl = error instanceof KafkaError ? missingAcl(step, error.code) : undefined
  if (acl !== undefined) {
    return {
      node,
      step,
      isDenied: true,
      message: `this user needs ${acl} with the prefix ${VERIFY_PREFIX}`,
    }
  }
  const isDenied = error instanceof ClientError && error.code === 'denied'
  return { node, step, isDenied, message: error.message }
}

function missingAcl(step: Step, code: number): string | undefined {
  switch (code) {
    // InitProducerId names the cluster if the user may write to no topic at all.
    case CLUSTER_AUTHORIZATION_FAILED:
    case TOPIC_AUTHORIZATION_FAILED:
      return `${TOPIC_OPERATIONS[step] ?? 'Read'} on topics`
    case GROUP_AUTHORIZATION_FAILED:
      return `${step === 'cleanup' ? 'Delete' : 'Read'} on groups`
    case TRANSACTIONAL_ID_AUTHORIZATION_FAILED:
      return 'Write on transactional IDs'
    default:
      return undefined
  }
}
