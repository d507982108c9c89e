/**
 * A history records what clients and observers saw. Simulated and real runs share the format, which
 * is stored as one JSON object per line.
 *
 * Each operation is one entry with its start and end times. An operation that never completed has
 * no `endMs` and the outcome 'unknown': it may or may not have taken effect, and it still might.
 * All times are in milliseconds on one shared clock.
 */

export type Outcome = 'ok' | 'refused' | 'unknown'

interface Timed {
  readonly client: string
  readonly startMs: number
  endMs?: number
}

/** A Produce request with one batch for one partition. */
export interface Send extends Timed {
  readonly op: 'send'
  /** A producer sends its values in the order of its history entries. */
  readonly producer: string
  readonly topic: string
  readonly partition: number
  readonly acks: -1 | 0 | 1
  readonly isIdempotent: boolean
  /** Values are unique: each appears in exactly one send of a history. */
  readonly values: readonly string[]
  outcome: Outcome
  /** Offset of the first value, if known. */
  offset?: number
  error?: string
}

/** A record of a compacted topic. A null value is a tombstone; other values are unique. */
export type Row = readonly [key: string, value: string | null]

/** One batch that an idempotent producer wrote to a partition of a compacted topic. */
export interface Put extends Timed {
  readonly op: 'put'
  readonly topic: string
  readonly partition: number
  readonly rows: readonly Row[]
  outcome: Outcome
  /** Offset of the first record, if known. */
  offset?: number
  error?: string
}

/** The full contents of a compacted partition, as read by a consumer or from a disk. */
export interface Table extends Timed {
  readonly op: 'table'
  readonly topic: string
  readonly partition: number
  /** True if all producers have stopped and no write is in flight. */
  readonly isCalm: boolean
  /** The node whose disk was scanned; absent if a consumer read the partition. */
  readonly node?: number
  /** The read covered all offsets below this one. */
  readonly toOffset: number
  /** How long tombstones must be served (`delete.retention.ms`). */
  readonly deletionMs: number
  readonly rows: readonly (readonly [offset: number, key: string, value: string | null])[]
}

/** The result of one poll for one partition, or the final read of a whole partition. */
export interface Poll extends Timed {
  readonly op: 'poll'
  /** Within a session, each poll continues where the previous one ended. */
  readonly session: string
  /** Set if a group that commits only processed records has finished with these. */
  readonly processedBy?: string
  readonly topic: string
  readonly partition: number
  readonly fromOffset: number
  /** The consumer's position after the poll. */
  readonly toOffset: number
  readonly records: readonly (readonly [offset: number, value: string])[]
}

/** A client received a batch with a wrong checksum. */
export interface CorruptRead {
  readonly op: 'damaged'
  readonly client: string
  readonly error: string
  readonly atMs: number
}

