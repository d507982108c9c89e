/** The entry point of a thread of `ThreadPool`. */
import { getPriority, setPriority } from 'node:os'
import { parentPort } from 'node:worker_threads'
import { trackAllocation } from '../../base/real/young.ts'
import { SUMMARIZE } from '../../base/wire/batch/batch-summary.ts'

const WORKS = new Map([[SUMMARIZE.name, SUMMARIZE]])

/** When the cores are busy, the event loop's heartbeats and small requests come first. */
const NICENESS = 5
/** An estimate of the buffers that decompression leaves behind. */
const GARBAGE_PER_BYTE = 8

try {
  // Only Linux gives each thread a priority of its own.
  if (process.platform === 'linux') setPriority(Math.min(19, getPriority() + NICENESS))
} catch {
  // A sandbox may forbid it.
}

parentPort!.on('message', ({ name, bytes, input }) => {
  parentPort!.postMessage(WORKS.get(name)!.run(Buffer.from(bytes), input))
  trackAllocation(bytes.byteLength * GARBAGE_PER_BYTE)
})
