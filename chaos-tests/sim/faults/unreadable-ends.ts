/**
 * Makes a block near the end of each replica's log unreadable while all nodes are down. Every
 * record stays readable on some replica, and so does the end of one log, so the partition has to
 * recover without an operator. If a block hides the start of a leader epoch, another replica also
 * keeps the record after it, which proves that its copy is the right one.
 */
import { StorageError } from '../../../base/errors.ts'
import type { SimDisk } from '../../../base/sim/disk.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { baseOffsetAt, lastOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import { BLOCK_BYTES } from '../../../storage/log/files/unreadable.ts'
import { intactBatches } from '../../../storage/log/repair/donors.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'

/** Only this many blocks at the end of a log are candidates. */
const BLOCKS_MAX = 24

interface Block {
  readonly path: string
  readonly position: number
  /** The offsets of the batches that overlap the block. */
  readonly fromOffset: number
  readonly toOffset: number
  readonly isEdge: boolean
  /** The batches before and after the block have different leader epochs. */
  readonly hidesEpoch: boolean
}

/** Damages the log `name` on `disks`, which must all be in sync. Returns what it did. */
export function breakEnds(disks: readonly SimDisk[], name: string, random: SimRandom): string[] {
  const logs = disks.map((disk) => ({ disk, blocks: blocksOf(disk, `${DATA_DIRECTORY}/${name}`) }))
  if (logs.some(({ blocks }) => blocks.length === 0)) return []
  // A later record may exist on a single replica, and nothing would show that it is uncommitted.
  const sharedEnd = Math.min(...logs.map(({ blocks }) => blocks.at(-1)!.toOffset))
  const [keeper] = logs.splice(random.below(logs.length), 1)
  const lost: Block[] = []
  const faults: string[] = []
  const breakOne = (disk: SimDisk, candidates: readonly Block[], last?: Block) => {
    const edges = candidates.filter(({ isEdge }) => isEdge)
    const preferred = edges.length > 0 && random.chance(0.5) ? edges : candidates
    if (preferred.length === 0) return
    const block = last ?? random.pick(preferred)
    disk.breakSectors(block.path, block.position, BLOCK_BYTES)
    lost.push(block)
    faults.push(`${block.path} at ${block.position}: offsets ${block.fromOffset}-${block.toOffset}`)
  }
  for (const { disk, blocks } of logs) {
    const isLast = lost.length === 0 || random.chance(0.3)
    breakOne(disk, blocks, isLast ? blocks.at(-1) : undefined)
  }
  const isElsewhere = ({ fromOffset, toOffset, hidesEpoch }: Block) =>
    toOffset < sharedEnd &&
    lost.some(
      (one) => one.toOffset <= fromOffset || one.fromOffset >= toOffset + (hidesEpoch ? 1 : 0),
    )
  breakOne(keeper!.disk, keeper!.blocks.filter(isElsewhere))
  return faults
}

function segmentsOf(disk: SimDisk, directory: string): string[] {
  try {
    const names = disk.list(directory).map(({ name }) => name)
    return names.filter((name) => name.endsWith('.log')).sort()
  } catch (error) {
    // The log does not exist yet, or another fault keeps it from being listed.
    if (error instanceof StorageError) return []
    throw error
  }
}

function blocksOf(disk: SimDisk, directory: string): Block[] {
  const blocks: Omit<Block, 'hidesEpoch'>[] = []
  const all: Buffer[] = []
  for (const name of segmentsOf(disk, directory)) {
    const path = `${directory}/${name}`
    const bytes = disk.peek(path)
    const batches = intactBatches(bytes)
    for (const batch of batches) all.push(batch)
    for (let position = 0; ; position += BLOCK_BYTES) {
      const hit = batches.filter(({ byteOffset, length }) => {
        const start = byteOffset - bytes.byteOffset
        return start < position + BLOCK_BYTES && start + length > position
      })
      if (hit.length === 0) break
      blocks.push({
        path,
        position,
        fromOffset: baseOffsetAt(hit[0]!, 0),
        toOffset: lastOffsetAt(hit.at(-1)!, 0) + 1,
        isEdge: position === 0 || hit.at(-1) === batches.at(-1),
      })
    }
  }
  return blocks.slice(-BLOCKS_MAX).map((block) => {
    const before = all.findLast((batch) => lastOffsetAt(batch, 0) < block.fromOffset)
    const after = all.find((batch) => baseOffsetAt(batch, 0) >= block.toOffset)
    const [first, last] = [before, after].map((batch) => (batch ? leaderEpochAt(batch, 0) : 0))
    return { ...block, hidesEpoch: first !== last }
  })
}
