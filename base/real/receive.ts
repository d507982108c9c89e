/**
 * Reads from sockets into one buffer (slab) that all connections share, so idle connections hold no
 * memory. This is safe because the receiver consumes each read before the next one starts.
 */
import type net from 'node:net'
import type { ConnectionHandler } from '../network.ts'

/** Large enough for one read to return several large batches, most of which need no copy. */
const SHARED_SLAB_BYTES = 256 * 1024
const OWN_SLAB_BYTES = 64 * 1024
/** A limit on the size of a read is rounded up to a multiple of this. */
const READ_STEP_BYTES = 16 * 1024

export type ReceiveMode = 'slab' | 'events'

export interface Receiver extends Pick<ConnectionHandler, 'onBytes' | 'readBytesMax'> {
  /** Offers memory for the next read, which saves a copy. `onBytes` may get other memory. */
  space?(): Buffer
}

/** On Windows, reads are in flight while the event loop runs, so each socket needs its own slab. */
const isSlabShared = process.platform !== 'win32'
let sharedSlab: Buffer | undefined

function nextSlab(): Buffer {
  if (!isSlabShared) return Buffer.allocUnsafeSlow(OWN_SLAB_BYTES)
  sharedSlab ??= Buffer.allocUnsafeSlow(SHARED_SLAB_BYTES)
  return sharedSlab
}

/** Returns a socket's `onread` option, which passes the data to `onBytes` and keeps reading. */
export function onReadInto(onBytes: Receiver['onBytes']): net.OnReadOpts {
  const buffer = nextSlab()
  return {
    buffer,
    callback(bytes) {
      onBytes(buffer, 0, bytes)
      return true
    },
  }
}

/** Node keeps the handle of a socket in this undocumented field. */
interface WithHandle {
  _handle?: { useUserBuffer?(buffer: Buffer): void } | null
}

/**
 * Does for an open socket what the option `onread` does for a new one, which accepted sockets and
 * TLS sockets that wrap another cannot have. Without it, each read and each TLS record allocates a
 * Buffer. This needs private fields of Node. If they are missing, or the socket has already
 * buffered some bytes, it returns false and the socket keeps emitting 'data'.
 */
function readInto(
  socket: net.Socket,
  nextBuffer: () => Buffer,
  onRead: (count: number, buffer: Buffer) => void,
): boolean {
  const symbols = Object.getOwnPropertySymbols(socket)
  const [buffer, callback, next] = ['kBuffer', 'kBufferCb', 'kBufferGen'].map((name) =>
    symbols.find(({ description }) => description === name),
  )
  const handle = (socket as WithHandle)._handle
  if (!buffer || !callback || !next || !handle?.useUserBuffer) return false
  if (socket.readableLength > 0) return false
  const first = nextBuffer()
  Object.assign(socket, { [buffer]: first, [callback]: onRead, [next]: nextBuffer })
  handle.useUserBuffer(first)
  // Otherwise `resume` starts the first read in the next tick, which would undo a `pause`.
  socket.read(0)
  return true
}

/** Passes the data of `socket` to `receiver`, once the socket is resumed at the latest. */
export function receiveFrom(socket: net.Socket, mode: ReceiveMode, receiver: Receiver): void {
  const nextBuffer = receiver.space?.bind(receiver) ?? limited(nextSlab(), receiver)
  const onRead = (count: number, buffer: Buffer): void => receiver.onBytes(buffer, 0, count)
  if (mode === 'events' || !readInto(socket, nextBuffer, onRead))
    socket.on('data', (chunk: Buffer) => onRead(chunk.length, chunk))
}

/** Node calls the result before the first read and after each one. */
function limited(slab: Buffer, receiver: Receiver): () => Buffer {
  let part: Buffer | undefined
  return () => {
    // The size of the first read is chosen long before it happens.
    const bytesMax = part === undefined ? 0 : (receiver.readBytesMax ?? Infinity)
    const steps = Math.max(1, Math.ceil(bytesMax / READ_STEP_BYTES))
    const sizeBytes = Math.min(slab.length, steps * READ_STEP_BYTES)
    if (sizeBytes !== part?.length) part = slab.subarray(0, sizeBytes)
    return part
  }
}
