/**
 * One end of a replication stream, run as a child process without partition logs. The leader
 * repeatedly sends the same in-memory batches for six partitions, and the follower receives them
 * and grants credit. With `isRaw`, both ends use a plain grpc-js stream with messages of the same
 * size, which are neither encoded nor parsed.
 */
import { assert } from '../../../base/assert.ts'
import { realClock } from '../../../base/real/clock.ts'
import { keepFreedMemory } from '../../../base/real/freed-memory.ts'
import type { RpcError, RpcService, RpcStream, RpcStreamHandler } from '../../../base/rpc.ts'
import { GrpcRpc } from '../../../proto/rpc.ts'
import { LogTail, TailMemory } from '../../../replication/leader/tail.ts'
import { MessageBuffers } from '../../../replication/stream/message-buffers.ts'
import {
  DATA_HEADER_BYTES,
  FORMAT,
  type FollowerSink,
  HEADER_BYTES,
  type LeaderSink,
  MessageWriter,
  readFollowerMessage,
  readLeaderMessage,
  writeDataHeader,
} from '../../../replication/stream/messages.ts'
import { RpcReplicaTransport } from '../../../replication/stream/transport.ts'
import { rawClient, rawServer } from './raw-stream.ts'

export interface EndJob {
  readonly isRaw: boolean
  /** The leader's port. If undefined, this process is the leader and reports its port. */
  readonly port: number | undefined
}

const BATCH_BYTES = 64 * 1024
const PARTITIONS = 6
const MESSAGE_BYTES = HEADER_BYTES + PARTITIONS * (DATA_HEADER_BYTES + BATCH_BYTES)
/** The same values as in `replication/leader/session.ts` and `replication/follower/fetcher.ts`. */
const WINDOW_BYTES = 2 * 1024 * 1024
const CREDIT_BYTES = 256 * 1024
const HOST = '127.0.0.1'

let receivedBytes = 0

class Leader implements RpcStreamHandler {
  readonly #stream: RpcStream
  readonly #buffers = new MessageBuffers()
  readonly #tail = new LogTail(new TailMemory())
  readonly #sink: FollowerSink
  #sentBytes = 0
  #processedBytes = 0
  #isBlocked = false

  constructor(stream: RpcStream) {
    this.#stream = stream
    const batch = Buffer.alloc(BATCH_BYTES, 'a batch')
    for (let at = 0; at < PARTITIONS; at++) {
      const place = { firstOffset: at, lastOffset: at, leaderEpoch: 0 }
      this.#tail.append(batch, 0, batch.length, place)
    }
    const ignore = () => {}
    this.#sink = {
      onHello: ignore,
      onSubscribe: ignore,
      onPosition: ignore,
      onUnsubscribe: ignore,
      onLeave: ignore,
      onCredit: (bytes) => this.#onCredit(bytes),
    }
  }

  onMessage(message: Buffer): void {
    readFollowerMessage(message, this.#sink)
  }

  onDrain(): void {
    this.#isBlocked = false
    this.#send()
  }

  onClose(_error: RpcError | undefined): void {
    this.#isBlocked = true
  }

  #onCredit(bytes: number): void {
    this.#processedBytes = bytes
    this.#buffers.onProcessed(bytes)
    this.#send()
  }

  #send(): void {
    while (!this.#isBlocked && this.#sentBytes - this.#processedBytes < WINDOW_BYTES) {
      const buffer = this.#buffers.take(MESSAGE_BYTES)
      this.#write(buffer)
      this.#sentBytes += MESSAGE_BYTES
      this.#buffers.sent(buffer, this.#sentBytes)
      this.#isBlocked = !this.#stream.send(buffer.subarray(0, MESSAGE_BYTES))
    }
  }

  #write(message: Buffer): void {
    message[0] = FORMAT
    let at = HEADER_BYTES
    for (let index = 0; index < PARTITIONS; index++) {
      this.#tail.copy(index, BATCH_BYTES, message, at + DATA_HEADER_BYTES)
      const entry = { handle: index + 1, highWatermark: 0, logStartOffset: 0 }
      writeDataHeader(message, at, { ...entry, recordBytes: BATCH_BYTES })
      at += DATA_HEADER_BYTES + BATCH_BYTES
    }
  }
}

class Follower implements RpcStreamHandler {
  readonly #writer = new MessageWriter()
  readonly #sink: LeaderSink
  stream: RpcStream | undefined
  #processedBytes = 0
  #creditedBytes = 0

  constructor() {
    const fail = () => assert(false, 'the leader must send only data messages')
    const onData: LeaderSink['onData'] = (_handle, _watermark, _logStart, _source, start, end) => {
      receivedBytes += end - start
    }
    this.#sink = { onData, onEnded: fail, onDiverged: fail, onTombstones: fail }
  }

  onMessage(message: Buffer): void {
    readLeaderMessage(message, this.#sink)
    this.#processedBytes += message.length
    if (this.#processedBytes - this.#creditedBytes >= CREDIT_BYTES) this.credit()
  }

  /** Grants credit. The first call acknowledges zero bytes and makes the leader start sending. */
  credit(): void {
    this.#creditedBytes = this.#processedBytes
    this.#writer.credit(this.#creditedBytes)
    this.stream?.send(this.#writer.take())
  }

  onDrain(): void {}

  onClose(error: RpcError | undefined): void {
    throw error ?? new Error('the leader has ended the stream')
  }
}

async function lead(isRaw: boolean): Promise<number> {
  if (isRaw) return await rawServer(HOST, Buffer.alloc(MESSAGE_BYTES, 'a message'))
  const service: RpcService = {
    onStream: (_method, stream) => new Leader(stream),
    onCall: async () => Buffer.alloc(0),
  }
  return (await new GrpcRpc({ clock: realClock }).serve({ host: HOST, port: 0 }, service)).port
}

function follow(isRaw: boolean, port: number): void {
  if (isRaw) {
    rawClient(HOST, port, (message) => {
      receivedBytes += message.length
    })
    return
  }
  const peer = new GrpcRpc({ clock: realClock }).peer({ host: HOST, port })
  const follower = new Follower()
  follower.stream = new RpcReplicaTransport(() => peer).open(1, follower)
  follower.credit()
}

keepFreedMemory() // as a node does

process.on('message', (job: EndJob | 'received') => {
  if (job === 'received') process.send?.(receivedBytes)
  else if (job.port === undefined) void lead(job.isRaw).then((port) => process.send?.(port))
  else {
    follow(job.isRaw, job.port)
    process.send?.(0)
  }
})
