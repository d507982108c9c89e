/**
 * The journal's manifest: the generations that recovery must replay, and the writers whose entries
 * it must skip. The manifest is overwritten in place, so that a log can be truncated on a full
 * disk.
 *
 * There are two copies, written one after the other, so one survives if the other is torn or
 * corrupt. A change takes effect only once both are durable, so recovery may use either copy.
 */
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk } from '../../../base/disk.ts'

export const MANIFEST_FILES = ['write-ahead-manifest-0', 'write-ahead-manifest-1'] as const
const BLOCK_BYTES = 4096
/** The preallocated size of each copy, which is enough for 4,000 released writers. */
const FILE_BYTES_MIN = 32_768
const TEXT = /^([0-9a-f]{8}) (.*)\n/

export interface Manifest {
  readonly version: 1
  /**
   * The ID of the node run that wrote the manifest, and the newest ID in the `last-run` file at
   * that time.
   */
  readonly runs: readonly string[]
  /** At most two, oldest first. The salt is in hexadecimal. */
  readonly generations: readonly { readonly number: number; readonly salt: string }[]
  readonly released: readonly number[]
}

/** Returns the first intact copy, or undefined if there is none. Throws StorageError. */
export function readManifest(
  read: (path: string) => Buffer | undefined,
  directory: string,
): Manifest | undefined {
  for (const name of MANIFEST_FILES) {
    const match = TEXT.exec(read(`${directory}/${name}`)?.toString('latin1') ?? '')
    if (match !== null && checksumOf(match[2]!) === match[1]) return JSON.parse(match[2]!)
  }
  return undefined
}

/**
 * Writes both copies durably. Rejects with StorageError. A retry is safe even after a failed fsync,
 * because it rewrites every page.
 */
export async function writeManifest(
  disk: Disk,
  directory: string,
  manifest: Manifest,
): Promise<void> {
  const json = JSON.stringify(manifest)
  const text = `${checksumOf(json)} ${json}\n`
  const bytes = Buffer.alloc(Math.ceil(text.length / BLOCK_BYTES) * BLOCK_BYTES, ' ')
  bytes.write(text, 'latin1')
  for (const name of MANIFEST_FILES) {
    using file = disk.open(`${directory}/${name}`, 'write')
    // Extend the file first, so that a full disk cannot leave a partly written manifest.
    const size = Math.max(bytes.length, FILE_BYTES_MIN)
    if (size > file.size()) {
      const padding = Buffer.alloc(size - file.size(), ' ')
      file.write(padding, 0, padding.length, file.size())
    }
    file.write(bytes, 0, bytes.length, 0)
    await file.sync()
  }
}

function checksumOf(json: string): string {
  const bytes = Buffer.from(json, 'latin1')
  return crc32c(bytes, 0, bytes.length).toString(16).padStart(8, '0')
}
