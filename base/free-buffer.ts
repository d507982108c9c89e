/**
 * Releases the memory of a long-lived buffer without a full garbage collection, by transferring it
 * to a new object that the next minor collection frees. The buffer is empty afterwards. The caller
 * must own it, and no I/O may be using it. A part of a larger allocation is left alone.
 */
export function freeBuffer(bytes: Buffer): void {
  const { buffer } = bytes
  if (bytes.length !== buffer.byteLength || !(buffer instanceof ArrayBuffer)) return
  structuredClone(buffer, { transfer: [buffer] })
}
