/** Error messages that tell the operator what to do when a storage error prevents startup. */
import { CorruptionError, StorageError, UserError } from '../../base/errors.ts'

/** Converts a storage or corruption error to a UserError. Other errors are returned unchanged. */
export function withStorageHint(error: unknown): unknown {
  if (error instanceof StorageError) return new UserError(messageOf(error), 1, { cause: error })
  if (!(error instanceof CorruptionError)) return error
  const text =
    `${error.message}: the directory is corrupt; restore it from a backup, or remove it ` +
    'if other nodes have replicas of all its data'
  return new UserError(text, 1, { cause: error })
}

function messageOf({ code, path, message }: StorageError): string {
  switch (code) {
    case 'ENOSPC':
      return `the disk that holds ${path} is full; free disk space, or change log.dirs`
    case 'EROFS':
      return `${path} is on a read-only file system; mount it read-write, or change log.dirs`
    case 'EACCES':
      return `no permission to write ${path}; change its owner or mode, or change log.dirs`
    case 'EISDIR':
      return `cannot use ${path}: found a directory instead of a file; move it out of log.dirs`
    case 'ENOTDIR':
      return `cannot use ${path}: found a file instead of a directory; change log.dirs`
    case 'ENOENT':
      return `cannot create ${path}; change log.dirs`
    case 'EMFILE':
      return `too many open files (${path}); raise the limit with ulimit -n 100000`
    default:
      return `disk error (${message}); check the system log, and change log.dirs if necessary`
  }
}
