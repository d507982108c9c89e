/** Detects input topics that gain partitions or are deleted while the application runs. */
import type { Cluster } from '../kafka/client/cluster.ts'
import type { Place } from './engine.ts'
import { type Definition, inputsOf } from './step.ts'
import { prepareTopics } from './topic-setup.ts'

export class TopicWatch {
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #counts = new Map<string, number>()

  constructor(cluster: Cluster, app: Definition) {
    this.#cluster = cluster
    this.#app = app
  }

  /** Checks and creates the topics. Throws a user-facing error if they are unusable. */
  async prepare(): Promise<void> {
    await prepareTopics(this.#cluster, this.#app)
    for (const topic of inputsOf(this.#app)) this.#counts.set(topic, await this.#countOf(topic))
  }

  /** Returns true if a partition count has changed. Throws like `prepare`. */
  async check(): Promise<boolean> {
    for (const topic of inputsOf(this.#app)) {
      if ((await this.#countOf(topic)) === this.#counts.get(topic)) continue
      await this.prepare()
      return true
    }
    return false
  }

  knows({ topic, partition }: Place): boolean {
    return partition < (this.#counts.get(topic) ?? 0)
  }

  async #countOf(topic: string): Promise<number> {
    return (await this.#cluster.refresh(topic)).partitions.length
  }
}
