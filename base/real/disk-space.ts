/**
 * Converts the result of statfs to bytes. Linux counts blocks in units of `frsize`, whereas `bsize`
 * is the preferred size of a transfer, which on virtiofs is 256 times larger.
 */
import { spawnSync } from 'node:child_process'
import type { StatsFs } from 'node:fs'
import type { DiskSpace } from '../disk.ts'

type Counts = Pick<StatsFs, 'type' | 'bsize' | 'blocks' | 'bfree' | 'bavail'> & {
  readonly frsize?: number
}

const PAGE_BYTES = 4096
const BTRFS = 0x9123683e
/**
 * ext4 keeps 2% of the device's blocks for itself. statfs omits the blocks of its journal and inode
 * tables from the total, so the share of that total is larger.
 */
const OWN_RESERVE_SHARE = 0.025
const OWN_RESERVE_BLOCKS_MAX = 4096
const COMMAND_TIMEOUT_MS = 5000
/** The results of `stat`, by `bsize` and path. */
const fragmentSizes = new Map<string, number>()

export function spaceOf(path: string, counts: Counts): DiskSpace {
  const unit = counts.frsize || fragmentSizeOf(path, counts.bsize)
  const space = { sizeBytes: unit * counts.blocks, freeBytes: unit * counts.bavail }
  return process.geteuid?.() === 0
    ? { ...space, writableBytes: unit * blocksForRoot(counts) }
    : space
}

/**
 * Root may use more than `bavail`, but not all of `bfree`: that includes the file system's own
 * reserve, and on btrfs, which reserves nothing for root, the space for metadata.
 */
function blocksForRoot({ type, blocks, bfree, bavail }: Counts): number {
  if (type === BTRFS) return bavail
  const ownReserve = Math.min(Math.ceil(blocks * OWN_RESERVE_SHARE), OWN_RESERVE_BLOCKS_MAX)
  return Math.max(bavail, bfree - ownReserve)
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
