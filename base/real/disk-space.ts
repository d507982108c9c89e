/**
 * Converts the result of statfs to bytes. Linux counts blocks in units of `frsize`, whereas `bsize`
 * is the preferred size of a transfer, which on virtiofs is 256 times larger.
 */
import { spawnSync } from 'node:child_process'
import type { StatsFs } from 'node:fs'
import type { DiskSpace } from '../disk.ts'

type Counts = Pick<StatsFs, 'bsize' | 'blocks' | 'bfree' | 'bavail'> & { readonly frsize?: number }

const PAGE_BYTES = 4096
const COMMAND_TIMEOUT_MS = 5000
/** The results of `stat`, by `bsize` and path. */
const fragmentSizes = new Map<string, number>()

export function spaceOf(path: string, counts: Counts): DiskSpace {
  const unit = counts.frsize || fragmentSizeOf(path, counts.bsize)
  const space = { sizeBytes: unit * counts.blocks, freeBytes: unit * counts.bavail }
  return process.geteuid?.() === 0 ? { ...space, writableBytes: unit * counts.bfree } : space
}

/** Older Node releases omit `frsize`, so this asks `stat` once if `bsize` is unusually large. */
function fragmentSizeOf(path: string, bsize: number): number {
  if (process.platform !== 'linux' || bsize <= PAGE_BYTES) return bsize
  const key = `${bsize}:${path}`
  const known = fragmentSizes.get(key)
  if (known !== undefined) return known
  const options = { encoding: 'utf8', timeout: COMMAND_TIMEOUT_MS } as const
  const { stdout, error } = spawnSync('stat', ['-f', '-c', '%S', '--', path], options)
  const size = Number(stdout) || bsize
  // Any other failure, such as a lack of file descriptors, may be temporary.
  if (error === undefined || ('code' in error && error.code === 'ENOENT'))
    fragmentSizes.set(key, size)
  return size
}
