/** Converts Raft messages to and from protobuf. Entry data is passed through unchanged. */
import { ProtocolError } from '../../proto/codecs.ts'
import type {
  RaftEntry,
  RaftEntryKind,
  RaftMember,
  RaftMessage,
  RaftSnapshotId,
} from '../../proto/generated/messages.ts'
import type {
  Entry,
  EntryKind,
  Member,
  Message,
  SnapshotId,
  VoteRefusal,
} from '../../raft/messages.ts'

const KIND_OUT: Readonly<Record<EntryKind, RaftEntryKind>> = {
  normal: 'NORMAL',
  leader: 'LEADER',
  membership: 'MEMBERSHIP',
}
const KIND_IN: Readonly<Record<RaftEntryKind, EntryKind>> = {
  NORMAL: 'normal',
  LEADER: 'leader',
  MEMBERSHIP: 'membership',
}
const REFUSALS: ReadonlySet<string> = new Set<VoteRefusal>([
  '',
  'lease',
  'log',
  'voted',
  'mute',
  'term',
  'stranger',
])

export function toProto(message: Message): RaftMessage {
  const { from, directoryId, to, term } = message
  return { from, directoryId, to, term, ...contentOf(message) }
}

/** Returns the field for the message's type. Our field names match those in the .proto file. */
function contentOf(message: Message): Partial<RaftMessage> {
  switch (message.type) {
    case 'vote':
      return { vote: message }
    case 'vote-response':
      return { voteResponse: message }
    case 'append':
      return { append: { ...message, entries: message.entries.map(entryToProto) } }
    case 'append-response':
      return { appendResponse: message }
    case 'heartbeat':
      return { heartbeat: message }
    case 'heartbeat-response':
      return { heartbeatResponse: message }
    case 'snapshot': {
      const { voters, outgoing } = message.membership
      return { snapshot: { ...message, voters, outgoing } }
    }
    case 'snapshot-response':
      return { snapshotResponse: message }
    case 'timeout-now':
      return { timeoutNow: {} }
    case 'follow':
      return { follow: message }
    case 'read':
      return { read: message }
    case 'read-response':
      return { readResponse: message }
  }
}

function entryToProto({ baseOffset, count, term, kind, data }: Entry): RaftEntry {
  return { baseOffset, count, term, kind: KIND_OUT[kind], data }
}

/** Throws ProtocolError if the message is not a valid Raft message. */
export function fromProto(message: RaftMessage): Message {
  const head = {
    from: integer(message.from),
    directoryId: message.directoryId,
    to: integer(message.to),
    term: integer(message.term),
  }
  const { vote, voteResponse, append, heartbeat, snapshot } = message
  if (append) {
    return {
      type: 'append',
      ...head,
      prevEnd: integer(append.prevEnd),
      prevTerm: integer(append.prevTerm),
      commit: integer(append.commit),
      entries: append.entries.map(entryFromProto),
    }
  }
  if (heartbeat) {
    return {
      type: 'heartbeat',
      ...head,
      commit: integer(heartbeat.commit),
      round: integer(heartbeat.round),
    }
  }
  if (vote) {
    return {
      type: 'vote',
      ...head,
      isPreVote: vote.isPreVote,
      isTransfer: vote.isTransfer,
      endOffset: integer(vote.endOffset),
      lastTerm: integer(vote.lastTerm),
      deadLeaderId: integer(vote.deadLeaderId),
      voterDirectoryId: vote.voterDirectoryId,
    }
  }
  if (voteResponse) {
    const { isPreVote, isGranted, backsLease } = voteResponse
    const refusal = refusalIn(voteResponse.refusal)
    return { type: 'vote-response', ...head, isPreVote, isGranted, refusal, backsLease }
  }
  if (snapshot) {
    const { voters, outgoing, data } = snapshot
    return {
      type: 'snapshot',
      ...head,
      snapshot: snapshotIdFrom(snapshot.snapshot),
      membership: { voters: voters.map(memberFrom), outgoing: outgoing.map(memberFrom) },
      position: integer(snapshot.position),
      data,
    }
  }
  return restFromProto(message, head)
}

interface Head {
  readonly from: number
  readonly directoryId: string
  readonly to: number
  readonly term: number
}

function restFromProto(message: RaftMessage, head: Head): Message {
  const { appendResponse, heartbeatResponse, snapshotResponse, follow, read } = message
  if (appendResponse) {
    return {
      type: 'append-response',
      ...head,
      isRejected: appendResponse.isRejected,
      prevEnd: integer(appendResponse.prevEnd),
      match: integer(appendResponse.match),
      hintEnd: integer(appendResponse.hintEnd),
      hintTerm: integer(appendResponse.hintTerm),
    }
  }
  if (heartbeatResponse) {
    return {
      type: 'heartbeat-response',
      ...head,
      round: integer(heartbeatResponse.round),
      endOffset: integer(heartbeatResponse.endOffset),
      hasDiskSpace: heartbeatResponse.hasDiskSpace,
    }
  }
  if (snapshotResponse) {
    const snapshot = snapshotIdFrom(snapshotResponse.snapshot)
    const position = integer(snapshotResponse.position)
    return { type: 'snapshot-response', ...head, snapshot, position }
  }
  if (message.timeoutNow) return { type: 'timeout-now', ...head }
  if (follow) return { type: 'follow', ...head, nodeId: integer(follow.nodeId) }
  if (read) return { type: 'read', ...head, context: integer(read.context) }
  const { readResponse } = message
  if (readResponse) {
    const context = integer(readResponse.context)
    return { type: 'read-response', ...head, context, offset: integer(readResponse.offset) }
  }
  throw new ProtocolError('Raft message has no content')
}

function entryFromProto(entry: RaftEntry): Entry {
  const baseOffset = integer(entry.baseOffset)
  const count = integer(entry.count)
  if (count < 1 || baseOffset < 0)
    throw new ProtocolError('Raft entry has an invalid base offset or count')
  const { kind, data } = entry
  return { baseOffset, count, term: integer(entry.term), kind: KIND_IN[kind], data }
}

function memberFrom({ nodeId, directoryId }: RaftMember): Member {
  return { nodeId: integer(nodeId), directoryId }
}

function snapshotIdFrom(id: RaftSnapshotId | null): SnapshotId {
  if (id === null) throw new ProtocolError('Raft snapshot chunk has no snapshot ID')
  return {
    endOffset: integer(id.endOffset),
    term: integer(id.term),
    sizeBytes: integer(id.sizeBytes),
    checksum: integer(id.checksum),
  }
}

function refusalIn(text: string): VoteRefusal {
  if (!REFUSALS.has(text))
    throw new ProtocolError('Raft vote response has an unknown rejection reason')
  return text as VoteRefusal
}

/** Offsets and terms are JavaScript numbers, so values outside the safe range are rejected. */
function integer(value: number): number {
  if (!Number.isSafeInteger(value)) throw new ProtocolError(`${value} is not a safe integer`)
  return value
}
