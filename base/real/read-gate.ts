/**
 * Limits how much a group of streams reads in one turn of the event loop. Node otherwise reads up
 * to 2 MB from each socket before it serves the next one.
 */
import type { Readable } from 'node:stream'

const CHUNKS_PER_TURN = 2

export class ReadGate {
  /** In the order in which they were paused. */
  readonly #paused = new Set<Readable>()
  #chunks = 0
  #isScheduled = false

  /** Call this for every chunk that `stream` delivers. */
  onChunk(stream: Readable): void {
    if (++this.#chunks >= CHUNKS_PER_TURN) this.#paused.add(stream.pause())
    this.#schedule()
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    setImmediate(() => {
      this.#isScheduled = false
      this.#chunks = 0
      for (const stream of [...this.#paused].slice(0, CHUNKS_PER_TURN)) {
        this.#paused.delete(stream)
        stream.resume()
      }
      if (this.#paused.size > 0) this.#schedule()
    })
  }
}
