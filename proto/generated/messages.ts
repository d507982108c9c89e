/**
 * The messages of the .proto files, as proto-loader reads and writes them. Written by
 * `node tools/proto/generate.ts`; a test compares the two.
 */

export interface Hello {
  readonly clusterId: string
  readonly nodeId: number
  readonly directoryId: string
  readonly incarnationId: string
  readonly softwareVersion: string
  readonly protocolMin: number
  readonly protocolMax: number
  readonly metadataVersionMin: number
  readonly metadataVersionMax: number
  readonly toNodeId: number
  readonly refusal: string
  readonly voterIds: readonly number[]
  readonly isNew: boolean
  readonly refusalCause?: string
}

export interface FirstFrame {
  readonly hello: Hello | null
}

export interface RaftFrame {
  readonly hello: Hello | null
  readonly messages: readonly RaftMessage[]
  readonly clusterId: string
  readonly history: string
  readonly sequence: number
}

export interface RaftMessage {
  readonly from: number
  readonly directoryId: string
  readonly to: number
  readonly term: number
  readonly vote?: RaftVote | null
  readonly voteResponse?: RaftVoteResponse | null
  readonly append?: RaftAppend | null
  readonly appendResponse?: RaftAppendResponse | null
  readonly heartbeat?: RaftHeartbeat | null
  readonly heartbeatResponse?: RaftHeartbeatResponse | null
  readonly snapshot?: RaftSnapshot | null
  readonly snapshotResponse?: RaftSnapshotResponse | null
  readonly timeoutNow?: RaftTimeoutNow | null
  readonly follow?: RaftFollow | null
  readonly read?: RaftRead | null
  readonly readResponse?: RaftReadResponse | null
}

export interface RaftVote {
  readonly isPreVote: boolean
  readonly endOffset: number
  readonly lastTerm: number
  readonly isTransfer: boolean
  readonly deadLeaderId: number
  readonly voterDirectoryId: string
}

export interface RaftVoteResponse {
  readonly isPreVote: boolean
  readonly isGranted: boolean
  readonly refusal: string
  readonly backsLease: boolean
}

export interface RaftAppend {
  readonly prevEnd: number
  readonly prevTerm: number
  readonly commit: number
  readonly entries: readonly RaftEntry[]
}

export interface RaftEntry {
  readonly baseOffset: number
  readonly count: number
  readonly term: number
  readonly kind: RaftEntryKind
  readonly data: Buffer
}

export type RaftEntryKind = 'NORMAL' | 'LEADER' | 'MEMBERSHIP'

export interface RaftAppendResponse {
  readonly isRejected: boolean
  readonly prevEnd: number
  readonly match: number
  readonly hintEnd: number
  readonly hintTerm: number
}

export interface RaftHeartbeat {
  readonly commit: number
  readonly round: number
}

export interface RaftHeartbeatResponse {
  readonly round: number
  readonly endOffset: number
  readonly hasDiskSpace: boolean
}

export interface RaftSnapshotId {
  readonly endOffset: number
  readonly term: number
  readonly sizeBytes: number
  readonly checksum: number
}

export interface RaftMember {
  readonly nodeId: number
  readonly directoryId: string
}

export interface RaftSnapshot {
  readonly snapshot: RaftSnapshotId | null
  readonly voters: readonly RaftMember[]
  readonly outgoing: readonly RaftMember[]
  readonly position: number
  readonly data: Buffer
}

export interface RaftSnapshotResponse {
  readonly snapshot: RaftSnapshotId | null
  readonly position: number
}

export type RaftTimeoutNow = Readonly<Record<never, never>>

export interface RaftFollow {
  readonly nodeId: number
}

export interface RaftRead {
  readonly context: number
}

export interface RaftReadResponse {
  readonly context: number
  readonly offset: number
}

export interface LinkReport {
  readonly hello: Hello | null
  readonly sequence: number
  readonly nodeIds: readonly number[]
  readonly failures: readonly FailedLink[]
}

export interface FailedLink {
  readonly from: number
  readonly to: number
  readonly cause: string
  readonly address: string
}

export interface SessionRequest {
  readonly hello: Hello | null
  readonly heartbeat: Heartbeat | null
}

export interface SessionResponse {
  readonly hello: Hello | null
  readonly answer: HeartbeatResult | null
}

export interface Heartbeat {
  readonly sequence: number
  readonly brokerEpoch: number
  readonly appliedOffset: number
  readonly wantsFence: boolean
  readonly wantsShutdown: boolean
  readonly loopProgress: number
  readonly wallClockMs: number
  readonly delays: Delays | null
}

export interface Delays {
  readonly loop: MeasuredDelay | null
  readonly cpuPercent: number
  readonly disks: readonly MeasuredDelay[]
  readonly links: readonly MeasuredDelay[]
  readonly blockingDirectory: string
}

export interface MeasuredDelay {
  readonly typicalMs: number
  readonly recurringMs: number
  readonly worstMs: number
  readonly pendingMs: number
  readonly directory: string
  readonly nodeId: number
}

export interface HeartbeatResult {
  readonly sequence: number
  readonly errorCode: number
  readonly isFenced: boolean
  readonly shouldShutDown: boolean
  readonly metadataOffset: number
  readonly clusterTimeMs: number
  readonly isDemoted: boolean
  readonly medianTimeMs: number
  readonly leaseMs: number
}

export interface ForwardRequest {
  readonly hello: Hello | null
  readonly request: Buffer
  readonly caller: Caller | null
}

