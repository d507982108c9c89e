/**
 * Combines the intact batches of corrupt copies of one snapshot.
 *
 * Nodes that run the same release serialize an image into the same batches, apart from timestamps.
 * Another release may not, so copies are combined only if they agree wherever both are intact.
 */
import { CorruptionError } from '../../../../base/errors.ts'
import {
  batchSizeAt,
  isControlAt,
  MAGIC,
  MAGIC_AT,
  PRODUCER_ID_AT,
  RECORDS_AT,
} from '../../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, verifyBatch } from '../../../../base/wire/batch/records.ts'
import type { Membership } from '../../../../raft/messages.ts'
import { decodeRecord, type MetadataRecord } from '../../image/records.ts'
import { readControlRecord } from '../control-records.ts'
import { isIntactCheckpoint } from '../snapshot-files.ts'

interface Batch {
  readonly position: number
  readonly data: Buffer
  readonly records: readonly MetadataRecord[]
  readonly membership: Membership | undefined
}

export interface MergedSnapshot {
  /** The whole file, or undefined if some batch is intact in no copy. */
  readonly bytes: Buffer | undefined
  readonly records: readonly MetadataRecord[]
  readonly membership: Membership | undefined
}

export function mergeSnapshots(files: readonly Buffer[]): MergedSnapshot {
  const copies = files.map(intactBatches)
  const merges = copies.map((first) => copies.reduce(combine, first))
  const whole = merges.find(isWhole)
  const batches = whole ?? merges.sort((one, other) => sizeOf(other) - sizeOf(one))[0] ?? []
  return {
    bytes: whole && Buffer.concat(whole.map(({ data }) => data)),
    records: batches.flatMap(({ records }) => records),
    membership: batches[0]?.membership,
  }
}

const endOf = ({ position, data }: Batch) => position + data.length
const sizeOf = (batches: readonly Batch[]) => batches.reduce((n, { data }) => n + data.length, 0)

function isWhole(batches: readonly Batch[]): boolean {
  const last = batches.at(-1)
  return last !== undefined && endOf(last) === sizeOf(batches) && isIntactCheckpoint(last.data)
}

/** Adds the batches that only `other` has, unless the two copies contradict each other. */
function combine(batches: readonly Batch[], other: readonly Batch[]): readonly Batch[] {
  const added: Batch[] = []
  for (const batch of other) {
    const known = batches.find((one) => one.position < endOf(batch) && endOf(one) > batch.position)
    if (known === undefined) added.push(batch)
    else if (!isSame(known, batch)) return batches
  }
  return [...batches, ...added].sort((one, another) => one.position - another.position)
}

function isSame(one: Batch, other: Batch): boolean {
  if (one.position !== other.position || one.data.length !== other.data.length) return false
  // The header record holds the time at which the node wrote its copy.
  if (isControlAt(one.data, 0) && isControlAt(other.data, 0)) return true
  return one.data.subarray(RECORDS_AT).equals(other.data.subarray(RECORDS_AT))
}

function intactBatches(bytes: Buffer): readonly Batch[] {
  const batches: Batch[] = []
  for (let position = 0; position + RECORDS_AT <= bytes.length;) {
    const batch = batchAt(bytes, position)
    if (batch !== undefined) batches.push(batch)
    position += batch?.data.length ?? 1
  }
  return batches
}

function batchAt(bytes: Buffer, position: number): Batch | undefined {
  if (bytes[position + MAGIC_AT] !== MAGIC) return undefined
  const end = position + batchSizeAt(bytes, position)
  if (end < position + RECORDS_AT || end > bytes.length) return undefined
  // Checked before the CRC, which is too expensive to compute at every candidate position.
  if (bytes.readInt32BE(position + PRODUCER_ID_AT) !== -1) return undefined
  try {
    verifyBatch(bytes, position, end)
    const data = bytes.subarray(position, end)
    const records: MetadataRecord[] = []
    let membership: Membership | undefined
    for (const { key, value } of decodeBatches(data)) {
      if (isControlAt(data, 0)) membership ??= readControlRecord(key, value).membership
      else records.push(decodeRecord(value ?? Buffer.alloc(0)))
    }
    return { position, data, records, membership }
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return undefined
  }
}
