/**
 * Parses segment files directly from the simulated disks. This verifies that acknowledged records
 * are durable at the moment of the acknowledgement, without relying on the product's own code.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { SimDisk } from '../../../base/sim/disk.ts'
import type { Violation } from '../../checkers/history.ts'
import { DATA_DIRECTORY, type SimCluster, type SimNode } from '../runner/cluster.ts'
import { withJournal } from './journal-contents.ts'

/** Once appends pause, the segment files have all records after this time. */
export const STORED_WITHIN_MS = 250

const HEADER_BYTES = 61
const LENGTH_AT = 8
const MAGIC_AT = 16
const MAGIC = 2
const CRC_AT = 17
const CRC_FROM = 21
const LAST_OFFSET_DELTA_AT = 23

export type DiskBatch = readonly [baseOffset: number, lastOffset: number, crc: number]

/** Returns the complete batches in file order, resynchronizing after a corrupt length field. */
export function batchesOf(content: Buffer): DiskBatch[] {
  const batches: DiskBatch[] = []
  for (let at = 0; at + HEADER_BYTES <= content.length;) {
    const end = at + 12 + content.readInt32BE(at + LENGTH_AT)
    if (end > content.length || end < at + HEADER_BYTES) {
      at = nextValidBatch(content, at + 1)
      continue
    }
    const baseOffset = Number(content.readBigInt64BE(at))
    const lastOffset = baseOffset + content.readInt32BE(at + LAST_OFFSET_DELTA_AT)
    batches.push([baseOffset, lastOffset, content.readUInt32BE(at + CRC_AT)])
    at = end
  }
  return batches
}

/** Returns the position of the next batch with a valid CRC, or the end of the file. */
function nextValidBatch(content: Buffer, from: number): number {
  for (let at = from; at + HEADER_BYTES <= content.length; at++) {
    if (content[at + MAGIC_AT] !== MAGIC) continue
    const end = at + 12 + content.readInt32BE(at + LENGTH_AT)
    if (end > content.length || end < at + HEADER_BYTES) continue
    if (crc32c(content, at + CRC_FROM, end) === content.readUInt32BE(at + CRC_AT)) return at
  }
  return content.length
}

/** The segment files of a partition in one of a node's directories, by base offset. */
export function segmentsOf(
  disk: SimDisk,
  topic: string,
  partition: number,
  parent = DATA_DIRECTORY,
): string[] {
  const directory = `${parent}/${topic}-${partition}`
  return namesIn(disk, directory)
    .filter((name) => /^\d{20}\.log$/.test(name))
    .map((name) => `${directory}/${name}`)
}

/** Returns whether compaction is swapping segments, during which some have temporary names. */
export function isSwapping(disk: SimDisk, directory: string): boolean {
  return namesIn(disk, directory).some((name) => name.endsWith('.log.swap'))
}

function namesIn(disk: SimDisk, directory: string): string[] {
  if (!disk.exists(directory)) return []
  const fault = disk.fault
  disk.fault = () => undefined
  const names = disk.list(directory).map(({ name }) => name)
  disk.fault = fault
  return names
}

/** True when a power loss now would leave the whole range [from, to) of offsets. */
export function isDurable(
  node: SimNode,
  place: { readonly topic: string; readonly partition: number },
  from: number,
  to: number,
): boolean {
  return node.disks.some((parent) => isDurableIn(node, parent, place, from, to))
}

function isDurableIn(
  { host: { disk } }: SimNode,
  parent: string,
  { topic, partition }: { readonly topic: string; readonly partition: number },
  from: number,
  to: number,
): boolean {
  const paths = segmentsOf(disk, topic, partition, parent)
  let next = from
  for (const [index, path] of paths.entries()) {
    const following = paths[index + 1]
    if (following !== undefined && baseOffsetOf(following) <= next) continue
    for (const [base, last] of batchesOf(withJournal(disk, parent, path))) {
      if (base <= next && last >= next) next = last + 1
    }
    if (next >= to) return true
  }
  return false
}

/** Returns a violation if fewer than `wanted` disks durably hold the acknowledged records. */
export function undurableAck(
  cluster: SimCluster,
  ack: {
    readonly topic: string
    readonly partition: number
    readonly from: number
    readonly to: number
  },
  wanted: number,
): Violation | undefined {
  cluster.countCheck('ack-not-durable')
  const holders = cluster.nodes.filter((node) => isDurable(node, ack, ack.from, ack.to))
  if (holders.length >= wanted) return undefined
  const on = holders.map(({ name }) => name).join(', ') || 'no disk'
  const message =
    `${ack.topic}-${ack.partition}: offsets ${ack.from} to ${ack.to} were acknowledged at ` +
    `${cluster.nowMs} ms, but are durable on ${on} (replicas required: ${wanted})`
  return { checker: 'ack-not-durable', message }
}

const baseOffsetOf = (path: string): number => Number(path.slice(-24, -4))
