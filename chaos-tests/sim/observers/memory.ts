/**
 * What nodes hold for others: the accountant's word for it, and what the simulated sockets and streams
 * have not taken yet, which needs nobody's word.
 */
import type { SimCluster, SimNode } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

/** One more request or answer may come in when the budget is used up but for a byte. */
const LAST_BYTES = 2 * 1024 * 1024
/** Whoever sends on a stream stops when it is full, in the middle of a round. */
const STREAM_BYTES_MAX = 4 * 1024 * 1024
/** A new height is worth a note when it is so much above the last one. */
const GROWTH = 1.5

export class MemoryWatch {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  /** Of each process that ran: by what is held. */
  readonly #highest = new WeakMap<object, Map<string, number>>()

  constructor(cluster: SimCluster, recorder: Recorder) {
    this.#cluster = cluster
    this.#recorder = recorder
  }

  look(): void {
    for (const node of this.#cluster.running) {
      const { usedBytes, budgetBytes } = node.running!.server.memory
      const { connections, longestStream } = node.host.unsentBytes()
      const limitBytes = budgetBytes + LAST_BYTES
      this.#note(node, 'requests and answers', usedBytes, limitBytes)
      this.#note(node, 'answers that clients do not take', connections, limitBytes)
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
