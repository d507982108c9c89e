/**
 * Retention deletes by itself what nobody asked for: so it is noted when a log begins later than
 * before, for those who miss its records, and for the checker of their age.
 */
import type { SimCluster } from '../runner/cluster.ts'
import type { Recorder } from './recorder.ts'

export class RetentionWatch {
  readonly #cluster: SimCluster
  readonly #recorder: Recorder
  readonly #topic: string
  readonly #retentionMs: number
  /** Where any replica has begun, by partition. */
  readonly #starts: number[] = []
  #lookedMs = 0

  /** `retentionMs`: the shortest that the topic ever has. */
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

  look(): void {
    const startMs = this.#lookedMs
    const endMs = this.#recorder.nowMs
    this.#lookedMs = endMs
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
