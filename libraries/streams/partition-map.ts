/** A map keyed by topic and partition that avoids building a string key for every record. */
export class PartitionMap<T> {
  readonly #topics = new Map<string, (T | undefined)[]>()

  get(topic: string, partition: number): T | undefined {
    return this.#topics.get(topic)?.[partition]
  }

  /** Passing undefined deletes the entry. */
  set(topic: string, partition: number, value: T | undefined): void {
    this.#topics.getOrInsert(topic, [])[partition] = value
  }
}
