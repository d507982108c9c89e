/**
 * What clients and observers saw: one format for simulated and real runs, one JSON object a line.
 * An operation is one entry with its start and its end; one that never ended has no `endMs` and an
 * outcome of 'unknown', which means that it may have happened, may not, or may happen still.
 *
 * Times are milliseconds of one clock that all entries of a history share.
 */

export type Outcome = 'ok' | 'refused' | 'unknown'

interface Timed {
  readonly client: string
  readonly startMs: number
  endMs?: number
}

/** One batch to one partition. */
export interface Send extends Timed {
  readonly op: 'send'
  /** Values of one producer are sent in the order of the entries. */
  readonly producer: string
  readonly topic: string
  readonly partition: number
  readonly acks: -1 | 0 | 1
  readonly isIdempotent: boolean
  /** Each value of a history is written by one send, once. */
  readonly values: readonly string[]
  outcome: Outcome
  /** Of the first value, when it is known. */
  offset?: number
  error?: string
}

/** A key with what it means from now on; null deletes it. Each value of a history is written once. */
export type Row = readonly [key: string, value: string | null]

/** One batch to one partition of a compacted topic, by a producer whose retries are recognised. */
export interface Put extends Timed {
  readonly op: 'put'
  readonly topic: string
  readonly partition: number
  readonly rows: readonly Row[]
  outcome: Outcome
  /** Of the first row, when it is known. */
  offset?: number
  error?: string
}

/** All that there is of a partition of a compacted topic, as a reader gets it or a disk has it. */
export interface Table extends Timed {
  readonly op: 'table'
  readonly topic: string
  readonly partition: number
  /** Nobody writes any more, and nothing is on its way. */
  readonly isCalm: boolean
  /** Of the disk of a node; absent for a reader. */
  readonly node?: number
  /** All below it was read. */
  readonly toOffset: number
  /** For how long a deletion is told (delete.retention.ms). */
  readonly deletionMs: number
  readonly rows: readonly (readonly [offset: number, key: string, value: string | null])[]
}

/** One answer for one partition, or one final reading of a whole partition. */
export interface Poll extends Timed {
  readonly op: 'poll'
  /** Positions of one session go on from one poll to the next. */
  readonly session: string
  readonly topic: string
  readonly partition: number
  readonly fromOffset: number
  /** The next position. */
  readonly toOffset: number
  readonly records: readonly (readonly [offset: number, value: string])[]
}

/** A client was sent records whose checksum does not fit. */
export interface Damaged {
  readonly op: 'damaged'
  readonly client: string
  readonly error: string
  readonly atMs: number
}