/** A latest offset, as returned by ListOffsets or Fetch. */
export interface Latest extends Timed {
  readonly op: 'latest'
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** A ListOffsets request by timestamp, made after writes to the partition have stopped. */
export interface Search extends Timed {
  readonly op: 'search'
  readonly topic: string
  readonly partition: number
  /** -3 requests the record with the highest timestamp. */
  readonly timestampMs: number
  /** -1 if no record matched. */
  readonly offset: number
  /** The offset found by scanning every record. */
  readonly expected: number
}

/**
 * A commit, deletion or fetch of an offset in a group without members. The client waits for each
 * response, and never changes a group again after a change with an unknown outcome.
 */
export interface Bookmark extends Timed {
  readonly op: 'bookmark'
  readonly group: string
  did: 'set' | 'delete' | 'look'
  /** The offset that was committed or fetched, or -1 for none. */
  offset: number
  outcome: Outcome
  error?: string
}

export interface Owned {
  readonly topic: string
  readonly partition: number
  /** The committed offset, or -1 for none. */
  readonly offset: number
}

/** A group member received an assignment. */
export interface Assign extends Timed {
  readonly op: 'assign'
  readonly group: string
  readonly generation: number
  readonly member: string
  /** `group.instance.id` of a static member, whose member ID changes at each restart. */
  readonly instance?: string
  readonly owned: readonly Owned[]
}

export interface Commit extends Timed {
  readonly op: 'commit'
  readonly group: string
  /** The latest generation in which the commit may have been sent. */
  generation: number
  readonly member: string
  readonly offsets: readonly Owned[]
  outcome: Outcome
  error?: string
}

/** A group's committed offsets, as fetched by a lag monitor or at the end of the run. */
export interface Committed extends Timed {
  readonly op: 'committed'
  readonly group: string
  readonly offsets: readonly Owned[]
}

/** An admin request that changes or reads a topic's metadata. */
export interface Admin extends Timed {
  readonly op: 'admin'
  readonly action: 'create' | 'delete' | 'grow' | 'configure' | 'read' | 'describe'
  readonly topic: string
  /** The partition count that was requested or read. 0 means that the topic does not exist. */
  partitions?: number
  /** The value of one topic config, as written or read. 0 means the default. */
  config?: number
  /**
   * The maximum age, at `startMs`, of the metadata image from which the broker served this read or
   * rejected this request.
   */
  readonly staleMs?: number
  outcome: Outcome
  error?: string
}

/** A deletion of the records below an offset, by DeleteRecords or by retention. */
export interface Trim extends Timed {
  readonly op: 'trim'
  readonly topic: string
  readonly partition: number
  readonly offset: number
  outcome: Outcome
  lowWatermark?: number
  /** Set for deletions by retention: the minimum age of a deleted record. */
  readonly retentionMs?: number
  error?: string
}

/** One incarnation of a topic that a single client repeatedly creates, uses and deletes. */
export interface Remade extends Timed {
  readonly op: 'remade'
  readonly topic: string
  readonly topicId: string
  /** Every value sent to this incarnation. */
  readonly values: readonly string[]
  readonly acknowledged: readonly string[]
  /** Every value read from this incarnation. */
  readonly found: readonly string[]
}

/** One value, written to several topics in one transaction. */
export interface Transacted extends Timed {
  readonly op: 'transacted'
  readonly id: string
  readonly value: string
  /** True if the producer continued after another producer took over its transactional ID. */
  isFenced: boolean
  outcome: 'committed' | 'aborted' | 'unknown'
}

/** The values that a `read_committed` consumer saw in each topic. */
export interface CommittedRead extends Timed {
  readonly op: 'committed-read'
  readonly id: string
  readonly found: readonly (readonly string[])[]
  /** True for a complete read, made when no transaction was open. */
  readonly isFinal: boolean
  /** True if the consumer did not reach the high watermark. */
  readonly isStuck: boolean
}

/** A job that was added to a queue. */
export interface Job extends Timed {
  readonly op: 'job'
  readonly value: string
  outcome: Outcome
  /** How often a worker has run the job. */
  runs: number
}

/** A node claims leadership of a Raft term (scope 'raft') or of a partition ('topic-0'). */
export interface Leader {
  readonly op: 'leader'
  readonly scope: string
  readonly epoch: number
  readonly node: number
  readonly atMs: number
}

/** A change in the term or vote that is durable on a node's disk. */
export interface DurableVote {
  readonly op: 'vote'
  readonly node: number
  /** Incremented whenever the disk may lose state, by being replaced or corrupted. */
  readonly life: number
  /** The node's replacement voter ID, or empty if it votes under its directory ID. */
  readonly voter: string
  readonly term: number
  /** -1 if the node has not voted in this term. */
  readonly votedId: number
  readonly atMs: number
}

/**
 * A node won a Raft election. If the node needed a majority in several voter sets, the history has
 * one entry for each set.
 */
export interface Elected {
  readonly op: 'elected'
  readonly term: number
  readonly node: number
  /** Size of the voter set. */
  readonly voters: number
  /** The voters whose disks hold a vote for this leader, or a later term. */
  readonly backers: readonly number[]
  readonly atMs: number
}

/** A high watermark observed on a node. */
export interface Watermark {
  readonly op: 'watermark'
  readonly scope: string
  readonly node: number
  /**
   * Identifies the replica instance. The value changes when the node restarts, and when the
   * partition is reassigned away from the node and back to it.
   */
  readonly boot: number
  readonly offset: number
  readonly atMs: number
}

/** An ISR or ELR member whose log ends before a high watermark that was observed. */
export interface Behind {
  readonly op: 'behind'
  /** When that high watermark was first observed. */
  readonly shownAtMs?: number
  readonly scope: string
  readonly node: number
  /** The ISR and ELR: the replicas that may become leader. */
  readonly eligible: readonly number[]
  readonly endOffset: number
  readonly highWatermark: number
  readonly atMs: number
}

/** An ISR or ELR member whose broker registered without the replica's log directory. */
export interface Displaced {
  readonly op: 'displaced'
  readonly scope: string
  readonly node: number
  readonly directory: string
  /** The log directories that the broker registered. */
  readonly found: readonly string[]
  readonly atMs: number
}

/** A reassignment removed replicas from a partition. */
export interface Fewer {
  readonly op: 'fewer'
  readonly scope: string
  readonly gone: readonly number[]
  /** The remaining replicas. */
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** Demoted replicas, which need not be in the ISR if no removed one was in the ISR or ELR. */
  readonly exempt?: readonly number[]
  readonly atMs: number
}

/** A new peak in the memory that a node's process uses for one kind of buffer. */
export interface Memory {
  readonly op: 'memory'
  readonly node: number
  readonly what: string
  readonly usedBytes: number
  /** The limit that follows from the node's settings. */
  readonly limitBytes: number
  readonly atMs: number
}

/** A fault, an operator action, or a marker for a phase of the run. */
export interface Fault {
  readonly op: 'fault'
  readonly name: string
  readonly target: string
  readonly atMs: number
  readonly forMs: number
}

/** The offsets and checksum of each batch on a replica's disk at the end of the run. */
export interface Replica {
  readonly op: 'replica'
  readonly topic: string
  readonly partition: number
  readonly node: number
  /** Records below this offset are deleted, although their segment may still exist. */
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly batches: readonly (readonly [baseOffset: number, lastOffset: number, crc: number])[]
}

export type Entry =
  | Send
  | Put
  | Table
  | Poll
  | CorruptRead
  | Latest
  | Search
  | Bookmark
  | Assign
  | Commit
  | Committed
  | Admin
  | Trim
  | Remade
  | Transacted
  | CommittedRead
  | Job
  | Leader
  | DurableVote
  | Elected
  | Watermark
  | Behind
  | Displaced
  | Fewer
  | Memory
  | Fault
  | Replica

export type History = readonly Entry[]

export interface Violation {
  readonly checker: string
  /** Describes the violation, naming the topic, offsets and values involved. */
  readonly message: string
}

export function serialize(history: History): string {
  return history.map((entry) => `${JSON.stringify(entry)}\n`).join('')
}

/** Throws a SyntaxError if a line is not valid JSON. */
export function parse(text: string): Entry[] {
  const lines = text.split('\n').filter((line) => line !== '')
  return lines.map((line) => JSON.parse(line) as Entry)
}

export function entriesOf<Op extends Entry['op']>(
  history: History,
  op: Op,
): Extract<Entry, { op: Op }>[] {
  return history.filter((entry): entry is Extract<Entry, { op: Op }> => entry.op === op)
}
