/** The names and paths of log directories. */
import { parentOf } from '../../../base/directories.ts'
import type { Disk } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { PartitionLog } from '../partition-log.ts'

export interface LogLocation {
  readonly topic: string
  readonly partition: number
  /** The log directory that contains this log. */
  readonly parent: string
}

export function nameOf(log: Pick<PartitionLog, 'topic' | 'partition'>): string {
  return `${log.topic}-${log.partition}`
}

export function pathOf({ parent, topic, partition }: LogLocation): string {
  return `${parent}/${topic}-${partition}`
}

/** The error for a log that cannot be created because its directory exists. */
export function occupied(disk: Disk, directory: string): StorageError {
  const name = directory.slice(directory.lastIndexOf('/') + 1)
  const names = disk.list(parentOf(directory)).map((entry) => entry.name)
  const twin = names.find((one) => one !== name && one.toLowerCase() === name.toLowerCase())
  const isTwin = twin !== undefined && !names.includes(name)
  const reason = `the file system is case-insensitive and already has a log named ${twin}`
  return new StorageError(
    'EEXIST',
    directory,
    { text: 'create a log in' },
    isTwin ? { reason } : {},
  )
}
