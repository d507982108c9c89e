/**
 * The losses of records on one node that may be too recent to be detected at startup
 * (node/replicas/disk-generations.ts). A replica stays eligible after such a loss, which is found
 * only when it is compared with the others.
 */

import { posix } from 'node:path'
import type { SimDisk } from '../../../base/sim/disk.ts'
import { RECOVERY_POINTS } from '../../../storage/log/files/checkpoints.ts'

interface Loss {
  /** The partition's folder, or undefined if any partition may have lost any records. */
  readonly folder: string | undefined
  /** The replica must notice if its log ends below this offset. */
  readonly recoveryPoint: number
}

export class RecentLosses {
  readonly #disk: SimDisk
  readonly #folders: (string | undefined)[] = []
  /** Until a restart, the memory of the process hides later losses. */
  #atStart: Loss[] = []

  constructor(disk: SimDisk) {
    this.#disk = disk
  }

  /** Notes that a file in a partition's folder is shortened or removed. */
  onFileCut(folder: string, isShorter: boolean): void {
    if (isShorter || this.#recoveryPointOf(folder) === 0) this.#folders.push(folder)
  }

  /** Notes that a recent backup has replaced files, which may include the checkpoints. */
  onRestored(): void {
    this.#folders.push(undefined)
  }

  onStart(): void {
    this.#atStart = this.#folders.map((folder) => {
      return { folder, recoveryPoint: folder === undefined ? 0 : this.#recoveryPointOf(folder) }
    })
  }

  /** The losses that the current process may have missed in one partition, oldest first. */
  of(topic: string, index: number): Loss[] {
    return this.#atStart.filter(({ folder }) => {
      return folder === undefined || posix.basename(folder) === `${topic}-${index}`
    })
  }

  #recoveryPointOf(folder: string): number {
    const disk = this.#disk
    const path = `${posix.dirname(folder)}/${RECOVERY_POINTS}`
    if (!disk.exists(path)) return 0
    const start = posix.basename(folder).replace(/-(\d+)$/, ' $1 ')
    const rows = disk.peek(path).toString('latin1').split('\n')
    return Number(rows.find((row) => row.startsWith(start))?.slice(start.length)) || 0
  }
}
