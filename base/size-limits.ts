/**
 * Size limits that depend on each other. A metadata change passes through request forwarding, a
 * Raft entry, the metadata log, the Raft transport, gRPC and the receiver's mailbox. If one of them
 * had a lower limit than Raft, an accepted change could never commit and would block all later
 * changes.
 */
const MIB = 1024 * 1024

/** The largest atomic metadata change, which is one record batch and one Raft entry. */
export const METADATA_CHANGE_BYTES_MAX = 16 * MIB

/** The largest Kafka request other than Produce, and the largest message that a broker forwards. */
export const FORWARD_BYTES_MAX = METADATA_CHANGE_BYTES_MAX

/** The send queue for one Raft peer holds the largest entry in addition to an ordinary backlog. */
export const RAFT_QUEUE_BYTES_MAX = METADATA_CHANGE_BYTES_MAX + 8 * MIB

/** The limit for received Raft messages that await processing. A whole send queue fits. */
export const RAFT_MAILBOX_BYTES_MAX = RAFT_QUEUE_BYTES_MAX + 8 * MIB

/** The limit for Raft proposals that are not committed yet. */
export const RAFT_UNCOMMITTED_BYTES_MAX = 4 * METADATA_CHANGE_BYTES_MAX

/** The largest batch that the metadata log accepts. */
export const METADATA_BATCH_BYTES_MAX = 4 * METADATA_CHANGE_BYTES_MAX

/**
 * A batch of a metadata snapshot is closed at this size, so it exceeds it by at most one record.
 */
export const SNAPSHOT_BATCH_BYTES = METADATA_CHANGE_BYTES_MAX / 16

/**
 * The HTTP/2 flow-control window between nodes, which is the most that a connection carries in one
 * round trip. Raft's heartbeats wait behind its entries, so the largest entry must take only a few.
 */
export const RPC_WINDOW_BYTES = METADATA_CHANGE_BYTES_MAX / 4

/** The largest gRPC message from a caller, which includes Raft frames and forwarded requests. */
export const RPC_REQUEST_BYTES_MAX = 8 * METADATA_CHANGE_BYTES_MAX

/**
 * The largest gRPC message that a server may send. A leader replicates batches unchanged, and
 * `message.max.bytes` can be (or can once have been) any int32, so the limit is the int32 maximum.
 */
export const RPC_RESPONSE_BYTES_MAX = 2 ** 31 - 1