export interface Caller {
  readonly principal: string
  readonly clientId: string
  readonly clientHost: string
  readonly apiVersion: number
}

export interface ForwardResponse {
  readonly hello: Hello | null
  readonly outcome: ForwardOutcome
  readonly sentence: string
  readonly metadataOffset: number
  readonly response: Buffer
  readonly errorCode: number
  readonly storageCode: string
}

export type ForwardOutcome = 'ANSWERED' | 'NOT_CONTROLLER' | 'UNKNOWN' | 'FORBIDDEN' | 'FAILED'

export interface StatusRequest {
  readonly hello: Hello | null
  readonly appliedOffset: number
  readonly withinMs: number
  readonly wantsNodes: boolean
}

export interface StatusResponse {
  readonly hello: Hello | null
  readonly leaderId: number
  readonly logEndOffset: number
  readonly nodes: readonly NodeAddress[]
}

export interface NodeAddress {
  readonly id: number
  readonly host: string
  readonly port: number
}

export interface RelayRequest {
  readonly hello: Hello | null
  readonly principal: string
  readonly clientHost: string
  readonly service: string
  readonly body: Buffer
}

export interface RelayResponse {
  readonly hello: Hello | null
  readonly body: Buffer
}

export interface ThroughputRequest {
  readonly hello: Hello | null
  readonly activeOnly: boolean
}

export interface ThroughputResponse {
  readonly hello: Hello | null
  readonly partitions: readonly PartitionRate[]
  readonly history: readonly number[]
  readonly internalHistory: readonly number[]
}

export interface PartitionRate {
  readonly topic: string
  readonly partition: number
  readonly recordsPerSecond: number
  readonly bytesPerSecond: number
}

export interface LagRequest {
  readonly hello: Hello | null
  readonly positions: readonly CommittedPosition[]
  readonly shareGroup: string
}

export interface CommittedPosition {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export interface LagResponse {
  readonly hello: Hello | null
  readonly lags: readonly PartitionLag[]
}

export interface PartitionLag {
  readonly isKnown: boolean
  readonly records: number
  readonly oldestTimestampMs: number
  readonly startOffset: number
  readonly endOffset: number
  readonly blockedRecords: number
  readonly blockedMs: number
  readonly waitingOffset: number
}

export interface ShareRequest {
  readonly hello: Hello | null
  readonly call: Buffer
}

export interface ShareResponse {
  readonly hello: Hello | null
  readonly reply: Buffer
}

export interface TransactRequest {
  readonly hello: Hello | null
  readonly request: Buffer
  readonly sequence: number
  readonly leaderEpochs: readonly number[]
}

export interface TransactResponse {
  readonly hello: Hello | null
  readonly response: Buffer
}

export interface OwnersRequest {
  readonly hello: Hello | null
  readonly transactions: readonly OpenTransaction[]
}

export interface OpenTransaction {
  readonly producerId: number
  readonly topic: string
  readonly partition: number
  readonly producerEpoch: number
}

export interface OwnersResponse {
  readonly hello: Hello | null
  readonly owners: readonly TransactionOwner[]
  readonly loadedPartitions: readonly number[]
}

export interface TransactionOwner {
  readonly index: number
  readonly transactionalId: string
  readonly state: string
  readonly isOverdue: boolean
}

export interface ReadRangeRequest {
  readonly hello: Hello | null
  readonly topicId: string
  readonly partition: number
  readonly fromOffset: number
  readonly toOffset: number
  readonly isVerifyOnly: boolean
}

export interface ReadRangeResponse {
  readonly hello: Hello | null
  readonly state: RangeState
  readonly records: Buffer
  readonly nextOffset: number
  readonly epoch: number
  readonly tombstonesFrom: number
}

export type RangeState =
  | 'UNAVAILABLE'
  | 'INTACT'
  | 'CORRUPT'
  | 'DELETED'
  | 'ABSENT'
  | 'UNSUPPORTED'
  | 'UNPROVEN'

export interface MetadataFilesRequest {
  readonly hello: Hello | null
  readonly name: string
  readonly position: number
}

export interface MetadataFilesResponse {
  readonly hello: Hello | null
  readonly version: string
  readonly files: readonly MetadataFile[]
  readonly data: Buffer
}

export interface MetadataFile {
  readonly name: string
  readonly sizeBytes: number
}

export interface LogEndsRequest {
  readonly hello: Hello | null
  readonly logs: readonly LogEndQuery[]
}

export interface LogEndQuery {
  readonly topicId: string
  readonly partition: number
  readonly epoch: number
}

export interface LogEndsResponse {
  readonly hello: Hello | null
  readonly logs: readonly LogEnd[]
}

export interface LogEnd {
  readonly state: LogState
  readonly epoch: number
  readonly endOffset: number
  readonly leaderEpoch: number
  readonly highWatermark: number
  readonly isCorrupt: boolean
  readonly isEligible: boolean
  readonly isEndUncertain: boolean
  readonly sizeBytes: number
}

export type LogState = 'NONE' | 'UNREADABLE' | 'STORED' | 'LEADING' | 'MISSING'

export interface HandoverRequest {
  readonly hello: Hello | null
  readonly partitions: readonly PartitionHandover[]
}

export interface PartitionHandover {
  readonly topicId: string
  readonly partition: number
  readonly leaderEpoch: number
  readonly successorId: number
}

export interface HandoverResponse {
  readonly hello: Hello | null
  readonly isReplicated: readonly boolean[]
}