/** ListOffsets(latest), or the end that a fetch told. */
export interface Latest extends Timed {
  readonly op: 'latest'
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** ListOffsets for a time, in a partition that does not change any more. */
export interface Search extends Timed {
  readonly op: 'search'
  readonly topic: string
  readonly partition: number
  /** -3: the newest. */
  readonly timestampMs: number
  /** -1: none. */
  readonly offset: number
  /** What reading every record has found. */
  readonly expected: number
}

/**
 * What one client does with the position that a group without members keeps. It waits for each
 * answer, and changes no group of which it does not know the last change.
 */
export interface Bookmark extends Timed {
  readonly op: 'bookmark'
  readonly group: string
  did: 'set' | 'delete' | 'look'
  /** That was set, or was found; -1: none. */
  offset: number
  outcome: Outcome
  error?: string
}

export interface Owned {
  readonly topic: string
  readonly partition: number
  /** The committed offset that was found; -1: none. */
  readonly offset: number
}

/** A member of a group took a share. */
export interface Assign extends Timed {
  readonly op: 'assign'
  readonly group: string
  readonly generation: number
  readonly member: string
  /** Of a static member, which has another id after each restart. */
  readonly instance?: string
  readonly owned: readonly Owned[]
}

export interface Commit extends Timed {
  readonly op: 'commit'
  readonly group: string
  /** The newest in which it may have been sent. */
  generation: number
  readonly member: string
  readonly offsets: readonly Owned[]
  outcome: Outcome
  error?: string
}

/** Committed offsets as read after everything. */
export interface Committed extends Timed {
  readonly op: 'committed'
  readonly group: string
  readonly offsets: readonly Owned[]
}

/** A change of metadata, or a reading of it. */
export interface Admin extends Timed {
  readonly op: 'admin'
  readonly action: 'create' | 'delete' | 'grow' | 'configure' | 'read' | 'describe'
  readonly topic: string
  /** Created with, grown to, or read (0: the topic is not there). */
  partitions?: number
  /** One setting, as it was written or read; 0: what it is by itself. */
  config?: number
  /** What a node reads in its own image, or refuses by it, may be so much older than its start. */
  readonly staleMs?: number
  outcome: Outcome
  error?: string
}

/** Somebody had records deleted, up to an offset; or retention has deleted them. */
export interface Trim extends Timed {
  readonly op: 'trim'
  readonly topic: string
  readonly partition: number
  readonly offset: number
  outcome: Outcome
  lowWatermark?: number
  /** By retention: records are younger than this for so long that they may not go. */
  readonly retentionMs?: number
  error?: string
}

/** A topic that its maker alone has used, between others of the same name. */
export interface Remade extends Timed {
  readonly op: 'remade'
  readonly topic: string
  readonly topicId: string
  /** All that was sent to it. */
  readonly values: readonly string[]
  readonly acknowledged: readonly string[]
  /** All that was read of it. */
  readonly found: readonly string[]
}

/** One value, written to several topics in one transaction. */
export interface Transacted extends Timed {
  readonly op: 'transacted'
  readonly id: string
  readonly value: string
  /** Its producer went on after the next one of the same id had begun. */
  isFenced: boolean
  outcome: 'committed' | 'aborted' | 'unknown'
}

/** What a reader of committed records has seen in each of the topics. */
export interface CommittedRead extends Timed {
  readonly op: 'committed-read'
  readonly id: string
  readonly found: readonly (readonly string[])[]
  /** All of it, when nothing was open any more. */
  readonly isFinal: boolean
  /** It did not get to the end of what others read. */
  readonly isStuck: boolean
}

/** Somebody claims to lead: a term of the Raft group (scope 'raft') or a partition ('topic-0'). */
export interface Leader {
  readonly op: 'leader'
  readonly scope: string
  readonly epoch: number
  readonly node: number
  readonly atMs: number
}

/** What a node's disk says, when that has changed. */
export interface DurableVote {
  readonly op: 'vote'
  readonly node: number
  /** Counts what makes its disk forget: a new disk, or damage to it. */
  readonly life: number
  /** The id under which it votes since it gave up the one of its directory; else empty. */
  readonly voter: string
  readonly term: number
  /** -1: nobody. */
  readonly votedId: number
  readonly atMs: number
}

/** A member of the Raft group leads. One entry for each group whose majority it needed. */
export interface Elected {
  readonly op: 'elected'
  readonly term: number
  readonly node: number
  /** How many had a vote. */
  readonly voters: number
  /** Nodes on whose disks it has a vote of this term, or that are in a later one. */
  readonly backers: readonly number[]
  readonly atMs: number
}

/** A high watermark as a node shows it. */
export interface Watermark {
  readonly op: 'watermark'
  readonly scope: string
  readonly node: number
  /** Tells one life of the replica from the next: a start of the process, or a move back to it. */
  readonly boot: number
  readonly offset: number
  readonly atMs: number
}

/** One of ISR or ELR whose log ends before a watermark that somebody has shown. */
export interface Behind {
  readonly op: 'behind'
  /** When that watermark was first seen. */
  readonly shownAtMs?: number
  readonly scope: string
  readonly node: number
  /** ISR and ELR: who may lead next. */
  readonly eligible: readonly number[]
  readonly endOffset: number
  readonly highWatermark: number
  readonly atMs: number
}

/** One of ISR or ELR whose broker is registered without the directory of its replica. */
export interface Displaced {
  readonly op: 'displaced'
  readonly scope: string
  readonly node: number
  readonly directory: string
  /** Those that its broker has. */
  readonly found: readonly string[]
  readonly atMs: number
}

/** A partition has lost replicas, by a move or its end. */
export interface Fewer {
  readonly op: 'fewer'
  readonly scope: string
  readonly gone: readonly number[]
  /** Those that are left, and who of them is in sync. */
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  readonly atMs: number
}

/** Bytes that a node holds for others, when that is more than ever before in its life. */
export interface Memory {
  readonly op: 'memory'
  readonly node: number
  readonly what: string
  readonly usedBytes: number
  /** As its settings have it. */
  readonly limitBytes: number
  readonly atMs: number
}

/** Something was done to the cluster. */
export interface Fault {
  readonly op: 'fault'
  readonly name: string
  readonly target: string
  readonly atMs: number
  readonly forMs: number
}

/** What a disk holds of one partition after everything: base offset and checksum of each batch. */
export interface Replica {
  readonly op: 'replica'
  readonly topic: string
  readonly partition: number
  readonly node: number
  /** What lies below it is deleted, though its file may still be there. */
  readonly logStartOffset: number
  readonly highWatermark: number
  readonly batches: readonly (readonly [baseOffset: number, lastOffset: number, crc: number])[]
}

export type Entry =
  | Send
  | Put
  | Table
  | Poll
  | Damaged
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
  /** A sentence with the topic, the offset, the values. */
  readonly message: string
}

export function serialize(history: History): string {
  return history.map((entry) => `${JSON.stringify(entry)}\n`).join('')
}

/** Throws SyntaxError for a line that is no JSON. */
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
