/**
 * Counts the recent crashes of this node. A quick restart fails no scrape, and the node may have no
 * peers, so it keeps the times of its crashes in a file.
 */
import type { Disk } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { NodeView } from '../../node-view.ts'

const CRASHES_FILE = 'recent-crashes'
export const CRASHES_KEPT = 3

/**
 * Called once after a start. Returns the times of the latest crashes. A clean shutdown ends the
 * series, as when a fix is deployed.
 */
export async function loadCrashes(
  { settings, store }: Pick<NodeView, 'settings' | 'store'>,
  disk: Disk,
  nowMs: number,
): Promise<number[]> {
  const path = `${settings.logDirectories[0]}/${CRASHES_FILE}`
  let timesMs: number[] = []
  try {
    const exists = disk.exists(path)
    if (store.lastEnd === 'crashed') {
      const earlier = exists ? disk.readFile(path).toString().split('\n').map(Number) : []
      timesMs = [...earlier, nowMs].slice(-CRASHES_KEPT)
      await disk.replaceFile(path, Buffer.from(timesMs.join('\n')))
    } else if (exists) await disk.remove(path)
  } catch (error) {
    // A failing disk has findings of its own.
    if (!(error instanceof StorageError)) throw error
  }
  return timesMs
}
