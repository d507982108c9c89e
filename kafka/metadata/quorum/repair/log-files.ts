/**
 * The files of a metadata directory that a repair reads and replaces.
 *
 * Invariant: a replacement log is complete, durable and read back before it gets the name
 * `__cluster_metadata-0.repaired`. Once it has that name it always replaces the old log, at the
 * next start if a crash intervenes.
 */

import type { Disk } from '../../../../base/disk.ts'
import { StorageError } from '../../../../base/errors.ts'
import { readOrGarbage } from '../../../../storage/log/files/unreadable.ts'
import { QUORUM_STATE, QuorumState } from '../quorum-state.ts'
import { METADATA_LOG } from '../raft-log.ts'

export const QUARANTINED_LOG = `${METADATA_LOG}.damaged`
export const REPAIRED_LOG = `${METADATA_LOG}.repaired`
const STAGED_LOG = `${METADATA_LOG}.repairing`
const DATA_FILE = /^\d{20}(\.log|-\d{10}\.checkpoint)$/

/** File contents by path, relative to the metadata directory. */
export type LogFiles = ReadonlyMap<string, Buffer>

export interface ListedFile {
  readonly name: string
  readonly sizeBytes: number
}

/** Lists the vote, and the segments and snapshots of the log and of any quarantined logs. */
export function listLogFiles(disk: Disk, directory: string): ListedFile[] {
  const names: string[] = []
  for (const { name, isDirectory } of disk.list(directory)) {
    if (name === QUORUM_STATE) names.push(name)
    if (!isDirectory || (name !== METADATA_LOG && !name.startsWith(QUARANTINED_LOG))) continue
    for (const file of disk.list(`${directory}/${name}`)) {
      if (DATA_FILE.test(file.name)) names.push(`${name}/${file.name}`)
    }
  }
  return names.map((name) => ({ name, sizeBytes: disk.sizeOf(`${directory}/${name}`) }))
}

export function readLogFiles(
  disk: Disk,
  directory: string,
  options: { readonly withQuarantined: boolean; readonly onUnreadable?: (name: string) => void },
): LogFiles {
  const files = new Map<string, Buffer>()
  for (const { name } of listLogFiles(disk, directory)) {
    if (!options.withQuarantined && name.startsWith(QUARANTINED_LOG)) continue
    const bytes = readOrGarbage(disk, `${directory}/${name}`, () => options.onUnreadable?.(name))
    if (bytes !== undefined) files.set(name, bytes)
  }
  return files
}

export const segmentName = (baseOffset: number) => `${String(baseOffset).padStart(20, '0')}.log`

/** Durably writes a replacement log, given its files by name. `swapLog` puts it in place. */
export async function stageLog(
  disk: Disk,
  directory: string,
  files: ReadonlyMap<string, Buffer>,
): Promise<void> {
  const staged = `${directory}/${STAGED_LOG}`
  await disk.removeDirectory(staged)
  disk.makeDirectory(staged)
  try {
    for (const [name, bytes] of files) {
      const path = `${staged}/${name}`
      await disk.replaceFile(path, bytes)
      const stored = Buffer.alloc(bytes.length)
      const count = await disk.readFromDevice(path, stored, 0)
      if (count < bytes.length || !stored.equals(bytes))
        throw new StorageError('EIO', path, { text: 'verify' })
    }
  } catch (error) {
    await disk.removeDirectory(staged)
    throw error
  }
  disk.rename(staged, `${directory}/${REPAIRED_LOG}`)
  await disk.syncDirectory(directory)
}

/** Quarantines the log and moves its staged replacement, which ends at `endOffset`, in place. */
export async function swapLog(disk: Disk, directory: string, endOffset: number): Promise<void> {
  // The replacement is shorter if the old log ended in entries that were never committed.
  const state = await QuorumState.open(disk, directory)
  try {
    await state.lowerLogEnd(endOffset)
  } finally {
    await state.close()
  }
  const log = `${directory}/${METADATA_LOG}`
  if (disk.exists(log)) {
    let target = `${directory}/${QUARANTINED_LOG}`
    for (let n = 1; disk.exists(target); n++) target = `${directory}/${QUARANTINED_LOG}.${n}`
    disk.rename(log, target)
    await disk.syncDirectory(directory)
  }
  disk.rename(`${directory}/${REPAIRED_LOG}`, log)
  await disk.syncDirectory(directory)
}
