/**
 * In a virtual machine, the first use of a memory page causes a page fault on the host that takes
 * several microseconds, far longer than the write itself. A long-running machine has touched all
 * its pages, because its page cache is full. Benchmarks start from that state; otherwise the first
 * server to run would pay for the page faults of the later ones.
 */
import { spawnSync } from 'node:child_process'
import { closeSync, openSync, readFileSync, readSync, rmSync, truncateSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

const PIECE_BYTES = 1024 * 1024
/** Memory left free for the benchmark's processes. */
const SPARED_BYTES = 2 * 1024 * 1024 * 1024

/**
 * Fills the page cache by reading a sparse file, which needs no disk I/O and leaves pages that are
 * cheap to reclaim. Call `remove` to delete the file.
 */
export function fillPageCache(): { bytes: number; seconds: number; remove: () => void } {
  const beganMs = performance.now()
  const free = /MemFree:\s+(\d+) kB/.exec(readFileSync('/proc/meminfo', 'latin1'))?.[1]
  const bytes = Math.max(0, Number(free ?? 0) * 1024 - SPARED_BYTES)
  const path = join(tmpdir(), `odradek-bench-hole-${process.pid}`)
  const fd = openSync(path, 'w+')
  truncateSync(path, bytes)
  const piece = Buffer.allocUnsafeSlow(PIECE_BYTES)
  while (readSync(fd, piece) > 0);
  closeSync(fd)
  const seconds = (performance.now() - beganMs) / 1000
  return { bytes, seconds, remove: () => rmSync(path, { force: true }) }
}

/** Writes dirty pages to the disk, so that the next measurement does not wait for them. */
export function flushPageCache(): void {
  spawnSync('sync')
}
