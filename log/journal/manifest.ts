/**
 * The journal's manifest: the generations that recovery must replay, and the writers whose entries
 * it must skip. It is overwritten in place, so that a log can be truncated on a full disk.
 *
 * There are two copies, written one after the other, so a torn write or corruption in one leaves
 * the other. A change takes effect only once both are durable, which makes either copy valid.
 */
import { crc32c } from '../../base/crc32c.ts'
import type { Disk } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import { readIfThere } from '../store/checkpoints.ts'

export const MANIFEST_FILES = ['write-ahead-manifest-0', 'write-ahead-manifest-1'] as const
const BLOCK_BYTES = 4096
/** The space that each copy takes from the start, which is enough for 4,000 released writers. */
const FILE_BYTES_MIN = 32_768
const TEXT = /^([0-9a-f]{8}) (.*)\n/

export interface Manifest {
  readonly version: 1
  /** The run of the node that wrote the manifest, and the newest run in `last-run` at the time. */
  readonly runs: readonly string[]
  /** At most two, oldest first. The salt is in hexadecimal. */
  readonly generations: readonly { readonly number: number; readonly salt: string }[]
  readonly released: readonly number[]
}

/** Returns the first intact copy. Throws StorageError if there is none and one is unreadable. */
export function readManifest(disk: Disk, directory: string): Manifest | undefined {
  let failure: StorageError | undefined
  for (const name of MANIFEST_FILES) {
    try {
      const match = TEXT.exec(readIfThere(disk, `${directory}/${name}`)?.toString('latin1') ?? '')
      if (match !== null && checksumOf(match[2]!) === match[1]) return JSON.parse(match[2]!)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      failure = error
    }
  }
  if (failure !== undefined) throw failure
  return undefined
}

/** Rejects with StorageError. It may then be repeated, because it rewrites every page. */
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
    const file = disk.open(`${directory}/${name}`, 'write')
    try {
      // Extend the file first, so that a full disk cannot leave a partly written manifest.
      const size = Math.max(bytes.length, FILE_BYTES_MIN)
      if (size > file.size()) {
        const padding = Buffer.alloc(size - file.size(), ' ')
        file.write(padding, 0, padding.length, file.size())
      }
      file.write(bytes, 0, bytes.length, 0)
      await file.sync()
    } finally {
      file.close()
    }
  }
}

function checksumOf(json: string): string {
  const bytes = Buffer.from(json, 'latin1')
  return crc32c(bytes, 0, bytes.length).toString(16).padStart(8, '0')
}
