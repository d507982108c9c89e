/** Memory for reads that bypass the page cache. */
import { constants } from 'node:fs'

/** Direct I/O needs the position, the length and the memory to be aligned to a block. */
export const DIRECT_BLOCK_BYTES = 4096
/** WebAssembly pages have 64 KiB. */
const DIRECT_BUFFER_PAGES = 16

declare const WebAssembly:
  | { Memory: new (limits: { initial: number; maximum: number }) => { buffer: ArrayBuffer } }
  | undefined

/** Node aligns no memory to pages, except that of WebAssembly. Returns null if there is none. */
export function alignedBuffer(): Uint8Array | null {
  if (typeof WebAssembly === 'undefined' || constants.O_DIRECT === undefined) return null
  try {
    const limits = { initial: DIRECT_BUFFER_PAGES, maximum: DIRECT_BUFFER_PAGES }
    return new Uint8Array(new WebAssembly.Memory(limits).buffer)
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
    return null // The process has a limit on its address space.
  }
}
