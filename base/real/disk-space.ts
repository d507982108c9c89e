/**
 * Converts the result of statfs to bytes. Linux counts blocks in units of `frsize`, whereas `bsize`
 * is the preferred size of a transfer, which on virtiofs is 256 times larger.
 */
import type { StatsFs } from 'node:fs'
import type { DiskSpace } from '../disk.ts'

type Counts = Pick<StatsFs, 'type' | 'frsize' | 'blocks' | 'bfree' | 'bavail'>

const BTRFS = 0x9123683e
/**
 * ext4 keeps 2% of the device's blocks for itself. statfs omits the blocks of its journal and inode
 * tables from the total, so the share of that total is larger.
 */
const OWN_RESERVE_SHARE = 0.025
const OWN_RESERVE_BLOCKS_MAX = 4096

export function spaceOf(counts: Counts): DiskSpace {
  const unit = counts.frsize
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
