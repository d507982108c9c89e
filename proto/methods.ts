/** The RPC methods of a node and their gRPC paths. */

export const RAFT_EXCHANGE = 'raft/exchange'
export const REPLICATION_FETCH = 'replication/fetch'
export const REPLICATION_ECHO = 'replication/echo'
export const CLUSTER_PULSE = 'cluster/pulse'
export const CLUSTER_SESSION = 'cluster/session'
export const CLUSTER_FORWARD = 'cluster/forward'
export const CLUSTER_STATUS = 'cluster/status'
export const CLUSTER_THROUGHPUT = 'cluster/throughput'
export const CLUSTER_LAG = 'cluster/lag'
export const CLUSTER_ENDS = 'cluster/ends'
export const CLUSTER_HANDOVER = 'cluster/handover'
export const CLUSTER_OWNERS = 'cluster/owners'
export const CLUSTER_RANGE = 'cluster/range'
export const CLUSTER_METADATA = 'cluster/metadata'
export const CLUSTER_RELAY = 'cluster/relay'
export const CLUSTER_SHARE = 'cluster/share'
export const CLUSTER_TRANSACT = 'cluster/transact'

export interface RpcMethod {
  readonly name: string
  readonly isStream: boolean
  /** The stream carries records, so it uses a plain socket if the peer allows (bulk-sockets.ts). */
  readonly isBulk?: boolean
}

/** All methods defined in the .proto files. */
export const METHODS: readonly RpcMethod[] = [
  { name: RAFT_EXCHANGE, isStream: true },
  { name: REPLICATION_FETCH, isStream: true, isBulk: true },
  { name: REPLICATION_ECHO, isStream: true, isBulk: true },
  { name: CLUSTER_PULSE, isStream: true },
  { name: CLUSTER_SESSION, isStream: true },
  { name: CLUSTER_FORWARD, isStream: false },
  { name: CLUSTER_STATUS, isStream: false },
  { name: CLUSTER_THROUGHPUT, isStream: false },
  { name: CLUSTER_LAG, isStream: false },
  { name: CLUSTER_ENDS, isStream: false },
  { name: CLUSTER_HANDOVER, isStream: false },
  { name: CLUSTER_RANGE, isStream: false },
  { name: CLUSTER_METADATA, isStream: false },
  { name: CLUSTER_RELAY, isStream: false },
  { name: CLUSTER_OWNERS, isStream: false },
  { name: CLUSTER_TRANSACT, isStream: false },
  { name: CLUSTER_SHARE, isStream: false },
]

/** Maps a name such as 'raft/exchange' to '/odradek.Raft/Exchange'. */
export function grpcPath(name: string): string {
  const [service, method] = name.split('/')
  return `/odradek.${capitalized(service ?? '')}/${capitalized(method ?? '')}`
}

function capitalized(word: string): string {
  return word.slice(0, 1).toUpperCase() + word.slice(1)
}
