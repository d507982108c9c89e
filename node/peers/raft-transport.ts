/**
 * The transport for Raft messages. Messages to one node are batched into frames. Each node sends on
 * the stream that it opened or, while its link is down, on the one that the other node opened. Raft
 * therefore works if either node can connect. Messages that cannot be sent are dropped, since Raft
 * retries.
 */

import type { Logger } from '../../base/logger.ts'
import type { RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import { RAFT_QUEUE_BYTES_MAX } from '../../base/size-limits.ts'
import { ProtocolError, raftFrame } from '../../proto/codecs.ts'
import { RAFT_EXCHANGE } from '../../proto/methods.ts'
import { type Message, type MessageType, sizeOf } from '../../raft/messages.ts'
import type { RaftTransport } from '../../raft/transport.ts'
import type { RemoteNode } from './hello.ts'
import type { Peers } from './peers.ts'
import { fromProto, toProto } from './raft-codec.ts'

/** Target size of a frame. */
const FRAME_BYTES = 1024 * 1024

const LEADERS_ONLY: ReadonlySet<MessageType> = new Set(['append', 'heartbeat', 'snapshot'])

export interface RaftTransportDeps {
  readonly logger: Logger
  readonly peers: Pick<Peers, 'peer' | 'isOpen' | 'isUp' | 'runningAs' | 'heard'>
  /** This node's cluster ID. */
  readonly clusterId: () => string | undefined
  /** See `historyOf`. */
  readonly history?: () => string
  /** Delivers a message to the Raft driver, with the sender's cluster ID and history, or ''. */
  receive(from: number, message: Message, clusterId: string, history: string): void
}

export class PeerRaftTransport implements RaftTransport {
  /** Number of dropped messages, for diagnostics. */
  droppedCount = 0
  readonly #deps: RaftTransportDeps
  readonly #outboxes = new Map<number, Outbox>()
  /** The newest frame from each node. */
  readonly #newest = new Map<number, { incarnationId: string; sequence: number }>()
  #sequence = 0
  /**
   * The process that last sent a message as the quorum leader. `incarnationId` is '' if the message
   * arrived on a stream that this node opened, where the sender's process is not tracked.
   */
  #leader = { nodeId: -1, incarnationId: '' }

  constructor(deps: RaftTransportDeps) {
    this.#deps = deps
  }

  send(to: number, message: Message): void {
    const outbox = this.#outbox(to)
    const sizeBytes = sizeOf(message)
    if (outbox.queuedBytes + sizeBytes > RAFT_QUEUE_BYTES_MAX) {
      this.droppedCount++
      return
    }
    outbox.queue.push(message)
    outbox.queuedBytes += sizeBytes
  }

  flush(): void {
    for (const [nodeId, outbox] of this.#outboxes) this.#flushOutbox(nodeId, outbox)
  }

  /** Opens the stream to a node in advance, in case that node cannot open one in return. */
  connect(nodeId: number): void {
    this.#streamTo(nodeId, this.#outbox(nodeId))
  }

  /** Accepts a stream that another node has opened. */
  accept(remote: RemoteNode, stream: RpcStream): RpcStreamHandler {
    const outbox = this.#outbox(remote.nodeId)
    outbox.inbound = stream
    return {
      onMessage: (bytes) => this.#arrived(remote, bytes, stream),
      onDrain() {},
      onClose() {
        if (outbox.inbound === stream) outbox.inbound = undefined
      },
    }
  }

  /**
   * Returns true if the node has restarted and its new process has already sent messages as the
   * quorum leader. `incarnationId` identifies the process that died. It is undefined if nothing
   * listens at the node's address, in which case there is no new process.
   */
  hasNewerLeaderProcess(nodeId: number, incarnationId: string | undefined): boolean {
    const { nodeId: leaderId, incarnationId: leader } = this.#leader
    if (incarnationId === undefined || leaderId !== nodeId || leader === '') return false
    return leader !== incarnationId
  }

  close(): void {
    for (const outbox of this.#outboxes.values()) outbox.outbound?.cancel()
    this.#outboxes.clear()
  }

  #outbox(nodeId: number): Outbox {
    let outbox = this.#outboxes.get(nodeId)
    if (outbox === undefined) {
      outbox = {
        queue: [],
        queuedBytes: 0,
        outbound: undefined,
        inbound: undefined,
        isBlocked: false,
      }
      this.#outboxes.set(nodeId, outbox)
    }
    return outbox
  }

  #flushOutbox(nodeId: number, outbox: Outbox): void {
    if (outbox.queue.length === 0) return
    const stream = this.#streamTo(nodeId, outbox)
    if (stream === undefined) {
      this.droppedCount += outbox.queue.length
      outbox.queue = []
      outbox.queuedBytes = 0
      return
    }
    while (outbox.queue.length > 0 && !outbox.isBlocked) {
      const messages = takeFrame(outbox)
      const clusterId = this.#deps.clusterId() ?? ''
      const frame = {
        sequence: ++this.#sequence,
        clusterId,
        history: this.#deps.history?.() ?? '',
        messages: messages.map(toProto),
      }
      const isOpen = stream.send(raftFrame.encode(frame))
      // Apply backpressure only to outbound streams. On an inbound stream, Raft's own flow
      // control bounds what is buffered.
      if (!isOpen && stream === outbox.outbound) outbox.isBlocked = true
    }
  }

  #streamTo(nodeId: number, outbox: Outbox): RpcStream | undefined {
    const { peers } = this.#deps
    if (outbox.inbound !== undefined && !peers.isUp(nodeId)) return outbox.inbound
    if (outbox.outbound !== undefined || !peers.isOpen(nodeId)) return outbox.outbound
    const stream = peers.peer(nodeId).stream(RAFT_EXCHANGE, {
      onMessage: (bytes) => this.#arrived({ nodeId, incarnationId: '' }, bytes, stream),
      onDrain: () => {
        outbox.isBlocked = false
        this.#flushOutbox(nodeId, outbox)
      },
      onClose: () => {
        if (outbox.outbound !== stream) return
        outbox.outbound = undefined
        outbox.isBlocked = false
      },
    })
    outbox.outbound = stream
    return stream
  }

  #arrived(from: Sender, bytes: Buffer, stream: RpcStream): void {
    const { nodeId, incarnationId } = from
    try {
      let leads = false
      const { clusterId, history, messages, sequence } = raftFrame.decode(bytes)
      if (this.#isOvertaken(from, sequence)) return
      for (const encoded of messages) {
        const message = fromProto(encoded)
        leads ||= LEADERS_ONLY.has(message.type)
        this.#deliver(nodeId, message, clusterId, history)
      }
      if (leads) this.#leader = { nodeId, incarnationId }
      this.#deps.peers.heard(nodeId, leads)
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error
      const fields = { peer: nodeId, reason: error.message }
      this.#deps.logger.warn('Failed to decode a Raft message', {
        event: 'raft.message_malformed',
        ...fields,
      })
      stream.cancel()
    }
  }

  /**
   * A frame can be overtaken when its sender changes streams. The leader would take an old
   * heartbeat response for a loss of entries.
   */
  #isOvertaken(from: Sender, sequence: number): boolean {
    const incarnationId = from.incarnationId || this.#deps.peers.runningAs(from.nodeId)
    if (incarnationId === undefined) return false
    const newest = this.#newest.get(from.nodeId)
    if (newest?.incarnationId === incarnationId && sequence < newest.sequence) return true
    this.#newest.set(from.nodeId, { incarnationId, sequence })
    return false
  }

  #deliver(nodeId: number, message: Message, clusterId: string, history: string): void {
    if (message.from !== nodeId)
      throw new ProtocolError(`the message claims to be from node ${message.from}`)
    this.#deps.receive(nodeId, message, clusterId, history)
  }
}

type Sender = Pick<RemoteNode, 'nodeId' | 'incarnationId'>

interface Outbox {
  queue: Message[]
  queuedBytes: number
  /** Opened by this node. */
  outbound: RpcStream | undefined
  /** Opened by the other node. */
  inbound: RpcStream | undefined
  /** Backpressure: the flow control window of the outbound stream is full. */
  isBlocked: boolean
}

/** Removes one frame's worth of messages from the front of the queue. */
function takeFrame(outbox: Outbox): Message[] {
  const messages: Message[] = []
  let sizeBytes = 0
  for (const message of outbox.queue) {
    if (messages.length > 0 && sizeBytes + sizeOf(message) > FRAME_BYTES) break
    messages.push(message)
    sizeBytes += sizeOf(message)
  }
  outbox.queue.splice(0, messages.length)
  outbox.queuedBytes -= sizeBytes
  return messages
}
