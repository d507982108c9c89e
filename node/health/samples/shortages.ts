/** Measures the free space of the disks, and notices a lack of space or of file descriptors. */
import type { Clock } from '../../../base/clock.ts'
import type { Disk, DiskSpace } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { LogProbe } from '../../../storage/log/probe.ts'

/** With less free space, a single batch of the default maximum size no longer fits. */
const FULL_BELOW_BYTES = 1024 * 1024
/** On a very small disk, the threshold is this fraction of the disk's size instead. */
const FULL_BELOW_SHARE = 1 / 16
/** A shortage is reported for this long after the last failure, so that it does not flap. */
const REMEMBER_MS = 5000

export interface ShortagesDeps {
  readonly clock: Clock
  readonly disk: Disk
  /** The log directories and the metadata directory. */
  readonly directories: readonly string[]
  readonly probe: Pick<LogProbe, 'fullDiskRejections'>
  /** Whether clients have used up their share of the descriptors, so that new ones are rejected. */
  isRejectingClients(): boolean
}

export class Shortages {
  /** By directory. A directory that cannot be measured is absent. */
  readonly spaces = new Map<string, DiskSpace>()
  readonly #deps: ShortagesDeps
  /** Directories with a measurement in flight, so that a hung disk occupies only one thread. */
  readonly #measuring = new Set<string>()
  #rejectedWrites = 0
  #noSpaceAtMs = Number.NEGATIVE_INFINITY
  #rejectingAtMs = Number.NEGATIVE_INFINITY
  #noDescriptorAtMs = Number.NEGATIVE_INFINITY

  constructor(deps: ShortagesDeps) {
    this.#deps = deps
  }

  sample(): void {
    const { clock, directories, probe } = this.#deps
    for (const directory of directories) void this.#measure(directory)
    if (this.#deps.isRejectingClients()) this.#rejectingAtMs = clock.monotonicMs()
    if (probe.fullDiskRejections === this.#rejectedWrites) return
    this.#rejectedWrites = probe.fullDiskRejections
    // The counter also includes some writes that failed for lack of file descriptors (EMFILE), so
    // rule that out before reporting a full disk.
    this.checkDescriptors()
    if (!this.isOutOfFiles) this.#noSpaceAtMs = clock.monotonicMs()
  }

  /**
   * Tests for a lack of file descriptors by opening and closing one file. This works on every
   * platform and under every kind of limit.
   */
  checkDescriptors(): void {
    const { clock, disk, directories } = this.#deps
    try {
      disk.open(`${directories[0]}/meta.properties`, 'read').close()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (error.code === 'EMFILE') this.#noDescriptorAtMs = clock.monotonicMs()
    }
  }

  /** The free space of the fullest disk, as of the last sample. */
  get freeBytes(): number | undefined {
    const free = [...this.spaces.values()].map((one) => one.writableBytes ?? one.freeBytes)
    return free.length === 0 ? undefined : Math.min(...free)
  }

  get isOutOfFiles(): boolean {
    return this.#isRecent(this.#noDescriptorAtMs)
  }

  get hasRejectedClients(): boolean {
    return this.#isRecent(this.#rejectingAtMs)
  }

  get hasRejectedWrites(): boolean {
    return this.#isRecent(this.#noSpaceAtMs)
  }

  async #measure(directory: string): Promise<void> {
    if (this.#measuring.has(directory)) return
    this.#measuring.add(directory)
    try {
      const space = await this.#deps.disk.space(directory)
      // If this disk was full, it explains the rejected writes. Forget them, so that the finding
      // ends as soon as the disk has space again.
      if (isFull(this.spaces.get(directory))) this.#noSpaceAtMs = Number.NEGATIVE_INFINITY
      this.spaces.set(directory, space)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.spaces.delete(directory)
    } finally {
      this.#measuring.delete(directory)
    }
  }

  #isRecent(atMs: number): boolean {
    return this.#deps.clock.monotonicMs() - atMs < REMEMBER_MS
  }
}

export function isFull(space: DiskSpace | undefined): boolean {
  if (space === undefined) return false
  const { sizeBytes, freeBytes, writableBytes = freeBytes } = space
  return writableBytes < Math.min(FULL_BELOW_BYTES, sizeBytes * FULL_BELOW_SHARE)
}
