/**
 * Distinguishes logs from other directories in a log directory. A name such as `broker-1` or
 * `backup-2024` looks like a partition, so the name alone never justifies opening or removing one.
 */

import type { Disk } from '../../../base/disk.ts'
import type { Logger } from '../../../base/logger.ts'
import {
  PARTITION_METADATA,
  parseTopicId,
  readTopicIdFile,
  UNREADABLE_TOPIC_ID,
} from '../files/checkpoints.ts'
import { isForeignEntry } from '../files/names.ts'
import type { LogDirectory } from './log-directory.ts'

/** Matches a `partition.metadata` written by Kafka. Odradek's has a third line with a checksum. */
const KAFKA_TOPIC_ID = /^version: 0\r?\ntopic_id: [\w-]{22}(\r?\n)?$/

/**
 * Returns the name of a file or directory which shows that the subdirectory `name` is not one of
 * this node's logs, or undefined if it is one. Unknown files are tolerated if the checkpoints list
 * the log or it has Odradek's checksum files.
 */
export function foreignEvidenceIn(
  disk: Disk,
  parent: LogDirectory,
  name: string,
): string | undefined {
  if (parent.wasSynced(name) === true) return undefined
  const path = `${parent.path}/${name}`
  const id = readTopicIdFile(disk, path) ?? ''
  if (id === UNREADABLE_TOPIC_ID || parseTopicId(id) !== undefined) return undefined
  const entries = disk.list(path)
  if (entries.some((entry) => !isForeignEntry(entry) && /\.sums?$/.test(entry.name))) {
    return undefined
  }
  return KAFKA_TOPIC_ID.test(id) ? PARTITION_METADATA : entries.find(isForeignEntry)?.name
}

/** Checks the subdirectories of log directories, and logs each foreign one once. */
export class ForeignDirectories {
  readonly #deps: { readonly disk: Disk; readonly logger: Logger }
  readonly #logged = new Set<string>()

  constructor(deps: { readonly disk: Disk; readonly logger: Logger }) {
    this.#deps = deps
  }

  has(parent: LogDirectory, name: string): boolean {
    const { disk, logger } = this.#deps
    const evidence = foreignEvidenceIn(disk, parent, name)
    const path = `${parent.path}/${name}`
    if (evidence !== undefined && !this.#logged.has(path)) {
      this.#logged.add(path)
      logger.warn('Ignoring a directory that is named like a partition but holds other data', {
        event: 'log.foreign_directory',
        path,
        evidence,
      })
    }
    return evidence !== undefined
  }
}
