/** What the event loop and a network thread tell each other. See decision 78. */
import type { Socket } from 'node:net'
import type { MessagePort } from 'node:worker_threads'
import type { Opening } from '../sockets.ts'
import { JOINED } from './ring.ts'

// The rings order all messages. A kind that names a type has such a value waiting on the port.

/** In both directions: the next bytes of the stream. */
export const BYTES = JOINED
/** In both directions: the stream has ended. */
export const END = 1

// To the thread

/** A new socket: `Adoption`. */
export const ADOPT = 2
/** Asks for `DRAINED` once the bytes so far have been passed to the kernel. */
export const AWAIT_DRAIN = 3
/** `READ_LIMIT` has risen after the thread had stopped reading. */
export const READ_ON = 4
/** Asks for `CAUGHT_UP` once the socket has nothing more to read. */
export const CATCH_UP = 5
export const DESTROY = 6
/** Like `BYTES`, for a range of the shared blocks, which is sent without a copy. */
export const SHARED_BYTES = 7
/** Asks for `VALID` or `INVALID` about a range of the shared blocks. It concerns no socket. */
export const VERIFY = 8

// From the thread

/** The TLS handshake is complete: `TlsPeer | undefined`. */
export const SECURED = 9
export const DRAINED = 10
export const CAUGHT_UP = 11
export const VALID = 12
export const INVALID = 13
/** The last message: `Failure | undefined`. */
export const CLOSED = 14

/** Returns the payload that stands for a range of the shared blocks. */
export function placeOf({ byteOffset, length }: Uint8Array): Buffer {
  const payload = Buffer.allocUnsafe(8)
  payload.writeUInt32LE(byteOffset, 0)
  payload.writeUInt32LE(byteOffset + length, 4)
  return payload
}

export const rangeIn = (shared: Buffer, payload: Buffer, at: number): Buffer =>
  shared.subarray(payload.readUInt32LE(at), payload.readUInt32LE(at + 4))

// Each socket has three words of shared memory, which change without a message. The counts are
// modulo 2^32.

/** The thread starts no read once it has passed on this many bytes. The event loop sets it. */
export const READ_LIMIT = 0
/** The thread sets this to 1 when it has reached the limit, and whoever resumes resets it. */
export const IS_STOPPED = 1
/** The bytes that the thread has passed to the kernel. */
export const SENT = 2

export const newCounters = (): Int32Array => new Int32Array(new SharedArrayBuffer(3 * 4))

export interface Adoption {
  readonly socket: Socket
  /** What had been read from the socket, but not consumed. */
  readonly buffered: Uint8Array | undefined
  readonly opening: Opening
  readonly counters: Int32Array
}

export interface Failure {
  readonly message: string
  readonly code: string | undefined
}

export interface ThreadData {
  readonly toThread: SharedArrayBuffer
  readonly toLoop: SharedArrayBuffer
  readonly port: MessagePort
  /** The memory of `SharedBlocks`, which is the same for all threads. */
  readonly blocks: SharedArrayBuffer
}
