/**
 * The metadata of committed offsets: the transactional ID of the instance, by which a successor can
 * fence it, and the partition's event time if the task tracks it.
 */

export function metadataOf(transactionalId: string, timeMs = -1): string {
  return timeMs < 0 ? transactionalId : `${transactionalId} ${timeMs}`
}

export function transactionalIdIn(metadata: string): string {
  return metadata.split(' ')[0]!
}

/** Returns -1 if there is no time, as when a tool has reset the offset. */
export function timeIn(metadata: string | undefined): number {
  return Number(/^\S* (\d+)$/.exec(metadata ?? '')?.[1] ?? -1)
}
