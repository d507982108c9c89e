/** Keeps the other users of a machine out of the directories that hold records. */
import { statSync } from 'node:fs'
import { chmod, lstat, readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'

/** The umask narrows these further. A group gets access only through a directory that it shares. */
export const FILE_MODE = 0o660
export const DIRECTORY_MODE = 0o770

const GROUP_WRITE = 0o020
const STICKY = 0o1000
const SET_GROUP_ID = 0o2000

/**
 * Returns the mode for a new directory in `parent`, which admits a group only if that group shares
 * the parent. A user's own directory with mode 775 is not shared: it is what umask 002 produces.
 */
export function directoryModeIn(parent: string): number {
  try {
    const { mode, uid } = statSync(parent)
    const isDeliberate = mode & SET_GROUP_ID || (mode & 0o007) === 0 || uid !== process.getuid?.()
    if (mode & GROUP_WRITE && !(mode & STICKY) && isDeliberate) return DIRECTORY_MODE
  } catch {
    // The attempt to create the directory reports what is wrong with its parent.
  }
  return 0o700
}

/**
 * Closes a directory, and thereby everything below it, to other users. A group that may write to
 * it, such as Kubernetes' `fsGroup`, keeps its access. If the directory belongs to another user, as
 * a mount point can, its entries are closed instead. Never rejects, because some file systems have
 * no modes.
 */
export async function makePrivate(directory: string): Promise<void> {
  try {
    const { mode } = await stat(directory)
    const denied = mode & GROUP_WRITE ? 0o007 : 0o077
    // A sticky directory, such as /tmp, is meant for everyone.
    if ((mode & denied) === 0 || mode & STICKY) return
    await chmod(directory, mode & ~denied).catch(async () => {
      for (const name of await readdir(directory)) {
        const path = join(directory, name)
        const entry = await lstat(path)
        if (entry.isSymbolicLink() || (entry.mode & denied) === 0) continue
        await chmod(path, entry.mode & ~denied).catch(() => {})
      }
    })
  } catch {
    // The directory is gone or unreadable, which its user reports.
  }
}
