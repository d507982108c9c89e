/**
 * Triggers minor garbage collections to free short-lived buffers. Each gRPC message is a new
 * off-heap buffer, and V8 responds to growing external memory with repeated full collections,
 * although no old objects have died. A minor collection frees those buffers at a fraction of the
 * cost, provided that it runs before V8's limit is reached.
 *
 * `--initial-old-space-size` also prevents the full collections, but doubles the system time, and
 * does not apply to an embedded node.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

type Collect = (options: { readonly type: 'minor' }) => void

let collect: Collect | undefined
let spentBytes = 0

/**
 * Small enough to stay below V8's limit. It exceeds the bytes that replication has in flight,
 * because a buffer that survives two minor collections is freed only by a full one.
 */
const SPENT_BYTES = 12 * 1024 * 1024
/**
 * V8 leaves a heap with little garbage only a few megabytes of headroom, and counts young buffers
 * against it. A heap with much garbage, on the other hand, may grow fourfold before it is
 * collected.
 */
const HEAP_GROWTH_PERCENT = 100
/** Once a flag has changed, V8 rejects the code caches that make the start fast. */
const TUNE_AFTER_MS = 5000

/** Applies the settings of the garbage collector soon, even if few buffers are allocated. */
export function tuneCollector(): void {
  setTimeout(() => {
    collect ??= collector()
  }, TUNE_AFTER_MS).unref()
}

/** Reports the allocation of short-lived buffers, and runs a minor collection when one is due. */
export function trackAllocation(bytes: number): void {
  spentBytes += bytes
  if (spentBytes < SPENT_BYTES) return
  spentBytes = 0
  collect ??= collector()
  collect?.({ type: 'minor' })
}

/**
 * Returns V8's `gc` function, which the flag exposes only in contexts created afterwards. Returns
 * undefined if another thread has reset the flag meanwhile.
 */
function collector(): Collect | undefined {
  // Helper threads take longer to wake than the work takes, and V8 accounts for the memory that
  // they free too late.
  setFlagsFromString('--no-parallel-scavenge --no-concurrent-array-buffer-sweeping')
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWTH_PERCENT}`)
  setFlagsFromString('--expose-gc')
  const found: unknown = runInNewContext('globalThis.gc')
  setFlagsFromString('--no-expose-gc') // do not expose it to other contexts
  return typeof found === 'function' ? (found as Collect) : undefined
}
