import { ID_FRAME_BYTES, ID_MAGIC } from '../framing.ts'

/** Returns the bytes with which a record names the schema with this ID. */
export function idFrame(id: number): Buffer {
  const frame = Buffer.alloc(ID_FRAME_BYTES, ID_MAGIC)
  frame.writeInt32BE(id, 1)
  return frame
}
