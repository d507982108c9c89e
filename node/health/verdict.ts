/**
 * Decides whether the cluster is healthy. `odradek cluster health`, `odradek doctor`, the console
 * and `/api/v1/health` all present the result of this one function.
 *
 * The command computes the verdict itself, because the controller cannot see that clients fail to
 * reach a node, and may be the node that has failed.
 */

import type { Kind } from './findings/catalogue.ts'
import { CATALOGUE, HANGING_TRANSACTION, ofKind } from './findings/catalogue.ts'
import type { Finding } from './findings/finding.ts'
import { FINDING_KINDS } from './findings/finding.ts'

export type Judged = Pick<Finding, 'kind' | 'severity'> & { readonly risk?: string | undefined }

export interface Verdict {
  /** Only `degraded` makes `odradek cluster health` fail. */
  readonly status: 'healthy' | 'warning' | 'degraded'
  /** Completes the sentence "The cluster is". */
  readonly summary: string
}

/** The lack of a controller counts immediately, before the nodes report it as a stall. */
export const NO_CONTROLLER: Judged = ofKind('metadata-log-stalled')

const FAILURES: readonly string[] = [
  ...FINDING_KINDS,
  HANGING_TRANSACTION,
  'node-down',
  'node-unreachable',
  'offline-partitions',
  'under-replicated-partitions',
]

/** These concern one application or client, and say nothing about the cluster. */
const OF_APPLICATIONS: readonly string[] = [
  'tls-handshakes-failing',
  'queue-full',
  'requests-rejected',
  'unread-records-deleted',
  'transaction-open-for-long',
  'dead-letters-blocked',
  'jobs-failing',
  'stuck-consumer',
  'rebalance-storm',
  'retention-hold-filling',
  'consumer-stale',
  'hot-partition',
] satisfies Kind[]

/** A disk counts only once it is critical, because many laptops always have little free space. */
export const isClusterWarning = ({ kind, severity }: Judged): boolean =>
  kind === 'disk-filling'
    ? severity === 'critical'
    : severity !== 'info' && !OF_APPLICATIONS.includes(kind)

/** A finding that has ended is listed for a while as `info`. */
const isOpen = (kind: Kind) => (one: Judged) => one.kind === kind && isClusterWarning(one)

/** The first that matches a finding describes a cluster that is not degraded. */
const CAVEATS: readonly (readonly [matches: (finding: Judged) => boolean, text: string])[] = [
  [isOpen('certificate-expired'), 'rejecting TLS clients, because a certificate has expired'],
  [isOpen('disk-filling'), 'working, but a disk is filling up'],
  [isOpen('records-missing'), 'working, but records may be missing'],
  [isOpen('single-point-of-failure'), 'working, but cannot survive the failure of a node'],
  [({ risk }) => risk === 'records', 'working, but topics with one replica can lose records'],
  [
    ({ kind }) => kind === 'too-few-replicas',
    'working, but some topics cannot survive the failure of a node',
  ],
  [isClusterWarning, 'working, but has warnings'],
]

export function verdictOf(findings: readonly Judged[]): Verdict {
  // A kind of a later release is judged by its severity.
  const isFailure = ({ kind, severity }: Judged) =>
    FAILURES.includes(kind) || (severity === 'critical' && !(kind in CATALOGUE))
  if (findings.some(isFailure)) return { status: 'degraded', summary: 'degraded' }
  const caveat = CAVEATS.find(([matches]) => findings.some(matches))?.[1]
  if (caveat === undefined) return { status: 'healthy', summary: 'healthy' }
  return { status: 'warning', summary: caveat }
}
