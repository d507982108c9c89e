/** The name that a deleted or quarantined log directory is given. */

/** A directory name is limited to 255 bytes, and a topic name can be almost that long. */
const STEM_LENGTH_MAX = 255 - '.'.length - 32 - '-delete'.length

/** The part of a log's name that a removed directory keeps. Long topic names are shortened. */
export function removedStem(name: string): string {
  const dash = name.lastIndexOf('-')
  const partition = name.slice(dash)
  return name.slice(0, Math.min(dash, STEM_LENGTH_MAX - partition.length)) + partition
}
