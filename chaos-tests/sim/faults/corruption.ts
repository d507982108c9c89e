/**
 * Silent corruption of both the device and the page cache: flipped bits, misdirected writes and
 * lost writes. Only a checksum keeps such data from being served. Also unreadable sectors, and
 * files that shrink or vanish while the node runs.
 */

import { posix } from 'node:path'
import { isShortage } from '../../../base/errors.ts'
import type { SimDisk } from '../../../base/sim/disk.ts'
import type { SimKvStores } from '../../../base/sim/kv.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { METADATA_LOG } from '../../../kafka/metadata/quorum/raft-log.ts'
import { DATA_DIRECTORY, type SimNode } from '../runner/cluster.ts'

const SECTOR_BYTES = 512

/** Flips up to three bits. Most files are small and rarely read, so half go to partitions. */
export function flipBits(disk: SimDisk, random: SimRandom): void {
  const paths = filled(disk)
  if (paths.length === 0) return
  for (let i = 1 + random.below(3); i > 0; i--) {
    const path = (random.chance(0.5) && partitionFile(disk, random)) || random.pick(paths)
    disk.flip(path, random.below(disk.sizeOf(path)))
  }
}

/** Copies a random sector over another, in the same file or a different one. */
export function misdirect(disk: SimDisk, random: SimRandom): void {
  const paths = filled(disk)
  if (paths.length === 0) return
  const source = sectorOf(disk, random, random.pick(paths))
  const target = sectorOf(disk, random, random.pick(paths))
  const length = Math.min(source.bytes.length, target.bytes.length)
  disk.corrupt(target.path, target.position, source.bytes.subarray(0, length))
}

/** Zeroes a random sector, as if its write had been lost. */
export function makeStale(disk: SimDisk, random: SimRandom): void {
  const paths = filled(disk)
  if (paths.length === 0) return
  const { path, position, bytes } = sectorOf(disk, random, random.pick(paths))
  disk.corrupt(path, position, Buffer.alloc(bytes.length))
}

/** Makes a sector of a partition's file unreadable, sometimes only once it has left the cache. */
export function breakSector(disk: SimDisk, random: SimRandom): void {
  const path = partitionFile(disk, random)
  if (path === undefined) return
  disk.breakSectors(path, sectorOf(disk, random, path).position, SECTOR_BYTES, random.chance(0.3))
}

/** Shortens or removes a partition's file, as a careless operator or a file system check would. */
export function cutFile(node: SimNode, random: SimRandom): void {
  const { disk } = node.host
  const path = partitionFile(disk, random)
  if (path === undefined) return
  const isShorter = random.chance(0.5)
  if (isShorter) disk.shorten(path, random.below(disk.sizeOf(path)))
  else disk.replace(path, undefined)
  if (path.endsWith('.log')) node.recentLosses.onFileCut(posix.dirname(path), isShorter)
}

function partitionFile(disk: SimDisk, random: SimRandom): string | undefined {
  const paths = filled(disk).filter(
    (path) => /-\d+\/[^/]+$/.test(path) && !path.includes(METADATA_LOG),
  )
  const segments = paths.filter((path) => path.endsWith('.log'))
  if (segments.length > 0 && random.chance(0.6)) return random.pick(segments)
  return paths.length === 0 ? undefined : random.pick(paths)
}

/**
 * Corrupts a key-value store: either values fail their checksum or keys silently disappear. The
 * store can be rebuilt from the log, so no other replica is needed.
 */
export function corruptStore(
  stores: SimKvStores,
  directory: string,
  random: SimRandom,
  draw: number,
): void {
  const keys = stores.keys(directory)
  if (keys.length === 0) return
  if (draw < 0.5) stores.lose(directory, draw)
  else for (let i = 1 + random.below(3); i > 0; i--) stores.damage(directory, random.pick(keys))
}

export function filesBelow(disk: SimDisk, directory: string): string[] {
  if (!disk.exists(directory)) return []
  return disk.list(directory).flatMap(({ name, isDirectory }) => {
    const path = `${directory}/${name}`
    return isDirectory ? filesBelow(disk, path) : [path]
  })
}

function filled(disk: SimDisk): string[] {
  try {
    return filesBelow(disk, DATA_DIRECTORY).filter((path) => disk.sizeOf(path) > 0)
  } catch (error) {
    // While the node has no file descriptors, its files cannot be listed and are spared.
    if (isShortage(error)) return []
    throw error
  }
}

function sectorOf(disk: SimDisk, random: SimRandom, path: string) {
  const sectors = Math.ceil(disk.sizeOf(path) / SECTOR_BYTES)
  const position = random.below(sectors) * SECTOR_BYTES
  const bytes = disk.peek(path).subarray(position, position + SECTOR_BYTES)
  return { path, position, bytes }
}
