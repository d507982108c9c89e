/**
 * The ID under which this node votes in the metadata quorum. It is the directory ID, unless the
 * stored vote or the metadata log has become corrupt beyond repair. The corrupt files are then
 * quarantined, and the node continues with an empty log and a new ID, because it has forgotten the
 * votes and acknowledgements that it gave under the old one.
 */
import type { Disk } from '../../../base/disk.ts'
import { CorruptionError } from '../../../base/errors.ts'
import { QUORUM_STATE } from '../quorum/quorum-state.ts'
import { METADATA_LOG } from '../quorum/raft-log.ts'

/** The file that holds the log's ID. If it is absent, the directory ID applies. */
export const VOTER_ID = 'quorum-directory-id'
const QUARANTINE_SUFFIX = '.damaged'
const ID = /^[\w-]{22}$/

/** Returns undefined if the directory's own ID applies. Throws CorruptionError. */
export function replacedVoterId(disk: Disk, directory: string): string | undefined {
  const path = `${directory}/${VOTER_ID}`
  if (!disk.exists(path)) return undefined
  const id = disk.readFile(path).toString('latin1').trim()
  if (!ID.test(id))
    throw new CorruptionError(path, 'the file does not contain a valid directory ID')
  return id
}

/** Resolves once the ID is durable. */
export function writeVoterId(disk: Disk, directory: string, id: string): Promise<void> {
  return disk.replaceFile(`${directory}/${VOTER_ID}`, Buffer.from(`${id}\n`))
}

/**
 * Durably switches to the voter ID `id` and quarantines the log and the stored vote. If a crash
 * interrupts this, the next start repeats it with another ID.
 */
export async function quarantineLog(disk: Disk, directory: string, id: string): Promise<void> {
  await writeVoterId(disk, directory, id)
  const log = `${directory}/${METADATA_LOG}`
  await disk.removeDirectory(log + QUARANTINE_SUFFIX)
  if (disk.exists(log)) disk.rename(log, log + QUARANTINE_SUFFIX)
  await quarantineVote(disk, directory)
}

/** Quarantines the stored vote. The caller must have written a new voter ID first. */
export async function quarantineVote(disk: Disk, directory: string): Promise<void> {
  const state = `${directory}/${QUORUM_STATE}`
  if (disk.exists(state)) disk.rename(state, state + QUARANTINE_SUFFIX)
  await disk.syncDirectory(directory)
}
