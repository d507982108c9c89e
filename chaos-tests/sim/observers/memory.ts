/**
 * Observes each node's memory use: both what its own accounting reports, and the bytes queued in
 * its simulated sockets and streams, which do not depend on that accounting.
 */
import type { SimCluster, SimNode } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

/** Allowance for one more request or response, admitted when the budget is almost used up. */
const LAST_BYTES = 2 * 1024 * 1024
/** Limit for one stream's queue. A sender must stop when the stream signals backpressure. */
const STREAM_BYTES_MAX = 4 * 1024 * 1024
/** A new peak is recorded only if it exceeds the previous one by this factor. */
const GROWTH = 1.5

export class MemoryWatch {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  /** The recorded peaks of each node process, by kind of buffer. */
  readonly #highest = new WeakMap<object, Map<string, number>>()

  constructor(cluster: SimCluster, recorder: Recorder) {
    this.#cluster = cluster
    this.#recorder = recorder
  }

  sample(): void {
    for (const node of this.#cluster.running) {
      const { usedBytes, budgetBytes } = node.running!.server.memory
      const { connections, longestStream } = node.host.unsentBytes()
      const limitBytes = budgetBytes + LAST_BYTES
      this.#note(node, 'requests and responses', usedBytes, limitBytes)
      this.#note(node, 'unread responses', connections, limitBytes)
      this.#note(node, 'messages to one node', longestStream, STREAM_BYTES_MAX)
    }
  }

  #note({ id, running }: SimNode, what: string, usedBytes: number, limitBytes: number): void {
    const highest = this.#highest.get(running!) ?? new Map<string, number>()
    if (usedBytes <= (highest.get(what) ?? 0) * GROWTH) return
    this.#highest.set(running!, highest.set(what, usedBytes))
    const atMs = this.#recorder.nowMs
    this.#recorder.add({ op: 'memory', node: id, what, usedBytes, limitBytes, atMs })
  }
}
