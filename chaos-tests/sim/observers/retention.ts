/**
 * Records each advance of a log start offset as a deletion by retention. The checkers use these
 * entries to excuse missing records, and to verify that those records had expired.
 */
import type { SimCluster } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

export class RetentionWatch {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  readonly #topic: string
  readonly #retentionMs: number
  /** The highest log start offset seen on any replica, by partition. */
  readonly #starts: number[] = []
  #sampledMs = 0

  /** `retentionMs` is the shortest retention that the topic has during the run. */
  constructor(
    cluster: SimCluster,
    recorder: Recorder,
    { topic, retentionMs }: { readonly topic: string; readonly retentionMs: number },
  ) {
    this.#cluster = cluster
    this.#recorder = recorder
    this.#topic = topic
    this.#retentionMs = retentionMs
  }

  sample(): void {
    const startMs = this.#sampledMs
    const endMs = this.#recorder.nowMs
    this.#sampledMs = endMs
    for (const { running } of this.#cluster.running) {
      for (const { topic, index: partition, logStartOffset: offset } of running!.partitions.all()) {
        if (topic !== this.#topic || offset <= (this.#starts[partition] ?? 0)) continue
        this.#starts[partition] = offset
        const trim = { op: 'trim', client: 'retention', topic, partition, offset } as const
        const retentionMs = this.#retentionMs
        this.#recorder.add({ ...trim, retentionMs, outcome: 'unknown', startMs, endMs })
      }
    }
  }
}
