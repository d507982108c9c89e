/**
 * Makes glibc keep freed memory for reuse. By default it returns the free top of the heap to the
 * kernel and maps each large allocation separately. Large short-lived buffers, such as gRPC
 * messages, then always get fresh pages, at the cost of a page fault for every 4 KB.
 *
 * Both thresholds adapt to the largest mapped block that has been freed: smaller allocations then
 * come from the heap, which is trimmed only when twice that size is free (mallopt(3),
 * M_MMAP_THRESHOLD). So this module allocates one large block, never touches it, and lets the next
 * garbage collection free it. Other C libraries are unaffected.
 */

/** Twice this size exceeds what one minor garbage collection frees (`young.ts`). */
const PIECE_BYTES = 16 * 1024 * 1024

export function keepFreedMemory(): void {
  Buffer.allocUnsafeSlow(PIECE_BYTES)
}
