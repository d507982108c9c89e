/** The control's protocol. A frame has its length, its kind, and records with their due times. */
import type { Socket } from 'node:net'

export const Kind = { produced: 0, replica: 1, synced: 2 } as const

const KIND_AT = 4
const HEADER_BYTES = 5
const RECORD_BYTES = 1000

export function batchOf(dueTimesMs: readonly number[]): Buffer {
  const frame = Buffer.alloc(HEADER_BYTES + RECORD_BYTES * dueTimesMs.length)
  frame.writeUInt32BE(frame.length)
  frame[KIND_AT] = Kind.produced
  for (const [at, dueMs] of dueTimesMs.entries())
    frame.writeDoubleBE(dueMs, HEADER_BYTES + RECORD_BYTES * at)
  return frame
}

export function dueTimesOf(frame: Buffer): number[] {
  const length = (frame.length - HEADER_BYTES) / RECORD_BYTES
  return Array.from({ length }, (_, at) => frame.readDoubleBE(HEADER_BYTES + RECORD_BYTES * at))
}

export function withKind(frame: Buffer, kind: number): Buffer {
  const copy = Buffer.from(frame)
  copy[KIND_AT] = kind
  return copy
}

export function onFrames(socket: Socket, onFrame: (frame: Buffer, kind: number) => void): void {
  let rest: Buffer = Buffer.alloc(0)
  // A connection fails only when a process ends, which the benchmark notices by itself.
  socket.on('error', () => socket.destroy())
  socket.on('data', (chunk: Buffer) => {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk])
    while (rest.length >= HEADER_BYTES && rest.length >= rest.readUInt32BE(0)) {
      const frame = rest.subarray(0, rest.readUInt32BE(0))
      rest = rest.subarray(frame.length)
      onFrame(frame, frame[KIND_AT]!)
    }
  })
}
