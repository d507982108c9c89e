/** Asks each node for its health findings, over the Kafka listener that the client already uses. */

import { CLUSTER_AUTHORIZATION_FAILED } from '../../base/wire/errors.ts'
import { describeHealth } from '../../libraries/client/admin/nodes.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { check } from '../../libraries/client/errors.ts'
import { rejectedCertificate } from './session.ts'

const RESPONSE_TIMEOUT_MS = 5000

export interface NodeFinding {
  /** The node that observed the problem. */
  readonly node: number
  readonly kind: string
  readonly resource: string
  readonly durationMs: number
  readonly offsets: string
  readonly evidence: string
  readonly action: string
}

export type ClusterWarning = Pick<NodeFinding, 'kind' | 'resource' | 'evidence' | 'action'>

export interface NodeHealth {
  readonly node: number
  /**
   * `fenced`: the node responds, but is fenced, as after a drain.
   * `isolated`: the node responds, but is cut off from a quorum that works.
   * `unsupported`: the node lacks the health API, as Apache Kafka does.
   * `denied`: an ACL is missing.
   * `no-listener`: the node is alive, but does not have the listener that the client uses.
   */
  readonly status:
    | 'checked'
    | 'unreachable'
    | 'fenced'
    | 'isolated'
    | 'unsupported'
    | 'denied'
    | 'no-listener'
  /** Includes the findings that the node did not list. */
  readonly findingCount: number
  readonly findings: readonly NodeFinding[]
  readonly warnings?: readonly (ClusterWarning & { readonly risk: string })[]
  /** Set if the node is unreachable because this client rejects its certificate. */
  readonly rejection?: string | undefined
}

interface Broker {
  readonly brokerId: number
  readonly host: string
  readonly port: number
  readonly isFenced: boolean
}

export async function healthOfNode(cluster: Cluster, broker: Broker): Promise<NodeHealth> {
  const node = broker.brokerId
  const without = (status: NodeHealth['status']) => ({
    node,
    status,
    findingCount: 0,
    findings: [],
  })
  if (broker.isFenced) return without('unreachable')
  const timeoutMs = Math.min(cluster.options.timeoutMs, RESPONSE_TIMEOUT_MS)
  const address = { nodeId: node, host: broker.host, port: broker.port }
  let rejection: string | undefined
  const response = await describeHealth(cluster, address, timeoutMs, (error) => {
    rejection ??= rejectedCertificate(error)
  })
  if (response === undefined) return { ...without('unreachable'), rejection }
  const { health, warnings } = response
  if (health.nodeId < 0) return without('unsupported')
  // The advertised address leads to another node, so clients cannot reach this one.
  if (health.nodeId !== node) return without('unreachable')
  if (health.errorCode === CLUSTER_AUTHORIZATION_FAILED) return without('denied')
  check(health.errorCode, `health of node ${node}`)
  const findings = health.findings.map((finding) => ({ node, ...finding }))
  return { node, status: 'checked', findingCount: health.findingCount, findings, warnings }
}

/** A node that the client cannot ask is judged by its heartbeats to the controller. */
export function healthOfUnlistedNode(node: { nodeId: number; isFenced: boolean }): NodeHealth {
  const status = node.isFenced ? 'unreachable' : 'no-listener'
  return { node: node.nodeId, status, findingCount: 0, findings: [] }
}
