/**
 * Reports a node that keeps crashing. A quick restart fails no scrape, and the node may have no
 * peers, so it keeps the times of its recent crashes in a file.
 */
import type { Disk } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { NodeView } from '../../node-view.ts'
import type { Finding } from '../findings/finding.ts'
import type { Guarded } from '../findings/visibility.ts'
import { ofNode } from '../rules/node-state.ts'
import { HOUR_MS } from './series.ts'

const CRASHES_FILE = 'recent-crashes'
const REPORTED_COUNT = 3

export class Crashes {
  readonly #node: Pick<NodeView, 'settings' | 'store'>
  #timesMs: number[] = []

  constructor(node: Pick<NodeView, 'settings' | 'store'>) {
    this.#node = node
  }

  /** Called once after a start. A clean shutdown ends the series, as when a fix is deployed. */
  async load(disk: Disk, nowMs: number): Promise<void> {
    const path = `${this.#node.settings.logDirectories[0]}/${CRASHES_FILE}`
    try {
      const exists = disk.exists(path)
      if (this.#node.store.lastEnd === 'crashed') {
        const earlier = exists ? disk.readFile(path).toString().split('\n').map(Number) : []
        this.#timesMs = [...earlier, nowMs].slice(-REPORTED_COUNT)
        await disk.replaceFile(path, Buffer.from(this.#timesMs.join('\n')))
      } else if (exists) await disk.remove(path)
    } catch (error) {
      // A failing disk has findings of its own.
      if (!(error instanceof StorageError)) throw error
    }
  }

  *findings(nowMs: number): Generator<Guarded<Finding>> {
    const recent = this.#timesMs.filter((atMs) => Math.abs(nowMs - atMs) < HOUR_MS)
    if (recent.length < REPORTED_COUNT) return
    const { nodeId } = this.#node.settings
    yield {
      ...ofNode('node-crashing', nodeId),
      title: `Node ${nodeId} keeps crashing`,
      evidence: `Its last ${REPORTED_COUNT} starts within an hour each followed a crash.`,
      action: 'Read the end of its previous log, and check whether it ran out of memory.',
    }
  }
}
