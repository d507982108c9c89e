/**
 * Reads from sockets into one buffer (slab) that all connections share, so idle connections hold no
 * memory. This is safe because the receiver consumes each read before the next one starts. If the
 * running Node version does not allow it for accepted sockets, 'data' events are used instead.
 */
import net from 'node:net'

/** Large enough for one read to return several large batches, most of which need no copy. */
const SHARED_SLAB_BYTES = 256 * 1024
const OWN_SLAB_BYTES = 64 * 1024
/** A limit on the size of a read is rounded up to a multiple of this. */
const READ_STEP_BYTES = 16 * 1024

export type ReceiveMode = 'slab' | 'events'
export type OnBytes = (slab: Buffer, start: number, end: number) => void

export interface OnRead {
  buffer: Buffer
  callback: (bytes: number, buffer: Uint8Array) => boolean
}

/** On Windows, reads are in flight while the event loop runs, so each socket needs its own slab. */
const isSlabShared = process.platform !== 'win32'
let sharedSlab: Buffer | undefined

/** Returns a socket's `onread` option, which passes the data to `onBytes` and keeps reading. */
export function onReadInto(onBytes: OnBytes): OnRead {
  if (sharedSlab === undefined) sharedSlab = Buffer.allocUnsafeSlow(SHARED_SLAB_BYTES)
  const buffer = isSlabShared ? sharedSlab : Buffer.allocUnsafeSlow(OWN_SLAB_BYTES)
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
  _handle?: object | null
}

/**
 * Returns the socket to use instead of `accepted`, which must come from a server with
 * `pauseOnConnect`. Data is passed to `onBytes`, starting in the next turn at the earliest.
 */
export function receiveFrom(
  accepted: net.Socket,
  mode: ReceiveMode,
  onBytes: OnBytes,
  bytesMax: () => number,
): net.Socket {
  const handle = mode === 'slab' ? (accepted as WithHandle)._handle : undefined
  if (handle === undefined || handle === null) {
    accepted.on('data', (chunk: Buffer) => onBytes(chunk, 0, chunk.length))
    accepted.resume()
    return accepted
  }
  // `onread` is only a constructor option, so wrap the accepted handle in a new socket.
  const { buffer, callback } = onReadInto(onBytes)
  const onread = { buffer: limited(buffer, bytesMax), callback }
  const options = { handle, onread, allowHalfOpen: false }
  const socket = new net.Socket(options as net.SocketConstructorOpts)
  ;(accepted as WithHandle)._handle = null
  accepted.destroy() // without a handle, this only updates the server's connection count
  return socket
}

/** Node calls the result before the first read and after each one. */
function limited(slab: Buffer, bytesMax: () => number): () => Buffer {
  let part = slab
  return () => {
    const steps = Math.ceil(bytesMax() / READ_STEP_BYTES) || 1
    const sizeBytes = Math.min(slab.length, steps * READ_STEP_BYTES)
    if (sizeBytes !== part.length) part = slab.subarray(0, sizeBytes)
    return part
  }
}
